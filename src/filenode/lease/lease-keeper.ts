import type { CoordinatorClient } from "../../coordinator/api.js";
import type { Runtime, Timer } from "../../runtime/api.js";
import { sleep } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { NodeLease } from "../api.js";
import type { Vfs } from "../../vfs/api.js";
import { Canary } from "../../vfs/canary.js";
import { LeaseTerm, MEMBERS_EVERY_MS } from "../../wire/lease-term.js";
import { type Condition, shareCondition } from "../../wire/conditions.js";

/** Carries heartbeats to coordinators. `send` never throws and never blocks; what cannot be sent is dropped. */
export interface HeartbeatNetwork {
  setCoordinators(coordinators: readonly HeartbeatTarget[]): void;
  send(coordinator: string, request: v1.IHeartbeatRequest): void;
  onResponse(listener: (coordinator: string, response: v1.IHeartbeatResponse) => void): void;
}

/** A coordinator as heartbeats reach it. */
export interface HeartbeatTarget {
  readonly name: string;
  readonly address: string;
}

/** Times of the node lease in milliseconds, as the configuration has checked them. */
export interface LeaseTimes {
  /** What coordinators promise: the same number on all nodes. */
  readonly leaseMs: number;
  readonly heartbeatMs: number;
  /** Subtracted from the lease: for clock drift, and for the time between a check and its use. */
  readonly marginMs: number;
}

const TIMES: LeaseTimes = {
  leaseMs: limits.leaseMsDefault,
  heartbeatMs: limits.leaseHeartbeatMsDefault,
  marginMs: limits.leaseMarginMsDefault,
};

/** The dependencies of a lease keeper. */
export interface LeaseKeeperOptions {
  readonly runtime: Runtime;
  readonly coordinator: CoordinatorClient;
  readonly network: HeartbeatNetwork;
  readonly shares: ReadonlyMap<string, Vfs>;
  /** How the node registers itself; the incarnation is filled in. */
  readonly node: v1.INodeRecord & { readonly name: string };
  /** The next incarnation, higher than `above` and durable before it is returned: never the same twice. */
  readonly nextIncarnation: (above?: number) => Promise<number>;
  readonly lease?: LeaseTimes;
  /** Of the secret with which this process's watchdog may report its crash; absent: it has none. */
  readonly endDigest?: Uint8Array;
  /** Why this node may not serve for now; empty when it may. Asked before each heartbeat and before it registers first. */
  readonly unserved?: () => string;
  /** Whether this node has any session. Absent: it may. */
  readonly inUse?: () => boolean;
  /** Called once the node is registered, at the start and after each new registration. */
  readonly onRegistered: () => void | Promise<void>;
}

/** Shares that are unresponsive at this node. */
interface Stall {
  readonly shares: readonly string[];
  /** The first heartbeat that named them. */
  readonly fromSequence: number;
  /** Another node has said that one of them responds there, or is too old to say. */
  isOwn: boolean;
}

const RETRY_MS = 200;

/**
 * Keeps this node's lease: registers the node, sends heartbeats to all coordinators, and knows until when a
 * majority has promised not to declare it down. Heartbeats stop while a
 * share does not respond here and does at another node. Where it hangs for all, a failover would cure nothing
 * and stop the other shares. An incarnation that a majority has revoked is given up; the node registers a new
 * one.
 */
export class LeaseKeeper implements NodeLease {
  private readonly times: LeaseTimes;
  private canaries: Canary[] = [];
  private readonly listeners = new Set<() => void>();
  private term: LeaseTerm;
  private present = 0;
  private beat: Timer | null = null;
  private membersTimer: Timer | null = null;
  private plannedMs = 0;
  private lastWithheld = "";
  private renewing = false;
  private coordinators: readonly string[] = [];
  /** As the own coordinator's latest grant has named them. */
  private voters = "";
  private stopped = false;
  private stall: Stall | null = null;

  constructor(private readonly env: LeaseKeeperOptions) {
    this.times = env.lease ?? TIMES;
    this.term = new LeaseTerm(this.times.leaseMs, this.times.marginMs);
    for (const [share, vfs] of env.shares) this.addShare(share, vfs);
    env.network.onResponse((coordinator, response) => this.handleResponse(coordinator, response));
  }

  get incarnation(): number {
    return this.present;
  }

  /** Zero for an incarnation that is given up: its sessions are dropped, and their clients have to reconnect. */
  leftMs(): number {
    return this.renewing ? 0 : this.term.leftMs(this.env.runtime.clock.monotonicMs());
  }

  /** From now on the lease also depends on this share's storage. */
  addShare(share: string, vfs: Vfs, isIdle?: () => boolean): void {
    const { runtime, node, inUse } = this.env;
    const canary = new Canary(runtime, node.name, share, vfs, inUse, isIdle);
    this.canaries.push(canary);
    if (this.beat !== null && !this.stopped) canary.start();
  }

  dropShare(share: string): void {
    this.canaries.find((canary) => canary.share === share)?.stop();
    this.canaries = this.canaries.filter((canary) => canary.share !== share);
  }

  onLost(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  /**
   * Registers the node and starts heartbeats. Resolves once it is registered; the lease follows with the
   * first responses.
   */
  async start(): Promise<void> {
    for (const canary of this.canaries) canary.start();
    // Heartbeats begin before the registration is in the log: from then on coordinators count the silence.
    this.plannedMs = this.env.runtime.clock.monotonicMs();
    this.tick();
    // Registered without heartbeats, it would be given sessions, and be declared down with them.
    while (!this.stopped && this.withheld !== "") await sleep(this.env.runtime.scheduler, RETRY_MS);
    if (!this.stopped) await this.register();
  }

  /** Asks for nothing any more. The network is its owner's to close. */
  stop(): void {
    this.stopped = true;
    this.beat?.cancel();
    this.membersTimer?.cancel();
    for (const canary of this.canaries) canary.stop();
  }

  /** A majority has revoked the present incarnation, says the leader: a node that sends no heartbeats learns it no other way. */
  revoked(): void {
    if (!this.renewing && !this.stopped) this.renew();
  }

  /** Why no heartbeat is sent at present; empty when one is. For health checks. */
  get withheld(): string {
    if (this.unserved !== "") return this.unserved;
    return this.canaries.some((canary) => this.isUnfit(canary)) ? "a share does not answer" : "";
  }

  /** Whether a share hangs or fails here, also if it does so at all nodes. */
  get isStalled(): boolean {
    return this.withheld !== "" || this.canaries.some((canary) => !canary.healthy);
  }

  /** An incarnation that has served a share goes on until another node does better, also after a gap in its lease. */
  private isUnfit(canary: Canary): boolean {
    if (canary.isUntested && (this.renewing || canary.failure !== "")) return true;
    const goesOn = !this.stall?.isOwn && !this.renewing && Number.isFinite(this.leftMs());
    return !canary.healthy && !goesOn;
  }

  /** Each unresponsive share. */
  conditions(): Condition[] {
    const kept = this.withheld === "" ? "; no other node does better, so calls wait here" : "";
    return this.canaries
      .filter((canary) => !canary.healthy && this.unserved === "")
      .map(({ share, failure }) =>
        shareCondition(
          "STORAGE_STALLED",
          share,
          failure === ""
            ? `its storage hangs${kept}`
            : `its mount fails (${failure})${kept}: check the storage, and mount it again`,
        ),
      );
  }

  /** For a node whose shares stall: true unless this one could serve one of them. */
  stalledToo(shares: readonly string[]): boolean {
    const proven = this.canaries.filter((canary) => shares.includes(canary.share) && canary.proves());
    return proven.length === 0 || this.leftMs() <= 0;
  }

  /**
   * A share was mounted again. Descriptors and unflushed writes of the old mount end with this incarnation.
   */
  remounted(): void {
    if (this.present > 0) this.revoked();
  }

  private get unserved(): string {
    return this.env.unserved?.() ?? "";
  }

  private async register(): Promise<void> {
    this.present = await this.env.nextIncarnation();
    this.term = new LeaseTerm(this.times.leaseMs, this.times.marginMs, this.term.lastSequence);
    this.renewing = false;
    await this.loadMembers();
    for (let told = ""; ; ) {
      const result = await this.env.coordinator.execute({
        registerNode: { node: { ...this.env.node, incarnation: this.present } },
      });
      if (!result.error) break;
      if (this.stopped) throw HoldfastError.fromDetail(result.error);
      const error = result.error.message ?? "";
      if (error !== told) this.env.runtime.log.warn({ error }, "registration is not possible yet");
      told = error;
      await sleep(this.env.runtime.scheduler, RETRY_MS);
      await this.passFormerDisk();
      if (this.stopped) throw HoldfastError.fromDetail(result.error);
    }
    for (const canary of this.canaries) canary.retest();
    await this.loadMembers();
    await this.env.onRegistered();
  }

  /** A new disk counts from one, and the cluster knows the node by the last one's number: once that has ended, it goes on from there. */
  private async passFormerDisk(): Promise<void> {
    const { nodes } = await this.env.coordinator.query({ stale: true, nodes: {} });
    // The store that counts incarnations may be closed by now.
    if (this.stopped) return;
    const known = (nodes ?? []).find(({ name }) => name === this.env.node.name);
    const incarnation = Number(known?.incarnation ?? 0);
    if (known?.status === v1.NodeStatus.NODE_DOWN && incarnation >= this.present)
      this.present = await this.env.nextIncarnation(incarnation);
  }

  private tick(): void {
    if (this.stopped) return;
    const { clock, scheduler } = this.env.runtime;
    const now = clock.monotonicMs();
    for (const canary of this.canaries) canary.loopStalled(Math.max(0, now - this.plannedMs));
    if (this.present > 0 && !this.renewing) {
      const reason = this.withheld;
      if (reason === "") this.send(now);
      else if (reason !== this.lastWithheld) this.env.runtime.log.warn({ reason }, "heartbeats are withheld");
      this.lastWithheld = reason;
    }
    const pauseMs = this.pauseMs();
    this.plannedMs = now + pauseMs;
    this.beat = scheduler.after(pauseMs, () => this.tick(), "routine");
  }

  /**
   * A node without sessions renews as rarely as is safe: three times per lease. So it has a lease when a
   * client comes. One without a lease asks at the usual pace, since it is not ready until it has one.
   */
  private pauseMs(): number {
    const { leaseMs, marginMs, heartbeatMs } = this.times;
    const isIdle = this.env.inUse?.() === false && this.leftMs() > 0;
    return isIdle ? Math.floor((leaseMs - marginMs) / 3) : heartbeatMs;
  }

  private send(nowMs: number): void {
    const sequence = this.term.sent(nowMs);
    const shares = this.canaries.filter((canary) => canary.stalled).map(({ share }) => share);
    if (shares.length === 0) this.stall = null;
    else if (shares.join("/") !== this.stall?.shares.join("/"))
      this.stall = { shares, fromSequence: sequence, isOwn: false };
    for (const name of this.coordinators)
      this.env.network.send(name, {
        node: this.env.node.name,
        incarnation: this.present,
        sequence,
        leaseMs: this.times.leaseMs,
        ...(shares.length === 0 ? {} : { stalledShares: shares }),
        ...(this.env.endDigest === undefined ? {} : { endDigest: this.env.endDigest }),
      });
  }

  private handleResponse(coordinator: string, response: v1.IHeartbeatResponse): void {
    if (this.renewing || this.stopped) return;
    if (this.stall !== null && (response.sequence ?? 0) >= this.stall.fromSequence && !response.stalledToo)
      this.stall.isOwn = true;
    if (response.granted && coordinator === this.env.node.name)
      this.followVoters(response.voters?.join() ?? "");
    this.term.reported(coordinator, response.sequence ?? 0, response.coordinators ?? 0);
    if (response.granted) this.term.granted(coordinator, response.sequence ?? 0, response.voters ?? []);
    else if (response.error?.code === ErrorCode.LEASE_LOST) {
      const rejected = this.term.refusedBy(coordinator, response.sequence ?? 0);
      const isStuck = rejected === "by some" && !response.reinstatable && this.leftMs() <= 0;
      if (rejected === "by a majority" || isStuck) this.renew();
    }
  }

  /** The lease may need a new voter's grant before the members would be read again. */
  private followVoters(voters: string): void {
    if (voters !== this.voters) void this.loadMembers();
    this.voters = voters;
  }

  // No majority will grant this incarnation a lease again: its sessions have moved or soon will.
  private renew(): void {
    this.renewing = true;
    for (const canary of this.canaries) canary.retest();
    this.env.runtime.log.warn(
      { incarnation: this.present },
      "this incarnation was revoked; registering again",
    );
    for (const listener of [...this.listeners]) listener();
    void this.registerAgain();
  }

  private async registerAgain(): Promise<void> {
    while (!this.stopped) {
      try {
        return await this.register();
      } catch (error) {
        this.env.runtime.log.warn({ error: String(error) }, "registration failed");
        await sleep(this.env.runtime.scheduler, RETRY_MS);
      }
    }
  }

  private async loadMembers(): Promise<void> {
    const reply = await this.env.coordinator.query({ stale: true, cluster: {} });
    const voters = (reply.members ?? []).filter((member) => !member.learner);
    if (!reply.error && voters.length > 0) {
      this.coordinators = voters.map((member) => member.name ?? "");
      this.env.network.setCoordinators(
        voters.map((member) => ({ name: member.name ?? "", address: member.grpcAddress ?? "" })),
      );
      this.term.setMembers(this.coordinators);
    }
    this.membersTimer?.cancel();
    if (this.stopped) return;
    // The first node of a fresh cluster may register before the members are in the state. It has one lease time to find
    // the coordinators, or it is declared down right after its start.
    const pauseMs = this.coordinators.length === 0 ? RETRY_MS : MEMBERS_EVERY_MS;
    this.membersTimer = this.env.runtime.scheduler.after(pauseMs, () => void this.loadMembers(), "routine");
  }
}
