/** How often a file node reads which coordinators vote. */
export const MEMBERS_EVERY_MS = 2000;
/** Heartbeats whose answers still count. */
const HEARTBEATS_KEPT = 64;

/**
 * Until when a node holds its lease, from the responses of coordinators. A lease runs from the moment at which a heartbeat
 * was sent, never from its response: the promise may have been given right after the sending (guarantees.md).
 */
export class LeaseTerm {
  private members: readonly string[] = [];
  private readonly sentMs = new Map<number, number>();
  private readonly grantedMs = new Map<string, number>();
  private readonly rejected = new Set<string>();
  private readonly reports = new Map<string, { readonly sequence: number; readonly voters: number }>();
  private majority = Number.POSITIVE_INFINITY;
  private endMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly leaseMs: number,
    private readonly marginMs: number,
    /** The number of the last heartbeat before this term: answers to earlier ones mean another incarnation. */
    private sequence = 0,
  ) {}

  /** The number of the latest heartbeat. */
  get lastSequence(): number {
    return this.sequence;
  }

  /** The coordinators that vote, as far as this node has heard. */
  setMembers(members: readonly string[]): void {
    this.members = members;
    this.count();
  }

  /**
   * How many vote, as a coordinator says in a response: the list here may be behind. What the members of the list said last
   * counts, so that a larger group is noticed at once, and a smaller one when each of them knows of it; what was said by
   * those that have gone does not, or a node would ask for a majority of a group that is no more, for ever.
   */
  reported(coordinator: string, sequence: number, voters: number): void {
    if (sequence < (this.reports.get(coordinator)?.sequence ?? 0)) return;
    const before = this.reports.get(coordinator)?.voters;
    this.reports.set(coordinator, { sequence, voters });
    if (before !== voters) this.count();
  }

  /** A new heartbeat leaves now: answers its number. */
  sent(nowMs: number): number {
    this.sequence += 1;
    this.sentMs.set(this.sequence, nowMs);
    this.sentMs.delete(this.sequence - HEARTBEATS_KEPT);
    return this.sequence;
  }

  granted(coordinator: string, sequence: number): void {
    const sent = this.sentMs.get(sequence);
    if (sent === undefined || sent <= (this.grantedMs.get(coordinator) ?? Number.NEGATIVE_INFINITY)) return;
    this.grantedMs.set(coordinator, sent);
    this.compute();
  }

  /**
   * This coordinator gives this incarnation no lease any more. Answers how many reject by now. "by a majority": the others
   * are too few for a lease. "by nobody": the response was to an earlier incarnation, or from no member.
   */
  refusedBy(coordinator: string, sequence: number): "by nobody" | "by some" | "by a majority" {
    if (!this.sentMs.has(sequence)) return "by nobody";
    this.rejected.add(coordinator);
    const rejecting = this.members.filter((member) => this.rejected.has(member)).length;
    if (rejecting === 0) return "by nobody";
    return this.members.length - rejecting < this.majority ? "by a majority" : "by some";
  }

  /** Milliseconds left at `nowMs`; zero or less: not held. */
  leftMs(nowMs: number): number {
    return this.endMs - nowMs;
  }

  private count(): void {
    const said = this.members.map((member) => this.reports.get(member)?.voters ?? 0);
    this.majority = Math.floor(Math.max(this.members.length, ...said) / 2) + 1;
    this.compute();
  }

  private compute(): void {
    const sent = this.members.map((member) => this.grantedMs.get(member) ?? Number.NEGATIVE_INFINITY);
    sent.sort((a, b) => b - a);
    const oldestOfMajority = sent[this.majority - 1] ?? Number.NEGATIVE_INFINITY;
    this.endMs = oldestOfMajority + this.leaseMs - this.marginMs;
  }
}
