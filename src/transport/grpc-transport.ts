import type { UntypedServiceImplementation } from "@grpc/grpc-js";
import type { Log, Meter, Scheduler } from "../runtime/api.js";
import { afterThis } from "../runtime/wait.js";
import { resolveHost, type ResolveHost } from "../runtime/host-address.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { provenName } from "../wire/caller.js";
import { type ChannelSecurity, noSecurity } from "../wire/channels.js";
import type { v1 } from "../wire/index.js";
import { shorten } from "../wire/text.js";
import type { PeerEvents, PeerTarget, SnapshotSource, Transport } from "./api.js";
import { type AdmitPeer, type ProvePeer, rejectRival, type SelfIdentity } from "./handshake.js";
import { IncomingLink, type LinkCall } from "./incoming-link.js";
import { IncomingSnapshot, type SnapshotCall } from "./incoming-snapshot.js";
import { defaultTransportOptions, type TransportOptions } from "./options.js";
import { type LinkContext, type LinkEvents, PeerLink } from "./peer-link.js";
import { SnapshotSender } from "./snapshot-sender.js";

/** What a transport is made of. */
export interface GrpcTransportSetup {
  readonly self: SelfIdentity;
  readonly events: PeerEvents;
  /** Judges and remembers the disk that a peer says it has (`NodeStorage.admitPeer`). */
  readonly admit: AdmitPeer;
  readonly scheduler: Scheduler;
  readonly log: Log;
  readonly meter: Meter;
  readonly options?: Partial<TransportOptions>;
  /** Default: no TLS. */
  readonly credentials?: ChannelSecurity;
  readonly resolve?: ResolveHost;
}

/**
 * Links to all peers over gRPC. Each pair of members has two streams, one a direction, each dialled by the side that
 * sends on it. `handlers` are to be added to the node's server: `server.addService(services.Peer, transport.handlers)`.
 */
export class GrpcTransport implements Transport {
  readonly handlers: UntypedServiceImplementation;
  readonly #context: LinkContext;
  readonly #events: PeerEvents;
  readonly #linkEvents: LinkEvents = {
    onConnected: (peer) => this.#connected(peer),
    onDisconnected: (peer, reason) => {
      // The peer may be gone without a word, and a new process of it come before its old link is given up.
      const incoming = this.#incoming.get(peer);
      if (incoming !== undefined) incoming.doubted = true;
      this.#events.onDisconnected(peer, reason);
    },
    onRefused: (peer, rejection, here) => this.#events.onRefused?.(peer, rejection, here),
  };
  readonly #links = new Map<number, PeerLink>();
  readonly #incoming = new Map<number, IncomingLink>();
  readonly #calls = new Set<IncomingLink>();
  readonly #incomingSnapshots = new Map<number, IncomingSnapshot>();
  readonly #outgoingSnapshots = new Map<number, SnapshotSender>();
  #flushDue = false;
  #lastRejection = "";
  #closed = false;

  constructor(setup: GrpcTransportSetup) {
    this.#events = setup.events;
    this.#context = {
      self: setup.self,
      admit: setup.admit,
      scheduler: setup.scheduler,
      log: setup.log,
      meter: setup.meter,
      options: { ...defaultTransportOptions, ...setup.options },
      credentials: setup.credentials ?? noSecurity,
      resolve: setup.resolve ?? resolveHost,
    };
    this.handlers = {
      Link: (call: LinkCall) => this.#accept(call),
      InstallSnapshot: (call: SnapshotCall) => this.#acceptSnapshot(call),
    } as unknown as UntypedServiceImplementation;
  }

  /** Dials new members, hangs up on removed ones, and dials again those that have moved. Skips this node itself. */
  setPeers(peers: readonly PeerTarget[]): void {
    if (this.#closed) return;
    const wanted = new Map(peers.map((peer) => [peer.raftId, peer]));
    wanted.delete(this.#context.self.raftId);
    for (const [raftId, link] of this.#links) {
      const target = wanted.get(raftId);
      if (target !== undefined && isSame(target, link.target)) continue;
      this.#links.delete(raftId);
      const reason = target === undefined ? "no longer a peer" : "the peer's address has changed";
      link.close(reason);
      this.#outgoingSnapshots.get(raftId)?.abort(reason);
    }
    for (const [raftId, target] of wanted)
      if (!this.#links.has(raftId))
        this.#links.set(raftId, new PeerLink(target, this.#context, this.#linkEvents));
  }

  send(to: number, frame: v1.IPeerFrame): void {
    this.#links.get(to)?.send(frame);
    if (this.#flushDue) return;
    this.#flushDue = true;
    afterThis(() => {
      if (this.#flushDue) this.flush();
    });
  }

  flush(): void {
    this.#flushDue = false;
    for (const link of this.#links.values()) link.flush();
  }

  sendSnapshot(to: number, source: SnapshotSource): Promise<boolean> {
    const link = this.#links.get(to);
    if (link === undefined || this.#closed) {
      source.close();
      return Promise.resolve(false);
    }
    this.#outgoingSnapshots.get(to)?.abort("replaced by another snapshot");
    return new Promise((resolve) => {
      const sender = new SnapshotSender(
        link.target,
        source,
        this.#context,
        link.address,
        (installed, reason) => {
          if (this.#outgoingSnapshots.get(to) === sender) this.#outgoingSnapshots.delete(to);
          const fields = { peer: link.target.name, transfer: source.transferId, reason };
          if (installed) this.#context.log.info(fields, "snapshot was installed by the peer");
          else this.#context.log.warn(fields, "snapshot could not be sent");
          resolve(installed);
        },
      );
      this.#outgoingSnapshots.set(to, sender);
    });
  }

  async close(): Promise<void> {
    this.#closed = true;
    const stopping = new HoldfastError(ErrorCode.STOPPING, `member ${this.#context.self.raftId} is stopping`);
    for (const sender of [...this.#outgoingSnapshots.values()]) sender.abort("stopping");
    for (const link of this.#links.values()) link.close("stopping");
    this.#links.clear();
    for (const incoming of [...this.#calls]) incoming.end(stopping);
    const snapshots = [...this.#incomingSnapshots.values()];
    for (const snapshot of snapshots) snapshot.end(stopping);
    await Promise.all(snapshots.map((snapshot) => snapshot.settled()));
  }

  #accept(call: LinkCall): void {
    const { self, admit, scheduler, options, log } = this.#context;
    const link = new IncomingLink(
      call,
      self,
      admit,
      this.#prover(call),
      scheduler,
      options.handshakeTimeoutMs,
      {
        rival: (hello) => this.#rival(hello),
        onHello: (accepted, from) => {
          this.#incoming
            .get(from)
            ?.end(new HoldfastError(ErrorCode.CANCELLED, "replaced by a newer link of this peer"));
          this.#incoming.set(from, accepted);
          this.#links.get(from)?.hint();
        },
        onRefused: (rejection, hello) =>
          this.#noteRejection(rejection, hello?.fromName ?? "", call.getPeer()),
        onFrames: (from, frames) => this.#events.onFrames(from, frames),
        onEnded: (ended, from) => {
          this.#calls.delete(ended);
          this.#context.meter.gauge("peer_incoming_links", this.#calls.size);
          if (from !== null && this.#incoming.get(from) === ended) this.#incoming.delete(from);
          log.debug({ from, peerAddress: call.getPeer() }, "incoming peer link ended");
        },
      },
    );
    this.#calls.add(link);
    this.#context.meter.gauge("peer_incoming_links", this.#calls.size);
    if (this.#closed) link.end(new HoldfastError(ErrorCode.STOPPING, "stopping"));
  }

  /**
   * Two processes that run with copies of one data directory would take each other's links away, and vote twice. The one that
   * answers at the member's address has its place; where none does, the one that was here first.
   */
  #rival(hello: v1.IPeerHello): HoldfastError | null {
    const from = hello.from ?? 0;
    const link = this.#links.get(from);
    const earlier = this.#incoming.get(from);
    const linked = link?.process || (earlier?.doubted === false ? earlier.process : 0);
    if (!hello.process || linked === 0 || linked === hello.process) return null;
    return rejectRival(hello.fromName ?? "", link?.process ? link.address.address : "another address");
  }

  /** A link to the member's own address is up: one that came from elsewhere in its name has to go. */
  #connected(peer: number): void {
    const link = this.#links.get(peer);
    const incoming = this.#incoming.get(peer);
    if (incoming !== undefined) incoming.doubted = false;
    if (link?.process && incoming?.process && incoming.process !== link.process)
      incoming.end(rejectRival(link.target.name, link.address.address));
    this.#events.onConnected(peer);
  }

  /**
   * With TLS a peer's certificate carries its name, or the one that all members share, and a member's number belongs to the name that it has in the
   * configuration; a number that is not known here yet (this node joins) is held to the name alone.
   */
  #prover(call: unknown): ProvePeer {
    const proven = provenName(call);
    return (raftId, name) => {
      if (proven === null) return null;
      const member = this.#links.get(raftId)?.target.name ?? name;
      return name === member && proven === (this.#context.self.sharedName ?? name)
        ? null
        : `the certificate is ${JSON.stringify(proven)}'s, the peer says that it is member ${raftId} (${JSON.stringify(shorten(member, 64))})`;
    };
  }

  /** A rejected peer comes back ten times a second; a line is worth what is new. */
  #noteRejection(rejection: HoldfastError, name: string, peerAddress: string): void {
    this.#context.meter.count("peer_links_refused");
    if (rejection.message === this.#lastRejection) return;
    this.#lastRejection = rejection.message;
    // What a stranger says of itself may be long or not printable.
    const peer = JSON.stringify(shorten(name, 64));
    this.#context.log.warn(
      {
        peer,
        peerAddress,
        code: rejection.codeName,
        reason: shorten(rejection.message, 300),
        next: rejection.extras.next,
      },
      "rejected a peer link",
    );
  }

  #acceptSnapshot(call: SnapshotCall): void {
    const { self, admit } = this.#context;
    const stream = new IncomingSnapshot(call, self, admit, this.#prover(call), {
      onSnapshot: (from, first) => this.#events.onSnapshot(from, first),
      onBegin: async (from, begun) => {
        const earlier = this.#incomingSnapshots.get(from);
        this.#incomingSnapshots.set(from, begun);
        earlier?.end(new HoldfastError(ErrorCode.CANCELLED, "replaced by a newer stream"));
        await earlier?.settled();
      },
      onEnded: (from, ended) => {
        if (this.#incomingSnapshots.get(from) === ended) this.#incomingSnapshots.delete(from);
      },
    });
    if (this.#closed) stream.end(new HoldfastError(ErrorCode.STOPPING, "stopping"));
  }
}

function isSame(a: PeerTarget, b: PeerTarget): boolean {
  return a.address === b.address && a.otherAddress === b.otherAddress && a.name === b.name;
}
