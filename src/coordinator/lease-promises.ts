import type { Clock } from "../runtime/api.js";
import type { NodeRecord, StateView } from "../state/index.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { endDigestOf } from "../wire/named-locks.js";
import type { CoordinatorConfig } from "./config.js";
import { MEMBERS_EVERY_MS } from "../wire/lease-term.js";
import { hex } from "../wire/format.js";

/** A part of the lease in which at least one heartbeat comes from a process that runs. */
const HEARTBEATS_GO_ON = 1 / 3;
/** After a partition or a pause, streams of heartbeats have so many leases to time out and reconnect. */
const REJOIN_LEASES = 2;

/** One incarnation of a file node as this coordinator knows it. */
interface Promised {
  readonly incarnation: number;
  /** How long each promise to it lasts. */
  readonly leaseMs: number;
  /** Receipt of the latest heartbeat that was granted, or when this coordinator first saw the incarnation up. */
  aliveMs: number;
  /** The latest sign of life of any kind; for the record of a failover only, never for a promise. */
  lifeMs: number;
  /** The first of an unbroken run of heartbeats that named no stalled share; null: the latest one did. */
  healthyMs: number | null;
  leaseEpoch: number;
  /** From then on, this incarnation gets no more promises from here in this lease epoch. */
  revokedMs: number | null;
  /** Receipt of the latest heartbeat that was rejected for that reason. */
  rejectedMs: number;
  /** Of the secret that its watchdog has; empty: it has none. */
  endDigest: string;
  /** The watchdog has said that the process has ended. */
  processEnded: boolean;
}

/** A promise that was withdrawn and whose node is not down yet. */
export interface Revocation {
  readonly node: string;
  readonly incarnation: number;
  readonly leaseEpoch: number;
  /** Its heartbeats arrive again. */
  readonly heardAgain: boolean;
  /** Time since its last sign of life here. */
  readonly silentMs: number;
  /** Time since its last granted heartbeat here. */
  readonly heartbeatSilentMs: number;
  /** Told for the first time. */
  readonly fresh: boolean;
  readonly processEnded: boolean;
}

/**
 * The promises of this coordinator to file nodes: "I will not help to declare you dead for one lease time from now".
 * A file node holds its lease while a majority promises. Promises are volatile: after a restart nothing is revoked for
 * one lease time, so whatever was promised before has run out by then. Revocations are durable.
 *
 * An incarnation whose promise has lapsed is revoked, and gets no grant whatever it sends later: the leader may have
 * counted the revocation. Only the log ends that, by a new lease epoch. A coordinator that was itself partitioned or paused
 * revokes nothing at first, because the silence was its own.
 */
export class LeasePromises {
  private readonly promised = new Map<string, Promised>();
  /** The latest heartbeat of another member's node, or the latest election. */
  private contactMs: number | null = null;
  /** No promise lapses before this moment. */
  private graceEndMs = -Infinity;
  /** The same, `untilMs`, for nodes that were not heard after `sinceMs`. */
  private reconnect = { sinceMs: -Infinity, untilMs: -Infinity };
  /** By node: its latest granted heartbeat. It outlasts the promise. */
  private readonly heardMs = new Map<string, number>();

  constructor(
    private readonly config: CoordinatorConfig,
    private readonly clock: Clock,
    private readonly state: () => StateView,
    private readonly wasRevoked: (node: string, incarnation: number, leaseEpoch: number) => boolean,
  ) {}

  /** The node's first lease begins now, so it also ends in time if no heartbeat is ever granted here. */
  registered(name: string): void {
    const record = this.state().node(name);
    if (record?.status === v1.NodeStatus.NODE_UP) this.know(record);
  }

  /** Answers a heartbeat: a promise from its receipt, or why not. */
  heartbeat(request: v1.IHeartbeatRequest, coordinators: number): v1.IHeartbeatResponse {
    const response: v1.IHeartbeatResponse = {
      sequence: request.sequence ?? 0,
      granted: false,
      coordinator: this.config.name,
      coordinators,
    };
    if (request.node !== this.config.name) this.contact(this.usualSilenceMs(request.node ?? ""));
    const error = this.rejection(request);
    if (error !== null) return { ...response, error };
    const record = this.state().node(request.node ?? "") as NodeRecord;
    if (this.renew(record, request)) return { ...response, granted: true };
    const expired = lost(record.name, record.incarnation, "its lease expired at this coordinator");
    return { ...response, error: expired, reinstatable: true };
  }

  /** Another member was heard. After a whole lease without any, the silence may have been this coordinator's partition. */
  contact(usualMs = this.config.leaseMs): void {
    const now = this.clock.monotonicMs();
    const absentMs = now - (this.contactMs ?? now);
    if (absentMs > usualMs) this.rejoined(absentMs);
    this.contactMs = now;
  }

  /**
   * Without another member's file node, only key servers are heard, and those with a long lease are heard seldom. If each of their
   * heartbeats ended a partition, no lease would ever lapse.
   */
  private usualSilenceMs(node: string): number {
    const { name, leaseMs } = this.config;
    const hearsMembers = this.heardMs.size > Number(this.heardMs.has(name));
    return hearsMembers ? leaseMs : Math.max(leaseMs, this.leaseMsOf(node) / 2);
  }

  /** Heartbeats may have been lost on this side: nothing lapses for now. A longer promise is always safe. */
  rejoined(absentMs: number): void {
    const { leaseMs, reconnectMs } = this.config;
    const now = this.clock.monotonicMs();
    this.graceEndMs = Math.max(this.graceEndMs, now + REJOIN_LEASES * leaseMs);
    // TCP's backoff grows with the outage. Heartbeats that arrive at once may have waited in a socket, and prove nothing.
    const untilMs = Math.max(this.reconnect.untilMs, now + Math.min(2 * absentMs, reconnectMs));
    this.reconnect = { sinceMs: now + leaseMs, untilMs };
  }

  /** This member has no vote. Nodes send it heartbeats only once it has one, and they have read the members again. */
  awaitsPromotion(): void {
    this.graceEndMs = this.clock.monotonicMs() + MEMBERS_EVERY_MS + REJOIN_LEASES * this.config.leaseMs;
  }

  /**
   * Whether a node other than this one has fallen silent lately. Its host may have run part of the storage, so a mount that stalls
   * alone need not be at fault.
   */
  mayStorageBeRecovering(node: string): boolean {
    const { leaseMs, storageRecoveryMs } = this.config;
    const now = this.clock.monotonicMs();
    return [...this.heardMs].some(
      ([name, heardMs]) => name !== node && now - heardMs > leaseMs / 2 && now - heardMs < storageRecoveryMs,
    );
  }

  /** The last moment of a promise, if no further heartbeat comes. */
  private endMs(known: Promised): number {
    return Math.max(known.aliveMs + known.leaseMs, this.graceEndMsOf(known));
  }

  private graceEndMsOf({ aliveMs }: Promised): number {
    const { sinceMs, untilMs } = this.reconnect;
    return Math.max(this.graceEndMs, aliveMs < sinceMs ? untilMs : -Infinity);
  }

  /** Whether a node still has time to reconnect after this coordinator's partition or pause. */
  hasGrace(name: string): boolean {
    const known = this.promised.get(name);
    return known !== undefined && this.clock.monotonicMs() <= this.graceEndMsOf(known);
  }

  private rejection(request: v1.IHeartbeatRequest): v1.IErrorDetail | null {
    const name = request.node ?? "";
    const incarnation = (request.incarnation as number | undefined) ?? 0;
    const leaseMs = request.leaseMs ?? 0;
    const record = this.state().node(name);
    if (record === undefined || Number(record.incarnation) < incarnation)
      return errorDetail(
        ErrorCode.UNKNOWN_NODE,
        `node ${name} incarnation ${incarnation} is not registered here (yet)`,
        {
          next: "RegisterNode",
        },
      );
    if (Number(record.incarnation) > incarnation)
      return lost(name, incarnation, "a later incarnation has registered");
    if (leaseMs > this.leaseMsOf(name))
      return errorDetail(
        ErrorCode.INVALID_ARGUMENT,
        `a lease of ${leaseMs} ms was requested, but leases here last ${this.leaseMsOf(name)} ms`,
        { next: record.foreign ? "register with that lease_ms" : "set the same leaseMs on all nodes" },
      );
    if (record.status !== v1.NodeStatus.NODE_UP) return lost(name, incarnation, "it was declared down");
    if (record.revokedFor) return lost(name, incarnation, record.revokedFor);
    // A node whose member was removed can commit nothing by itself. It gets no more promises, so its sessions move when the last
    // one has run out. With promises they would wait for a process that was forgotten.
    if (record.foreign !== true && !this.isMember(name))
      return errorDetail(ErrorCode.UNKNOWN_MEMBER, `${name} is no longer a member of the cluster`, {
        next: `stop ${name}`,
      });
    return null;
  }

  /** False if this coordinator has revoked the lease. */
  private renew(record: NodeRecord, request: v1.IHeartbeatRequest): boolean {
    const { name, incarnation, leaseEpoch } = record;
    const known = this.know(record);
    const now = this.clock.monotonicMs();
    if (known.revokedMs !== null || this.wasRevoked(name, incarnation, leaseEpoch)) {
      // The leader has to hear of a revocation from before a restart too, or no new lease epoch ends it.
      known.revokedMs ??= now;
      known.rejectedMs = now;
      return false;
    }
    if (request.stalledShares?.length) known.healthyMs = null;
    else if (known.healthyMs === null || now - known.aliveMs > this.config.leaseMs) known.healthyMs = now;
    known.aliveMs = now;
    if (!record.foreign) this.heardMs.set(name, now);
    known.lifeMs = known.aliveMs;
    known.endDigest = hex(request.endDigest);
    return true;
  }

  /**
   * The watchdog of a node says that the node's process has ended, and the promise with it. It is believed only with the
   * secret of that very process. Answers why it is not, or null.
   */
  ended(name: string, secret: Uint8Array): v1.IErrorDetail | null {
    const known = this.promised.get(name);
    if (known === undefined || known.endDigest === "")
      return errorDetail(ErrorCode.UNKNOWN_NODE, `no process of node ${name} with a watchdog is known here`);
    const shown = hex(endDigestOf(secret));
    if (shown !== known.endDigest)
      return errorDetail(
        ErrorCode.PERMISSION_DENIED,
        `this is not the secret of the process that runs as node ${name}`,
      );
    known.revokedMs ??= this.clock.monotonicMs();
    known.processEnded = true;
    return null;
  }

  /** The lease with which the node has registered. One that has named none gets that of this coordinator. */
  leaseMsOf(name: string): number {
    return this.state().node(name)?.leaseMs || this.config.leaseMs;
  }

  /** Whether a file node belongs to a member of the cluster. */
  isMember(name: string): boolean {
    let known = false;
    for (const member of this.state().members()) {
      if (member.name === name) return true;
      known = true;
    }
    // Before the first leader has recorded the initial members, every node passes for a member.
    return !known;
  }

  private know({ name, incarnation, leaseEpoch }: NodeRecord): Promised {
    const now = this.clock.monotonicMs();
    let known = this.promised.get(name);
    if (known === undefined || known.incarnation !== incarnation) {
      const times = { aliveMs: now, lifeMs: now, healthyMs: null, revokedMs: null, rejectedMs: -Infinity };
      known = {
        incarnation,
        leaseMs: this.leaseMsOf(name),
        leaseEpoch,
        ...times,
        endDigest: "",
        processEnded: false,
      };
      this.promised.set(name, known);
    }
    // Also a watchdog's report ends with its epoch: the next one may be that of a new node with the same name.
    if (known.leaseEpoch !== leaseEpoch) {
      known.leaseEpoch = leaseEpoch;
      known.processEnded = false;
      known.revokedMs = null;
      known.aliveMs = now;
    }
    return known;
  }

  /**
   * Revokes the promises that had lapsed at `polledMs`, where `mayLapse` allows it. All heartbeats that arrived before that
   * moment must have been read. Returns everything that is revoked and still up, which the leader has to know.
   */
  revoked(
    mayLapse: (node: string) => boolean = () => true,
    polledMs = this.clock.monotonicMs(),
  ): Revocation[] {
    const now = this.clock.monotonicMs();
    const found: Revocation[] = [];
    const up = new Set<string>();
    for (const record of this.state().nodes()) {
      const name = record.name;
      if (record.status !== v1.NodeStatus.NODE_UP) continue;
      up.add(name);
      const known = this.know(record);
      const silentMs = now - known.aliveMs;
      const hasLapsed = polledMs > this.endMs(known);
      const fresh = known.revokedMs === null && hasLapsed && mayLapse(name);
      if (fresh) known.revokedMs = now;
      if (known.revokedMs !== null)
        found.push({
          node: name,
          incarnation: known.incarnation,
          leaseEpoch: known.leaseEpoch,
          heardAgain: !known.processEnded && now - known.rejectedMs <= known.leaseMs * HEARTBEATS_GO_ON,
          silentMs: now - known.lifeMs,
          heartbeatSilentMs: silentMs,
          fresh,
          processEnded: known.processEnded,
        });
    }
    // What is down can come back only under a new incarnation, which starts afresh.
    for (const name of this.promised.keys()) if (!up.has(name)) this.promised.delete(name);
    return found;
  }

  /** What is revoked already, and still up. */
  standing(): Revocation[] {
    return this.revoked(() => false);
  }

  /** Until the first promise lapses, if no further heartbeat comes. */
  nextLapseMs(): number {
    let endMs = Infinity;
    for (const known of this.promised.values())
      if (known.revokedMs === null) endMs = Math.min(endMs, this.endMs(known));
    // It has lapsed once more than the lease has passed.
    return endMs + 1 - this.clock.monotonicMs();
  }

  /**
   * The stream of a node's heartbeats ended. A kernel closes the connections of a process that dies, so that it lived
   * until now; only where its heartbeats had stopped before, nothing is known. Shortens no promise.
   */
  linkEnded(name: string, incarnation: number): void {
    const known = this.promised.get(name);
    if (known === undefined || known.incarnation !== incarnation || known.revokedMs !== null) return;
    const now = this.clock.monotonicMs();
    if (now - known.aliveMs <= this.config.leaseMs * HEARTBEATS_GO_ON) known.lifeMs = now;
  }

  /**
   * Until a node that is silent from now on may be declared down: what is left of this coordinator's promise, and the
   * margin beside it. A coordinator that has not heard of it yet would wait one whole lease.
   */
  leftMs(name: string): number {
    return Math.max(0, this.leaseMsOf(name) - (this.silentMs(name) ?? 0)) + this.config.leaseMarginMs;
  }

  /** `silentMs` and `leftMs` of a node that was heard of. */
  timesOf(name: string): { silentMs: number; leftMs: number } | undefined {
    const silentMs = this.silentMs(name);
    return silentMs === undefined ? undefined : { silentMs, leftMs: this.leftMs(name) };
  }

  /** For how long since `sinceMs` the heartbeats of a node have shown that all its shares work; zero when they do not now. */
  healthyForMs(name: string, sinceMs: number): number {
    const known = this.promised.get(name);
    if (known === undefined || known.healthyMs === null || known.revokedMs !== null) return 0;
    return known.aliveMs - Math.max(known.healthyMs, sinceMs);
  }

  /** Milliseconds since the last sign of life of a node's present incarnation; undefined when never heard of. */
  silentMs(name: string): number | undefined {
    const known = this.promised.get(name);
    return known === undefined ? undefined : this.clock.monotonicMs() - known.aliveMs;
  }
}

function lost(node: string, incarnation: number, why: string): v1.IErrorDetail {
  return errorDetail(
    ErrorCode.LEASE_LOST,
    `node ${node} incarnation ${incarnation} cannot renew its lease: ${why}`,
    {
      node,
      next: "stop serving and register under a higher incarnation",
    },
  );
}
