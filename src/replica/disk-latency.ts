/** One slow write is no slow disk. */
const WRITES_KEPT = 3;
/** A disk that has had no write for so long may have recovered. */
const CURRENT_MS = 10_000;

/**
 * How long a write to this member's log takes: the fastest of the latest ones. One write is timed at a time, because
 * those that overlap share an fsync. Its end is seen only when the event loop gets to it, so stalls of the loop are left
 * out. Otherwise a busy node would pass for one with a bad disk.
 */
export class DiskLatency {
  private latenciesMs: number[] = Array.from({ length: WRITES_KEPT }, () => 0);
  private timed: { readonly seq: number; beganMs: number } | null = null;
  private lastEndMs = -Infinity;

  get ms(): number {
    return Math.min(...this.latenciesMs);
  }

  /** The same, but zero once those writes are old. */
  currentMs(nowMs: number): number {
    return nowMs - this.lastEndMs < CURRENT_MS ? this.ms : 0;
  }

  /** For how long the timed write has been in flight. */
  pendingMs(nowMs: number): number {
    return Math.max(0, nowMs - (this.timed?.beganMs ?? nowMs));
  }

  began(seq: number, nowMs: number): void {
    this.timed ??= { seq, beganMs: nowMs };
  }

  ended(seq: number, nowMs: number): void {
    if (this.timed?.seq !== seq) return;
    this.latenciesMs = [...this.latenciesMs.slice(1), this.pendingMs(nowMs)];
    this.timed = null;
    this.lastEndMs = nowMs;
  }

  loopStalled(forMs: number): void {
    if (this.timed !== null) this.timed.beganMs += forMs;
  }
}
