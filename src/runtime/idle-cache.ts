import type { Runtime, Timer } from "./api.js";

export interface CacheBounds {
  /** The sum of the entries' sizes. */
  readonly sizeMax: number;
  readonly entriesMax?: number;
  /** An entry that was not used for this long is evicted. */
  readonly idleMs: number;
}

interface Entry<V> {
  readonly value: V;
  readonly size: number;
  readonly usedMs: number;
}

/**
 * A cache for values that are too large to keep while no client uses them, such as the names of a directory. Beyond its bounds it
 * evicts the least recently used. The last entry stays whatever its size, or it would be built again for each use.
 */
export class IdleCache<K, V> {
  /** The least recently used comes first. */
  private readonly entries = new Map<K, Entry<V>>();
  private size = 0;
  private timer: Timer | null = null;

  constructor(
    private readonly runtime: Pick<Runtime, "clock" | "scheduler">,
    private readonly bounds: CacheBounds,
  ) {}

  /** This counts as a use. */
  get(key: K): V | undefined {
    const entry = this.entries.get(key);
    if (entry !== undefined) this.set(key, entry.value, entry.size);
    return entry?.value;
  }

  set(key: K, value: V, size: number): void {
    const nowMs = this.runtime.clock.monotonicMs();
    this.delete(key);
    this.entries.set(key, { value, size, usedMs: nowMs });
    this.size += size;
    this.evict(nowMs);
  }

  delete(key: K): void {
    this.size -= this.entries.get(key)?.size ?? 0;
    this.entries.delete(key);
  }

  private evict(nowMs: number): void {
    for (const [key, { usedMs }] of this.entries) {
      const leftMs = this.bounds.idleMs - (nowMs - usedMs);
      if (leftMs > 0 && !this.isOverfull()) return this.evictAfter(Math.ceil(leftMs));
      this.delete(key);
    }
  }

  private isOverfull(): boolean {
    const { sizeMax, entriesMax = Infinity } = this.bounds;
    return this.entries.size > 1 && (this.size > sizeMax || this.entries.size > entriesMax);
  }

  private evictAfter(ms: number): void {
    this.timer ??= this.runtime.scheduler.after(ms, () => {
      this.timer = null;
      this.evict(this.runtime.clock.monotonicMs());
    });
  }
}
