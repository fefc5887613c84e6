import { limits } from "./limits.js";

/** How often a file node reads which coordinators vote. */
export const MEMBERS_EVERY_MS = 2000;
/** The cause that a stopping node gives for its own NodeDown. */
export const LEAVING = "orderly stop";
/** Heartbeats whose answers still count. */
const HEARTBEATS_KEPT = 64;

/** What a server takes off its lease. It is for clocks that run at different rates, so it grows with the lease. */
export function serverMarginMs(leaseMs: number): number {
  return (leaseMs * limits.leaseMarginMsDefault) / limits.leaseMsDefault;
}

/** The grants in one configuration. */
interface Grants {
  readonly voters: number;
  /** By coordinator: when the latest heartbeat that it has granted was sent. */
  readonly sentMs: Map<string, number>;
}

/**
 * Until when a node holds its lease, from the responses of coordinators. A lease runs from the moment at which a heartbeat
 * was sent, never from its response: the promise may have been given right after the sending (guarantees.md).
 *
 * A grant names the voters of its coordinator's configuration, and counts only towards a majority of those. So members that
 * have missed different membership changes never add up to a lease. A grant of an older program names none, and counts in
 * every configuration.
 */
export class LeaseTerm {
  private members: readonly string[] = [];
  private readonly sentMs = new Map<number, number>();
  /** By the voters that the grants name, joined; those that name none are under the empty string. */
  private readonly grants = new Map<string, Grants>();
  /** By coordinator: the latest heartbeat that it has rejected, unless it has granted a later one. */
  private readonly rejected = new Map<string, number>();
  private readonly reports = new Map<string, { readonly sequence: number; readonly voters: number }>();
  private majority = Number.POSITIVE_INFINITY;
  private endMs = Number.NEGATIVE_INFINITY;
  /** When the latest heartbeat was sent for which one coordinator has reported the grants of a majority. */
  private forwardedMs = Number.NEGATIVE_INFINITY;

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

  granted(coordinator: string, sequence: number, voters: readonly number[] = []): void {
    const sent = this.sentMs.get(sequence);
    if (sent === undefined) return;
    if (sequence > (this.rejected.get(coordinator) ?? 0)) this.rejected.delete(coordinator);
    const grants = this.grants.get(voters.join()) ?? {
      voters: voters.length,
      sentMs: new Map<string, number>(),
    };
    this.grants.set(voters.join(), grants);
    grants.sentMs.set(coordinator, Math.max(sent, grants.sentMs.get(coordinator) ?? sent));
    this.compute();
  }

  /** The response to a forwarded heartbeat. */
  grantedByMajority(sequence: number): void {
    this.forwardedMs = Math.max(this.forwardedMs, this.sentMs.get(sequence) ?? -Infinity);
    this.compute();
  }

  /**
   * This coordinator gives this incarnation no lease for now. Returns how many reject by now. "by a majority": the others
   * are too few for a lease. "by nobody": the response was to an earlier incarnation, or from no member.
   */
  refusedBy(coordinator: string, sequence: number): "by nobody" | "by some" | "by a majority" {
    if (!this.sentMs.has(sequence)) return "by nobody";
    this.rejected.set(coordinator, sequence);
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
    const unnamed = this.grants.get("")?.sentMs;
    const oldestOfMajority = ({ voters, sentMs }: Grants): number => {
      const sent = this.members.map((member) =>
        Math.max(sentMs.get(member) ?? -Infinity, unnamed?.get(member) ?? -Infinity),
      );
      const majority = voters === 0 ? this.majority : Math.floor(voters / 2) + 1;
      return sent.sort((a, b) => b - a)[majority - 1] ?? -Infinity;
    };
    this.endMs =
      Math.max(this.forwardedMs, ...[...this.grants.values()].map(oldestOfMajority)) +
      this.leaseMs -
      this.marginMs;
  }
}
