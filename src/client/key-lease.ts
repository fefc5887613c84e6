import type { Runtime, Timer } from "../runtime/api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { LeaseTerm, MEMBERS_EVERY_MS } from "../wire/lease-term.js";
import { limits } from "../wire/limits.js";
import type { ClientNetwork, ClientStream } from "./transport-api.js";

/** Nodes that get each heartbeat to forward: the lease goes on while one of them is paused. */
const FORWARDERS = 2;
/** Heartbeats in a row without a grant, after which another node is tried. The default lease leaves time for that. */
const UNGRANTED_MAX = 2;
const HEARTBEAT_MS_MAX = 1_000;

/** How the lease of a file server is kept. */
export interface KeyLeaseOptions {
  readonly server: string;
  readonly incarnation: number;
  readonly leaseMs: number;
  /** Of the secret that the server's watchdog has. */
  readonly endDigest?: Uint8Array | null;
  /** The addresses that the program has named. They may be a load balancer's. */
  readonly nodes: readonly string[];
  readonly dialTimeoutMs: number;
  /** The node that has the server's commands. It gets heartbeats first, since they show whether it has a quorum. */
  preferred(): string;
  /** This node gets no grant, and another one does. */
  onCutOff(address: string): void;
  onExpired(): void;
  onLost(error: HoldfastError): void;
}

interface Coordinator {
  readonly address: string;
  stream: ClientStream<v1.IHeartbeatRequest> | null;
  /** When it may be dialled; Infinity while that is in progress. */
  dialAtMs: number;
  ungranted: number;
}

/**
 * A file server's node lease. Without it the cluster declares the server down and gives its keys to others. From cluster
 * version 13 on, any node gets the verdict of the majority. Before that, each voter needs a heartbeat of its own.
 */
export class KeyLease {
  readonly #network: ClientNetwork;
  readonly #runtime: Runtime;
  readonly #options: KeyLeaseOptions;
  readonly #term: LeaseTerm;
  readonly #coordinators = new Map<string, Coordinator>();
  readonly #waiters = new Set<() => void>();
  #forwards = false;
  #timer: Timer | null = null;
  #expiry: Timer | null = null;
  /** Why there will be no lease any more. */
  #ended: HoldfastError | null = null;

  constructor(network: ClientNetwork, runtime: Runtime, options: KeyLeaseOptions) {
    this.#network = network;
    this.#runtime = runtime;
    this.#options = options;
    // The margin is for clocks that run at different rates, so it grows with the lease.
    const marginMs = (options.leaseMs * limits.leaseMarginMsDefault) / limits.leaseMsDefault;
    this.#term = new LeaseTerm(options.leaseMs, marginMs);
  }

  /** The coordinators that vote, by address, and whether nodes forward heartbeats. The first call begins the heartbeats. */
  setCoordinators(voters: readonly string[], forwards: boolean): void {
    if (this.#ended !== null) return;
    this.#forwards = forwards;
    const addresses = forwards ? [...this.#options.nodes, ...voters] : voters;
    for (const [address, coordinator] of this.#coordinators) {
      if (addresses.includes(address)) continue;
      this.#coordinators.delete(address);
      coordinator.stream?.close();
    }
    for (const address of addresses)
      if (!this.#coordinators.has(address))
        this.#coordinators.set(address, { address, stream: null, dialAtMs: -Infinity, ungranted: 0 });
    this.#term.setMembers(voters);
    if (this.#timer === null) this.#beat();
  }

  /** Time for which this server may still count on being the owner of its keys; zero or less: not held. */
  leftMs(): number {
    const leftMs = this.#term.leftMs(this.#runtime.clock.monotonicMs());
    return this.#ended === null ? leftMs : Math.min(leftMs, 0);
  }

  /** Resolves once the lease is held. Rejects if it has ended for good, or at the deadline. */
  async held(deadlineAtMs: number): Promise<void> {
    while (this.leftMs() <= 0) {
      const waitMs = deadlineAtMs - this.#runtime.clock.monotonicMs();
      if (this.#ended !== null) throw this.#ended;
      if (waitMs <= 0)
        throw new HoldfastError(ErrorCode.NO_QUORUM, "no majority of coordinators grants the lease");
      await new Promise<void>((resolve) => {
        const wake = () => {
          timer.cancel();
          this.#waiters.delete(wake);
          resolve();
        };
        const timer = this.#runtime.scheduler.after(waitMs, wake);
        this.#waiters.add(wake);
      });
    }
  }

  /** The cluster has ended this incarnation. */
  lose(error: HoldfastError): void {
    if (this.#ended !== null) return;
    this.close(error);
    this.#options.onLost(error);
  }

  close(why = new HoldfastError(ErrorCode.CANCELLED, "the connection was closed")): void {
    this.#ended ??= why;
    this.#timer?.cancel();
    this.#expiry?.cancel();
    for (const coordinator of this.#coordinators.values()) coordinator.stream?.close();
    this.#coordinators.clear();
    for (const wake of this.#waiters) wake();
  }

  #beat(): void {
    const nowMs = this.#runtime.clock.monotonicMs();
    for (const coordinator of [...this.#coordinators.values()]) {
      if (this.#forwards && coordinator.ungranted >= UNGRANTED_MAX) this.#giveUp(coordinator);
      if (coordinator.stream === null && coordinator.dialAtMs <= nowMs) this.#dial(coordinator);
    }
    const preferred = this.#options.preferred();
    const open = [...this.#coordinators.values()]
      .filter(({ stream }) => stream !== null)
      .sort((a, b) => Number(b.address === preferred) - Number(a.address === preferred));
    this.#send(this.#forwards ? open.slice(0, FORWARDERS) : open);
    const everyMs = Math.min(this.#options.leaseMs / 5, HEARTBEAT_MS_MAX);
    const nextMs = this.leftMs() > 0 ? everyMs : limits.leaseHeartbeatMsDefault;
    this.#timer = this.#runtime.scheduler.after(nextMs, () => this.#beat());
  }

  #send(coordinators: readonly Coordinator[]): void {
    const sequence = this.#term.sent(this.#runtime.clock.monotonicMs());
    const { server: node, incarnation, leaseMs, endDigest = null } = this.#options;
    for (const coordinator of coordinators) {
      coordinator.ungranted++;
      coordinator.stream?.send({ node, incarnation, sequence, leaseMs, endDigest, forward: this.#forwards });
    }
  }

  /** Behind a load balancer, a new connection leads to another node. */
  #giveUp(coordinator: Coordinator): void {
    const { address, stream } = coordinator;
    Object.assign(coordinator, { stream: null, ungranted: 0 });
    stream?.close(true);
    this.#coordinators.delete(address);
    this.#coordinators.set(address, coordinator);
    if (this.leftMs() > this.#options.leaseMs / 2) this.#options.onCutOff(address);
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
        if (this.#coordinators.get(address) !== coordinator) return stream.close();
        coordinator.stream = open = stream;
        if (this.leftMs() <= this.#options.leaseMs / 2) this.#send([coordinator]);
      },
      () => {
        // A member's own address may be out of this server's reach for good.
        const isNeeded = !this.#forwards || this.#options.nodes.includes(address);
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
    if (this.leftMs() <= 0) return;
    if (this.#expiry === null) this.#awaitExpiry();
    for (const wake of this.#waiters) wake();
  }

  #awaitExpiry(): void {
    const leftMs = this.leftMs();
    this.#expiry = leftMs > 0 ? this.#runtime.scheduler.after(leftMs, () => this.#awaitExpiry()) : null;
    if (leftMs <= 0) this.#options.onExpired();
  }
}
