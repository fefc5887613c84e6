import type { ConfState } from "../raft/index.js";
import type { Clock, Log } from "../runtime/api.js";
import type { StateView } from "../state/index.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import type { CoordinatorConfig } from "./config.js";
import { type Fencing, isStanding, type Revoked } from "./fencing.js";

/** After a failed attempt to declare a node down. */
export const NODE_DOWN_RETRY_MS = 200;

/** What the detector needs. */
export interface DetectorHost {
  readonly config: CoordinatorConfig;
  readonly clock: Clock;
  readonly log: Log;
  state(): StateView;
  /** Configuration of the coordinators in force. */
  conf(): ConfState;
  /** True at a leader that may declare this node down. */
  ready(suspect: Pick<Suspect, "node" | "processEnded">): boolean;
  /** True at a leader whose cluster version has lease epochs. */
  mayReinstate(): boolean;
  propose(command: v1.ICommand): Promise<v1.ICommandResult>;
  /** Absent: nothing outside is asked. */
  readonly fencing?: Pick<Fencing, "isDue" | "secure">;
}

/** The coordinators that have revoked one incarnation, and when it was last heard of. */
interface Suspect extends Revoked {
  readonly revokers: Set<number>;
  /** The latest sign of life that any coordinator reports, on this clock. */
  lastAliveMs: number;
  /** The latest heartbeat that any coordinator has granted. */
  lastHeartbeatMs: number;
  /** Its watchdog has said to a coordinator that the process has ended: nothing of it can write any more. */
  processEnded: boolean;
  underWay: boolean;
  retryMs: number;
  /** When to look again for sessions that need not wait for its fence. */
  moveLockSessionsMs?: number;
  /** When this leader began to ask or fence it. */
  fencingMs: number | null;
  /** Why it can write no more, by the fence's word or its own; null: it may still. */
  confirmed: string | null;
}

/** True when `who` holds a majority of each half of the configuration. */
export function isMajority(who: ReadonlySet<number>, conf: ConfState): boolean {
  const half = (voters: readonly number[]): boolean =>
    voters.filter((voter) => who.has(voter)).length > voters.length / 2;
  return half(conf.voters) && (conf.votersOutgoing.length === 0 || half(conf.votersOutgoing));
}

/**
 * At the leader: gathers revocations and, when a majority of coordinators has withdrawn its promise, proposes that the
 * node is down. If only a minority has, and hears the node again, it proposes a new lease epoch instead.
 * Every member gathers, because revocations come before an election is over; only a ready leader acts.
 */
export class FailureDetector {
  private readonly suspects = new Map<string, Suspect>();
  private readySinceMs = -Infinity;
  /** When the latest leader was lost before this member became ready; null while one is followed. */
  private leaderlessMs: number | null = null;
  /** The same of the election that made this member ready. */
  private electionFromMs = -Infinity;

  constructor(private readonly host: DetectorHost) {}

  /** A coordinator (this one included) has revoked its promise. */
  revoked(from: number, revocation: v1.ILeaseRevoked): void {
    const node = revocation.node ?? "";
    const incarnation = Number(revocation.incarnation ?? 0);
    const leaseEpoch = revocation.leaseEpoch ?? 0;
    if (!isStanding(this.host.state(), { node, incarnation, leaseEpoch })) return;
    let suspect = this.suspects.get(node);
    const nowMs = this.host.clock.monotonicMs();
    if (suspect === undefined || !isStanding(this.host.state(), suspect)) {
      const nodeRevision = this.host.state().node(node)?.changedRevision ?? 0;
      const never = { lastAliveMs: -Infinity, lastHeartbeatMs: -Infinity };
      const fresh = { processEnded: false, underWay: false, retryMs: 0, fencingMs: null, confirmed: null };
      suspect = {
        node,
        incarnation,
        leaseEpoch,
        nodeRevision,
        sinceMs: nowMs,
        revokers: new Set(),
        ...never,
        ...fresh,
      };
      this.suspects.set(node, suspect);
    }
    suspect.revokers.add(from);
    suspect.processEnded ||= revocation.processEnded === true;
    const silentMs = revocation.silentMs ?? 0;
    suspect.lastAliveMs = Math.max(suspect.lastAliveMs, nowMs - silentMs);
    const heartbeatMs = nowMs - (revocation.heartbeatSilentMs || silentMs);
    suspect.lastHeartbeatMs = Math.max(suspect.lastHeartbeatMs, heartbeatMs);
    if (revocation.heardAgain && !this.hasMajority(node)) this.reinstate(suspect);
    else this.act(node, suspect);
  }

  /** Whether a majority has revoked the node's lease, as far as this member has heard. */
  hasMajority(node: string): boolean {
    const suspect = this.suspects.get(node);
    return suspect !== undefined && isMajority(suspect.revokers, this.host.conf());
  }

  /** A minority's revocation would otherwise cost the node its lease when the next coordinator stops. */
  private reinstate(suspect: Suspect): void {
    if (suspect.underWay || suspect.processEnded || !this.host.mayReinstate()) return;
    const { node, incarnation } = suspect;
    suspect.underWay = true;
    // The revocation is repeated until it is cleared, and so is a proposal that has failed.
    void this.host
      .propose({ reinstateNodeLease: { node, incarnation } })
      .then(() => (suspect.underWay = false));
  }

  /** Whether a node may be about to be declared down. */
  get busy(): boolean {
    return this.suspects.size > 0;
  }

  /** Repeats what could not be done: no leader then, or no quorum. */
  tick(): void {
    for (const [node, suspect] of this.suspects) {
      if (isStanding(this.host.state(), suspect)) this.act(node, suspect);
      else this.suspects.delete(node);
    }
  }

  becameReady(): void {
    this.readySinceMs = this.host.clock.monotonicMs();
    this.electionFromMs = this.leaderlessMs ?? this.readySinceMs;
    this.leaderlessMs = null;
    for (const suspect of this.suspects.values()) suspect.fencingMs = null;
    this.tick();
  }

  /** The leader as far as this member knows, itself included; zero: there is none. */
  leaderIs(leaderId: number): void {
    if (leaderId === 0) this.leaderlessMs ??= this.host.clock.monotonicMs();
    // Having won is not the end of an election yet: that is when the new leader may act.
    else if (leaderId !== this.host.config.raftId) this.leaderlessMs = null;
  }

  private act(node: string, suspect: Suspect): void {
    const now = this.host.clock.monotonicMs();
    if (!this.host.ready(suspect) || !this.hasMajority(node)) return;
    const { fencing } = this.host;
    if (fencing !== undefined && suspect.confirmed === null && !suspect.processEnded) {
      suspect.fencingMs ??= now;
      this.moveLockSessions(suspect, now);
      if (!fencing.isDue(suspect)) return;
    }
    if (suspect.underWay || now < suspect.retryMs) return;
    suspect.underWay = true;
    this.declareDown(node, suspect, suspect.fencingMs ?? now).then(
      (error) => this.ended(suspect, error),
      (error: unknown) => this.ended(suspect, String(error)),
    );
  }

  private moveLockSessions(suspect: Suspect, nowMs: number): void {
    if (nowMs < (suspect.moveLockSessionsMs ?? 0)) return;
    suspect.moveLockSessionsMs = nowMs + NODE_DOWN_RETRY_MS;
    const { node, incarnation } = suspect;
    const sessionIds = this.host.state().lockSessionsOf(node).slice(0, limits.takeoverSessionsWanted);
    if (sessionIds.length > 0)
      void this.host.propose({ moveLockSessions: { node, incarnation, sessionIds } });
  }

  private ended(suspect: Suspect, error: string | null): void {
    suspect.underWay = false;
    if (error === null) return;
    suspect.retryMs = this.host.clock.monotonicMs() + NODE_DOWN_RETRY_MS;
    this.host.log.warn({ error }, "a node could not be declared down yet");
  }

  private async declareDown(node: string, suspect: Suspect, startMs: number): Promise<string | null> {
    // Not asked again when only the entry has failed: by then it would hit the process that was started since, and with
    // coordinators in the same processes the quorum that the entry needs.
    const { fencing } = this.host;
    suspect.confirmed ??= fencing === undefined || suspect.processEnded ? "" : await fencing.secure(suspect);
    if (suspect.confirmed === null) return `${node} may still write, and is not fenced for now`;
    const now = this.host.clock.monotonicMs();
    const phases = this.phases(suspect, startMs, now);
    const nodeDown: v1.INodeDown = {
      node,
      incarnation: suspect.incarnation,
      nodeRevision: suspect.nodeRevision,
      cause: suspect.processEnded
        ? "process ended"
        : this.host.state().node(node)?.revokedFor || "lease lapsed",
      ...phases,
      wallTime: new Date(this.host.clock.wallMs()).toISOString(),
      fenceConfirmed: suspect.confirmed,
      sessionsMax: limits.takeoverSessionsWanted,
    };
    this.host.log.warn({ about: node, incarnation: suspect.incarnation, ...phases }, "node declared down");
    const result = await this.host.propose({ nodeDown });
    if (result.error) return result.error.message ?? "refused";
    this.noteReassign(Number(result.takeover?.failoverId ?? 0), this.host.clock.monotonicMs() - now);
    return null;
  }

  // Known only once it is over, so it follows in an entry of its own; lost with a leader that dies in between.
  private noteReassign(id: number, tookMs: number): void {
    if (id === 0) return;
    this.host.propose({ noteFailover: { record: { id, reassignUs: us(tookMs) } } }).then(
      (result) => {
        if (result.error)
          this.host.log.info({ error: result.error.message }, "a failover record is missing a phase");
      },
      () => undefined,
    );
  }

  /**
   * Where the time went since the last sign of life; the parts add up to the whole. Lease and election run side by side:
   * the time without a leader counts as election, what was left of the lease as detection. The lease's last part is
   * margin: the owner has stopped by its own clock, and what its kernel still had is waited for. That, and the fence
   * command, is the fence.
   */
  private phases(suspect: Suspect, startMs: number, nowMs: number) {
    const totalMs = Math.max(0, startMs - suspect.lastAliveMs);
    const electedInIt = this.readySinceMs > suspect.lastAliveMs;
    const fromMs = Math.max(suspect.lastAliveMs, this.electionFromMs);
    const electMs = electedInIt ? Math.min(totalMs, Math.max(0, this.readySinceMs - fromMs)) : 0;
    const marginMs = suspect.processEnded ? 0 : Math.min(this.host.config.leaseMarginMs, totalMs - electMs);
    return {
      detectUs: us(totalMs - electMs - marginMs),
      electUs: us(electMs),
      fenceUs: us(marginMs + (nowMs - startMs)),
      // A busy process sees a broken connection late: the end of life may have been earlier, by at most this.
      detectSlackUs: us(Math.max(0, suspect.lastAliveMs - suspect.lastHeartbeatMs)),
    };
  }
}

/** Milliseconds as whole microseconds. */
function us(ms: number): number {
  return Math.round(ms * 1_000);
}
