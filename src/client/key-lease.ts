import type { Runtime, Timer } from "../runtime/api.js";
import type { v1 } from "../wire/index.js";
import { LeaseTerm } from "../wire/lease-term.js";
import { limits } from "../wire/limits.js";
import type { ClientNetwork, ClientStream } from "./transport-api.js";

/** How the lease of a file server is kept. */
export interface KeyLeaseOptions {
  readonly server: string;
  readonly incarnation: number;
  readonly dialTimeoutMs: number;
}

interface Coordinator {
  readonly address: string;
  stream: ClientStream<v1.IHeartbeatRequest> | null;
  dialling: boolean;
}

/**
 * A file server's node lease: heartbeats to every coordinator. Without it the cluster declares the server down
 * and gives its keys to others.
 */
export class KeyLease {
  readonly #network: ClientNetwork;
  readonly #runtime: Runtime;
  readonly #options: KeyLeaseOptions;
  readonly #term: LeaseTerm;
  readonly #coordinators = new Map<string, Coordinator>();
  #timer: Timer | null = null;
  #closed = false;

  constructor(network: ClientNetwork, runtime: Runtime, options: KeyLeaseOptions) {
    this.#network = network;
    this.#runtime = runtime;
    this.#options = options;
    this.#term = new LeaseTerm(limits.leaseMsDefault, limits.leaseMarginMsDefault);
  }

  /** The coordinators that vote, by address; the first call begins the heartbeats. */
  setCoordinators(addresses: readonly string[]): void {
    if (this.#closed) return;
    for (const [address, coordinator] of this.#coordinators) {
      if (addresses.includes(address)) continue;
      this.#coordinators.delete(address);
      coordinator.stream?.close();
    }
    for (const address of addresses)
      if (!this.#coordinators.has(address))
        this.#coordinators.set(address, { address, stream: null, dialling: false });
    this.#term.setMembers(addresses);
    if (this.#timer === null) this.#beat();
  }

  /** Time for which this server may still count on being the owner of its keys; zero or less: not held. */
  leftMs(): number {
    return this.#term.leftMs(this.#runtime.clock.monotonicMs());
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    for (const coordinator of this.#coordinators.values()) coordinator.stream?.close();
    this.#coordinators.clear();
  }

  #beat(): void {
    const sequence = this.#term.sent(this.#runtime.clock.monotonicMs());
    const { server: node, incarnation } = this.#options;
    // A coordinator rejects a longer lease than its own.
    const leaseMs = limits.leaseMsDefault;
    for (const coordinator of this.#coordinators.values()) {
      if (coordinator.stream !== null) coordinator.stream.send({ node, incarnation, sequence, leaseMs });
      else if (!coordinator.dialling) this.#dial(coordinator);
    }
    this.#timer = this.#runtime.scheduler.after(limits.leaseHeartbeatMsDefault, () => this.#beat());
  }

  #dial(coordinator: Coordinator): void {
    coordinator.dialling = true;
    const events = {
      onMessage: (response: v1.IHeartbeatResponse) => this.#responded(coordinator.address, response),
      onClosed: () => (coordinator.stream = null),
    };
    this.#network.openHeartbeat(coordinator.address, this.#options.dialTimeoutMs, events).then(
      (stream) => {
        coordinator.dialling = false;
        if (this.#coordinators.get(coordinator.address) === coordinator) coordinator.stream = stream;
        else stream.close();
      },
      () => (coordinator.dialling = false),
    );
  }

  #responded(address: string, { sequence, coordinators, granted, voters }: v1.IHeartbeatResponse): void {
    if (coordinators) this.#term.reported(address, sequence ?? 0, coordinators);
    if (granted) this.#term.granted(address, sequence ?? 0, voters ?? []);
  }
}
