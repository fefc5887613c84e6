import { once } from "node:events";
import type { Runtime, Timer } from "../../../runtime/api.js";
import { isLoopback } from "../../../wire/address.js";
import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { unreachableLabel } from "../../../wire/unreachable-owners.js";
import { type KeyPeers, type Peer, PLAIN } from "../key-peers.js";
import { type GroupServer, parseAddress } from "../key-server.js";
import { type Exchange, ROUTE_HEADER } from "./exchange.js";
import { overTcp, relayOf } from "./forward.js";
import { factsOf } from "./link/client-facts.js";
import { dial } from "./link/dial.js";
import { Link } from "./link/link.js";
import type { LinkSecurity } from "./link/link-security.js";
import type { Outcome, Relay, Upstream } from "./relay/relay.js";

const DIAL_MS = 5_000;
const SWEEP_MS = 50;
/** A link whose ping has had no reply for a second. */
const SILENT_MS = 2_000;
/** A shorter trouble is no news: a server registers before it listens, and dies before it is declared down. */
const REPORT_AFTER_MS = 2_000;
const PROBE_MS = 1_000;
const NO_REPLY = "it does not reply";

export interface WayParts {
  readonly server: GroupServer;
  readonly peers: KeyPeers;
  readonly security: LinkSecurity;
  readonly runtime: Runtime;
}

/** A link, or the TCP connections to a server of release 0.6.0. */
interface Hop extends Upstream {
  readonly link: Link | null;
  relays: number;
}

/** How requests get to one incarnation of a peer, and why they do not. */
export class PeerWay {
  /** Each with the time by which a handler must have its request. */
  readonly #relays = new Map<Relay, number>();
  readonly #hops = new Set<Hop>();
  /** The one that takes new requests. */
  #hop: Hop | null = null;
  #dialing: Promise<void> | null = null;
  #dial: AbortController | null = null;
  #isSweeping = false;
  #probe: Timer | null = null;
  #trouble: { readonly sinceMs: number; cause: string; isReported: boolean; isTold: boolean } | null = null;

  constructor(
    readonly peer: Peer,
    private readonly parts: WayParts,
  ) {
    peer.onDown = () => this.stop();
    peer.isAwaited = () => [...this.#hops].some(({ relays }) => relays > 0);
    peer.onGone = () => {
      for (const relay of this.#relays.keys()) relay.fail();
      for (const { link } of this.#hops) link?.destroy();
    };
  }

  forward(exchange: Exchange, atMs: number): Promise<Outcome> {
    if (this.#isUsable(this.#hop)) return this.#relay(exchange, this.#hop, atMs);
    return this.#connected(atMs).then(() =>
      this.#isUsable(this.#hop) ? this.#relay(exchange, this.#hop, atMs) : "unserved",
    );
  }

  /** Lends the link to a call of `fetch`, until that says that it has ended. Null: there is no link. */
  call<T>(atMs: number, send: (link: Link, ended: () => void) => Promise<T>): Promise<T | null> {
    const lend = () => {
      const hop = this.#hop;
      if (!this.#isUsable(hop) || hop.link === null) return Promise.resolve(null);
      hop.relays++;
      return send(hop.link, () => --hop.relays === 0 && hop !== this.#hop && this.#retire(hop));
    };
    return this.#isUsable(this.#hop) ? lend() : this.#connected(atMs).then(lend);
  }

  /** A request has waited in vain. Reports the trouble, if there is one, and returns it the first time. */
  giveUp(): HoldfastError | null {
    if (this.#dialing !== null && this.#trouble === null) this.#troubled(NO_REPLY);
    const trouble = this.#trouble;
    if (trouble === null || trouble.isTold) return null;
    trouble.isTold = true;
    this.#report();
    const { name, address } = this.peer;
    return new HoldfastError(
      ErrorCode.SERVER_UNAVAILABLE,
      `server ${name} cannot be reached at ${address}: ${trouble.cause}`,
      {
        next: "check its option address, that it listens there, and the network between the servers",
      },
    );
  }

  /** No new request goes this way. Those in flight may end. */
  stop(): void {
    this.#dial?.abort();
    if (this.#hop !== null) this.#retire(this.#hop);
    this.#recovered();
  }

  get #isOpen(): boolean {
    return this.peer.isUp && this.parts.server.isOpen();
  }

  /** A request that is not sent into a silent link can still go to the key's next owner. */
  #isUsable(hop: Hop | null): hop is Hop {
    return hop !== null && (hop.link === null || hop.link.silentMs < SILENT_MS);
  }

  #relay(exchange: Exchange, hop: Hop, atMs: number): Promise<Outcome> {
    if (exchange.isOver) return Promise.resolve("served");
    if (hop.link === null && exchange.stream !== null) {
      this.#troubled("its release forwards no HTTP/2");
      return Promise.resolve("unserved");
    }
    return new Promise((resolve) => {
      const relay = relayOf(exchange, hop, (outcome) => {
        this.#relays.delete(relay);
        if (--hop.relays === 0 && hop !== this.#hop) this.#retire(hop);
        if (hop.link === null && outcome === "served") this.#recovered();
        else if (hop.link === null && relay.error !== "") this.#troubled(relay.error);
        resolve(outcome);
      });
      hop.relays++;
      this.#relays.set(relay, atMs);
      if (!this.#isSweeping) this.parts.runtime.scheduler.after(SWEEP_MS, this.#endOverdue);
      this.#isSweeping = true;
      relay.start();
    });
  }

  readonly #endOverdue = (): void => {
    const { clock, scheduler } = this.parts.runtime;
    const nowMs = clock.monotonicMs();
    let isAnyWaiting = false;
    for (const [relay, atMs] of this.#relays) {
      if (!relay.isWaiting || !relay.isConfirmable) continue;
      if (nowMs < atMs) isAnyWaiting = true;
      else relay.fail();
    }
    this.#isSweeping = isAnyWaiting;
    if (isAnyWaiting) scheduler.after(SWEEP_MS, this.#endOverdue);
  };

  /** Resolves when a dial has ended, or at the deadline. */
  #connected(atMs: number): Promise<void> {
    if (!this.#isOpen || this.#hop !== null) return Promise.resolve();
    const dialing = (this.#dialing ??= this.#connect().finally(() => (this.#dialing = null)));
    const { clock, scheduler } = this.parts.runtime;
    return new Promise((resolve) => {
      const timer = scheduler.after(Math.max(0, Math.min(atMs - clock.monotonicMs(), 2 * DIAL_MS)), resolve);
      void dialing.then(() => resolve(timer.cancel()));
    });
  }

  async #connect(): Promise<void> {
    const { peers, runtime } = this.parts;
    const dialing = (this.#dial = new AbortController());
    const timer = runtime.scheduler.after(DIAL_MS, () => dialing.abort());
    try {
      // A server sets its labels after it has registered, and again when its certificate is renewed.
      if (this.#trouble !== null || this.peer.digest === "") await peers.read();
      const hop = await this.#open(dialing.signal);
      this.#hops.add((this.#hop = hop));
      if (hop.link !== null) this.#recovered();
      if (!this.#isOpen || hop.link?.isClosed) this.#retire(hop);
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      this.#troubled(dialing.signal.aborted ? NO_REPLY : (code ?? message));
      dialing.abort();
    }
    timer.cancel();
    this.#dial = null;
  }

  async #open(signal: AbortSignal): Promise<Hop> {
    const { peer } = this;
    const { peers, security, runtime } = this.parts;
    const address = parseAddress(peer.address);
    if (address === null || peer.digest === "") throw new Error("it routes no requests");
    if (peer.link === "") {
      const moreHeaders = ({ clientAddress }: Exchange) =>
        `${ROUTE_HEADER}: ${peers.secret} ${clientAddress}\r\n`;
      return { ...overTcp("0.6.0", address), moreHeaders, link: null, relays: 0 };
    }
    if ((peer.link === PLAIN) === security.hasTls) throw new Error("only one of the two servers has tls");
    if (!security.hasTls && !security.allowsPlainText && !isLoopback(peer.address))
      throw new Error("plain text beyond loopback needs insecure: true");
    const carrier = security.wrap(await dial(address, peer.name, security.certificate(), signal), false);
    if (security.hasTls) await once(carrier, "secureConnect", { signal });
    const problem = security.problemOf(carrier, peer, runtime.clock.wallMs());
    if (problem !== null) throw new Error(problem);
    return new Promise((resolve, reject) => {
      const link: Link = new Link(carrier, runtime.scheduler, {
        onHello: () => {
          link.trust(peer.leaseMs);
          resolve(hop);
        },
        onRetire: () => this.#retire(hop),
        onTick: () =>
          hop === this.#hop && (link.silentMs < SILENT_MS ? this.#recovered() : this.#troubled(NO_REPLY)),
        onClosed: () => {
          reject(new Error("it does not take this server for one of its group"));
          this.#retire(hop);
        },
      });
      const open: Hop["open"] = (client, isHttp2) => link.open(JSON.stringify(factsOf(client, isHttp2)));
      const hop: Hop = { kind: "link", open, link, relays: 0 };
      link.hello(peers.secret);
    });
  }

  #retire(hop: Hop): void {
    if (this.#hop === hop) this.#hop = null;
    if (hop.relays === 0 && this.#hops.delete(hop)) void hop.link?.flushed().then(() => hop.link?.destroy());
  }

  #troubled(cause: string): void {
    if (!this.#isOpen) return;
    const { clock, scheduler } = this.parts.runtime;
    const nowMs = clock.monotonicMs();
    const trouble = (this.#trouble ??= { sinceMs: nowMs, cause, isReported: false, isTold: false });
    const isNews = !trouble.isReported || trouble.cause !== cause;
    trouble.cause = cause;
    if (isNews && (trouble.isReported || nowMs - trouble.sinceMs >= REPORT_AFTER_MS)) this.#report();
    // The report must come, and end, although no further request does.
    this.#probe ??= scheduler.after(PROBE_MS, () => {
      this.#probe = null;
      void this.#connected(Infinity);
    });
  }

  #report(): void {
    const { name, incarnation } = this.peer;
    if (this.#trouble !== null) this.#trouble.isReported = true;
    if (this.parts.server.isOpen())
      this.parts.server.setLabel(...unreachableLabel(name, incarnation, this.#trouble?.cause ?? null));
  }

  #recovered(): void {
    if (this.#trouble === null) return;
    const { isReported } = this.#trouble;
    this.#probe?.cancel();
    this.#probe = this.#trouble = null;
    if (isReported) this.#report();
  }
}
