import type { Runtime, Timer } from "../../runtime/api.js";
import { Waiters } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { LeaseTerm, MEMBERS_EVERY_MS, serverMarginMs } from "../../wire/lease-term.js";
import { limits } from "../../wire/limits.js";
import type { ClientNetwork, ClientStream } from "../connection/transport-api.js";

/** Nodes that get each heartbeat to forward: the lease goes on while one of them is paused. */
const FORWARDERS = 2;
/** Heartbeats in a row without a grant, after which another node is tried. The default lease leaves time for that. */
const UNGRANTED_MAX = 2;
const HEARTBEAT_MS_MAX = 1_000;
/** A shorter lease has no time to start its thread when the first long pause has shown that it is needed. */
const LATE_THREAD_LEASE_MS_MIN = 5_000;

/** Whose lease it is, and where it is granted. */
export interface LeaseIdentity {
  readonly server: string;
  readonly incarnation: number;
  readonly leaseMs: number;
  /** Of the secret that the server's watchdog has. */
  readonly endDigest?: Uint8Array | null;
  /** The addresses that the program has named. They may be a load balancer's. */
  readonly nodes: readonly string[];
  readonly dialTimeoutMs: number;
}

/** Repeats the heartbeats of a lease outside the event loop. */
export interface LeaseThread {
  beat(voters: readonly string[]): void;
  leftMs(): number;
  close(): void;
}

export type StartLeaseThread = (identity: LeaseIdentity) => LeaseThread;

/** How the lease of a server is kept. */
export interface KeyLeaseOptions extends LeaseIdentity {
  /** Only `beat` sends a heartbeat. */
  readonly isPaced?: boolean;
  readonly startThread?: StartLeaseThread | undefined;
  /** The node that has the server's commands. It gets heartbeats first, since they show whether it has a quorum. */
  preferred?(): string;
  /** This node gets no grant, and another one does. */
  onCutOff?(address: string): void;
  onGranted?(): void;
  onExpired?(): void;
  /** It is held again after it had expired. */
  onReturned?(): void;
  onLost?(error: HoldfastError): void;
}

interface Coordinator {
  readonly address: string;
  stream: ClientStream<v1.IHeartbeatRequest> | null;
  /** When it may be dialled; Infinity while that is in progress. */
  dialAtMs: number;
  /** Its latest dial has failed. */
  isUnreachable: boolean;
  ungranted: number;
}

/**
 * A file server's node lease. Without it the cluster declares the server down and gives its keys to others. Any node
 * gets the verdict of the majority.
 */
export class KeyLease {
  readonly #network: ClientNetwork;
  readonly #runtime: Runtime;
  readonly #options: KeyLeaseOptions;
  readonly #term: LeaseTerm;
  readonly #coordinators = new Map<string, Coordinator>();
  readonly #waiters = new Waiters();
  #timer: Timer | null = null;
  #dueAtMs = Infinity;
  #expiry: Timer | null = null;
  #stage: "awaited" | "held" | "expired" = "awaited";
  #voters: readonly string[] = [];
  #thread: LeaseThread | undefined;
  /** Why there will be no lease any more. */
  #ended: HoldfastError | null = null;

  constructor(network: ClientNetwork, runtime: Runtime, options: KeyLeaseOptions) {
    this.#network = network;
    this.#runtime = runtime;
    this.#options = options;
    this.#term = new LeaseTerm(options.leaseMs, serverMarginMs(options.leaseMs));
  }

  /** The coordinators that vote, by address. The first call begins the heartbeats. */
  setCoordinators(voters: readonly string[]): void {
    if (this.#ended !== null) return;
    const addresses = [...this.#options.nodes, ...voters];
    for (const [address, coordinator] of this.#coordinators) {
      if (addresses.includes(address)) continue;
      this.#coordinators.delete(address);
      coordinator.stream?.close();
    }
    for (const address of addresses)
      if (!this.#coordinators.has(address))
        this.#coordinators.set(address, {
          address,
          stream: null,
          dialAtMs: -Infinity,
          isUnreachable: false,
          ungranted: 0,
        });
    this.#term.setMembers(voters);
    this.#voters = voters;
    if (this.#timer === null && !this.#options.isPaced) this.#tick();
  }

  /** Time for which this server may still count on its keys; zero or less: not held. Whatever looks first tells of a change. */
  leftMs(): number {
    let leftMs = this.#term.leftMs(this.#runtime.clock.monotonicMs());
    if (this.#ended !== null) return Math.min(leftMs, 0);
    if (this.#thread && leftMs < this.#options.leaseMs / 2) leftMs = Math.max(leftMs, this.#thread.leftMs());
    if (leftMs > 0 !== (this.#stage === "held")) this.#changed(leftMs);
    return leftMs;
  }

  #changed(leftMs: number): void {
    const before = this.#stage;
    this.#stage = leftMs > 0 ? "held" : "expired";
    this.#awaitExpiry(leftMs);
    if (leftMs <= 0) return this.#options.onExpired?.();
    if (before === "expired") this.#options.onReturned?.();
    this.#waiters.wake();
  }

  #awaitExpiry(leftMs: number): void {
    this.#expiry?.cancel();
    if (leftMs > 0)
      this.#expiry = this.#runtime.scheduler.after(leftMs, () => this.#awaitExpiry(this.leftMs()));
  }

  /** Resolves once the lease is held. Rejects if it has ended for good, or at the deadline. */
  async held(deadlineAtMs: number): Promise<void> {
    while (this.leftMs() <= 0) {
      const waitMs = deadlineAtMs - this.#runtime.clock.monotonicMs();
      if (this.#ended !== null) throw this.#ended;
      if (waitMs <= 0)
        throw new HoldfastError(ErrorCode.NO_QUORUM, "no majority of coordinators grants the lease");
      await this.changed(waitMs);
    }
  }

  /** It was held, and may return. */
  get isExpired(): boolean {
    return this.leftMs() <= 0 && this.#stage === "expired" && this.#ended === null;
  }

  /** Resolves when the lease is granted or has ended for good, or after `ms`. */
  changed(ms: number): Promise<void> {
    return this.#waiters.wait(this.#runtime.scheduler, ms);
  }

  /** The cluster has ended this incarnation. */
  lose(error: HoldfastError): void {
    if (this.#ended !== null) return;
    this.close(error);
    this.#options.onLost?.(error);
  }

  close(why = new HoldfastError(ErrorCode.CANCELLED, "the connection was closed")): void {
    this.#ended ??= why;
    this.#timer?.cancel();
    this.#expiry?.cancel();
    this.#thread?.close();
    for (const coordinator of this.#coordinators.values()) coordinator.stream?.close();
    this.#coordinators.clear();
    this.#waiters.wake();
  }

  #tick(): void {
    const {
      server,
      incarnation,
      leaseMs,
      endDigest = null,
      nodes,
      dialTimeoutMs,
      startThread,
    } = this.#options;
    const wasPaused = this.#runtime.clock.monotonicMs() - this.#dueAtMs > leaseMs / 20;
    if (wasPaused || leaseMs < LATE_THREAD_LEASE_MS_MIN)
      this.#thread ??= startThread?.({ server, incarnation, leaseMs, endDigest, nodes, dialTimeoutMs });
    this.#thread?.beat(this.#voters);
    // The responses of a node that is well may be waiting behind this server's own work.
    if (wasPaused) for (const coordinator of this.#coordinators.values()) coordinator.ungranted = 0;
    this.beat();
    const nextMs =
      this.leftMs() > 0 ? Math.min(leaseMs / 5, HEARTBEAT_MS_MAX) : limits.leaseHeartbeatMsDefault;
    if (this.#ended !== null) return;
    this.#dueAtMs = this.#runtime.clock.monotonicMs() + nextMs;
    this.#timer = this.#runtime.scheduler.after(nextMs, () => this.#tick());
  }

  /** Sends one heartbeat. */
  beat(): void {
    const nowMs = this.#runtime.clock.monotonicMs();
    const all = [...this.#coordinators.values()];
    for (const coordinator of all) if (coordinator.ungranted >= UNGRANTED_MAX) this.#giveUp(coordinator);
    const preferred = this.#options.preferred?.();
    const hasEnough = all.filter(({ stream }) => stream !== null).length >= FORWARDERS;
    for (const coordinator of all) {
      const isSpared = hasEnough && coordinator.isUnreachable && coordinator.address !== preferred;
      if (coordinator.stream === null && coordinator.dialAtMs <= nowMs && !isSpared) this.#dial(coordinator);
    }
    const open = [...this.#coordinators.values()]
      .filter(({ stream }) => stream !== null)
      .sort((a, b) => Number(b.address === preferred) - Number(a.address === preferred));
    this.#send(open.slice(0, FORWARDERS));
  }

  #send(coordinators: readonly Coordinator[]): void {
    const sequence = this.#term.sent(this.#runtime.clock.monotonicMs());
    const { server: node, incarnation, leaseMs, endDigest = null } = this.#options;
    for (const coordinator of coordinators) {
      coordinator.ungranted++;
      coordinator.stream?.send({ node, incarnation, sequence, leaseMs, endDigest, forward: true });
    }
  }

  /** Behind a load balancer, a new connection leads to another node. */
  #giveUp(coordinator: Coordinator): void {
    const { address, stream } = coordinator;
    Object.assign(coordinator, { stream: null, ungranted: 0 });
    stream?.close(true);
    this.#coordinators.delete(address);
    this.#coordinators.set(address, coordinator);
    if (this.leftMs() > this.#options.leaseMs / 2) this.#options.onCutOff?.(address);
  }

  #dial(coordinator: Coordinator): void {
    const { address } = coordinator;
    const { clock } = this.#runtime;
    let open: ClientStream<v1.IHeartbeatRequest> | null = null;
    coordinator.dialAtMs = Infinity;
    const events = {
      onMessage: (response: v1.IHeartbeatResponse) => this.#responded(coordinator, response),
      onClosed: () => {
        if (coordinator.stream === open) Object.assign(coordinator, { stream: null, ungranted: 0 });
      },
    };
    this.#network.openHeartbeat(address, this.#options.dialTimeoutMs, events).then(
      (stream) => {
        coordinator.dialAtMs = -Infinity;
        coordinator.isUnreachable = false;
        if (this.#coordinators.get(address) !== coordinator) return stream.close();
        coordinator.stream = open = stream;
        if (this.leftMs() <= this.#options.leaseMs / 2) this.#send([coordinator]);
      },
      () => {
        coordinator.isUnreachable = true;
        // A member's own address may be out of this server's reach for good.
        const isNeeded = this.#options.nodes.includes(address);
        coordinator.dialAtMs = isNeeded ? -Infinity : clock.monotonicMs() + MEMBERS_EVERY_MS;
      },
    );
  }

  #responded(coordinator: Coordinator, response: v1.IHeartbeatResponse): void {
    const { coordinators, granted, voters, majority, error, reinstatable } = response;
    const [{ address }, sequence] = [coordinator, response.sequence ?? 0];
    if (coordinators) this.#term.reported(address, sequence, coordinators);
    if (error?.code === ErrorCode.LEASE_LOST && !reinstatable) {
      if (majority || this.#term.refusedBy(address, sequence) === "by a majority")
        this.lose(HoldfastError.fromDetail(error));
    }
    if (!granted) return;
    if (majority) this.#term.grantedByMajority(sequence);
    else this.#term.granted(address, sequence, voters ?? []);
    coordinator.ungranted = 0;
    if (this.leftMs() > 0) this.#options.onGranted?.();
  }
}
