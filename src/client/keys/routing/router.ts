import {
  createServer,
  type IncomingMessage,
  type Server,
  type ServerResponse,
  STATUS_CODES,
} from "node:http";
import type { Socket } from "node:net";
import querystring from "node:querystring";
import type { Runtime } from "../../../runtime/api.js";
import { BoundedMap } from "../../../runtime/bounded-map.js";
import { within } from "../../../runtime/wait.js";
import { classOf, ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { Backoff } from "../../connection/retry.js";
import { hasCode } from "../key-commands.js";
import { TIMER_MS_MAX } from "../key-options.js";
import { KeyPeers, type Peer } from "../key-peers.js";
import { type GroupServer, parseAddress } from "../key-server.js";
import { type Run, StateChanged } from "../key-tenure.js";
import type { KeyWork, Lifetime } from "../key-work.js";
import { publish } from "./diagnostics.js";
import { Exchange, ROUTE_HEADER } from "./exchange.js";
import { OBJECT_HEADER } from "./link/client-facts.js";
import { LinkAcceptor } from "./link/link-acceptor.js";
import { LinkSecurity } from "./link/link-security.js";
import { PeerWay, type WayParts } from "./peer-way.js";
import { holdKey } from "./request-hold.js";
import type { CallHandling, Handling, HopOptions, KeyName, Route } from "./route-options.js";

/** Keys of other servers whose owner is remembered. */
const OWNERS_MAX = 100_000;
const PAUSE_FIRST_MS = 10;
/** The end of an owner is an event, so these tries only find one that can be reached again, or has given the key away. */
const PAUSE_MAX_MS = 1_000;

/** A request on its way to its handler. */
interface Visit {
  readonly exchange: Exchange;
  readonly route: Route;
  readonly handling: Handling;
  /** Its place among the requests that hold no key here. */
  index: number;
}

/**
 * Brings each request to its key's owner. Only the server that has the client forwards. A server that gets a forwarded request
 * runs it or sends it back, so there can be no loop.
 */
export class KeyRouter {
  readonly owners = new BoundedMap<string, PeerWay>(OWNERS_MAX);
  readonly #ways = new Map<Peer, PeerWay>();
  /** The requests that hold no key here. They are forwarded, wait for their owner, or have no key. */
  readonly #passing: Visit[] = [];
  readonly peers: KeyPeers;
  readonly #acceptor: LinkAcceptor;
  readonly #wayParts: WayParts;

  constructor(
    private readonly server: GroupServer,
    private readonly work: KeyWork,
    private readonly runtime: Runtime,
    { tls, insecure }: HopOptions,
    private readonly callHandling: CallHandling,
  ) {
    // Its label comes first: a record with a secret and without that label is one of release 0.6.0.
    const security = new LinkSecurity(server, tls, insecure === true);
    const peers = (this.peers = new KeyPeers(server, runtime));
    this.#acceptor = new LinkAcceptor(server, peers, security, runtime, this.#callServer());
    this.#wayParts = { server, peers, security, runtime };
    server.onClosed(() => this.#ways.forEach((way) => way.stop()));
  }

  /** A request at the owner reaches its handler in the same tick. An upgrade has a socket and a head, and no response. */
  take(
    route: Route,
    handling: Handling,
    request: IncomingMessage,
    response: ServerResponse | null,
    socket?: Socket,
    head?: Buffer,
  ): void {
    const visit = { exchange: new Exchange(request, response, socket, head), route, handling, index: -1 };
    const { claim } = visit.exchange;
    if (claim === null) return this.#name(visit);
    const known = this.peers.known(claim.secret);
    if (known) this.#checkClaim(visit, known);
    else void this.peers.bySecret(claim.secret).then((peer) => this.#checkClaim(visit, peer));
  }

  /** It listens nowhere. Only links lead to it, so no client can name a key past the program's `keyOf`. */
  #callServer(): Server {
    return createServer({ keepAliveTimeout: 0, requestTimeout: 0 }, (request, response) => {
      const served = this.callHandling(querystring.unescape(String(request.headers[OBJECT_HEADER])));
      if (served !== undefined) this.take(served.route, served.handling, request, response);
      else
        new Exchange(request, response).fail(404, "this server has no such objects", {
          [ROUTE_HEADER]: "unserved",
        });
    });
  }

  /** Resolves when the requests that only pass through this server are over, or have had their grace. */
  async drained(isLast: boolean): Promise<void> {
    const { scheduler } = this.runtime;
    const passing = this.#passing.filter(({ exchange }) => !exchange.isOver);
    await Promise.all(
      passing.map(({ exchange, route }) =>
        within(scheduler, route.graceMs, new Promise<void>((resolve) => exchange.whenOver(resolve))),
      ),
    );
    if (isLast) await this.#acceptor.drained();
  }

  /** An upgrade never ends by itself. */
  #track(visit: Visit): void {
    if (visit.index >= 0 || visit.exchange.head !== null || visit.exchange.isOver) return;
    visit.index = this.#passing.push(visit) - 1;
    visit.exchange.whenOver(() => {
      const last = this.#passing.pop() as Visit;
      if (last !== visit) this.#passing[(last.index = visit.index)] = last;
    });
  }

  /** A later server shows its secret in plain text only to those of release 0.6.0, so here that proves nothing. */
  #checkClaim(visit: Visit, peer: Peer | null): void {
    const { exchange } = visit;
    if (peer?.link !== "" || exchange.stream !== null)
      return exchange.sendBack("the request is not from a server of this group");
    exchange.believeClaim();
    this.#name(visit);
  }

  #name(visit: Visit): void {
    let named: KeyName;
    try {
      named = visit.handling.keyOf(visit.exchange.request);
    } catch (error) {
      return rejectUnnamed(visit, error);
    }
    if (!isThenable(named)) return this.#place(visit, named ?? undefined);
    this.#track(visit);
    Promise.resolve(named).then(
      (key) => this.#place(visit, key ?? undefined),
      (error: unknown) => rejectUnnamed(visit, error),
    );
  }

  #place(visit: Visit, key: string | undefined): void {
    const { exchange, route } = visit;
    if (key !== undefined && exchange.isBodyRead) {
      exchange.fail(500, "the request's body was read before it was routed");
      const text = "a request's body was read before route(), so it cannot be forwarded to its key's owner";
      const next = "put route() before whatever reads bodies, such as express.json()";
      return route.onError(new HoldfastError(ErrorCode.INVALID_ARGUMENT, text, { next }), exchange.request);
    }
    const run = key === undefined ? undefined : this.work.enterKnown(key, route.ttlMs);
    if (!run) this.#track(visit);
    if (run !== null) this.#run(visit, run);
    else void this.#find(visit, key as string);
  }

  /** Ends when the request runs here, has gone to a peer or is rejected, or when its client has left. */
  async #find(visit: Visit, key: string): Promise<void> {
    const { exchange, route } = visit;
    const { clock, random } = this.runtime;
    const atMs = clock.monotonicMs() + route.deadlineMs;
    let way = exchange.isForwarded ? undefined : this.owners.get(key);
    if (way && (await this.#forward(visit, key, way, atMs))) return;
    const pauses = new Backoff(random, PAUSE_FIRST_MS, PAUSE_MAX_MS);
    try {
      while (!exchange.isClientGone) {
        // A claim is a log entry, so a request that has been to an owner reads whether the key still has one.
        const owner =
          (way && (await this.#livingOwner(key, atMs))) ?? (await this.#locate(exchange, key, route, atMs));
        if (owner !== null && !(owner instanceof PeerWay)) {
          this.owners.delete(key);
          return this.#run(visit, owner);
        }
        if (owner?.peer.usesKeysService) return redirect(exchange, owner.peer);
        if ((owner ?? undefined) !== way) pauses.reset();
        way = owner ?? undefined;
        if (way) {
          this.owners.set(key, way);
          if (await this.#forward(visit, key, way, atMs)) return;
        }
        // The owner may have been declared down while it was tried.
        if (way?.peer.isUp !== false)
          await this.peers.changed(Math.min(pauses.next(), atMs - clock.monotonicMs()));
      }
    } catch (error) {
      this.#reject(visit, error);
      tellTrouble(visit, way);
    }
  }

  /** Returns false if no handler has got the request, so that it can go elsewhere. */
  async #forward(visit: Visit, key: string, way: PeerWay, atMs: number): Promise<boolean> {
    const { clock } = this.runtime;
    const startMs = clock.monotonicMs();
    const outcome = await way.forward(visit.exchange, atMs);
    publish("forward", () => ({
      server: this.server.name,
      key,
      request: visit.exchange.request,
      owner: way.peer.name,
      outcome,
      durationMs: clock.monotonicMs() - startMs,
    }));
    if (outcome === "served") return true;
    if (outcome === "failed") tellTrouble(visit, way);
    return outcome === "failed";
  }

  /** The peer that has the key and is up. Undefined: a claim has to tell. */
  async #livingOwner(key: string, atMs: number): Promise<PeerWay | undefined> {
    const { clock, scheduler } = this.runtime;
    const leftMs = Math.min(atMs - clock.monotonicMs(), TIMER_MS_MAX);
    if (leftMs <= 0) return undefined;
    const response = await within(
      scheduler,
      leftMs,
      this.server.query({ key }).catch(() => null),
    );
    const record = response === "late" ? undefined : response?.keys?.[0];
    if (!record?.owner || record.owner === this.server.name) return undefined;
    const peer = await this.peers.named(record.owner);
    return peer && peer.incarnation === record.ownerIncarnation ? this.wayTo(peer) : undefined;
  }

  /** One claim takes a new or orphaned key, or names its owner. Returns null if that has gone down since, or the client has left. */
  async #locate(
    exchange: Exchange,
    key: string,
    lifetime: Lifetime,
    atMs: number,
  ): Promise<Run | PeerWay | null> {
    // In an outage, requests wait here and end one by one with their clients. Thousands that wake at once could cost the lease again.
    for (let lease; (lease = this.server.expiredLease()); ) {
      const leftMs = atMs - this.runtime.clock.monotonicMs();
      if (leftMs <= 0) break;
      await lease.changed(Math.min(leftMs, PAUSE_MAX_MS));
      if (exchange.isClientGone) return null;
    }
    try {
      return await this.work.enter(key, lifetime, atMs, () => !exchange.isClientGone);
    } catch (error) {
      if (exchange.isForwarded || !hasCode(error, ErrorCode.NOT_OWNER)) throw error;
      const name = (error as HoldfastError).extras.owner?.node ?? "";
      const peer = name === this.server.name ? null : await this.peers.named(name);
      return peer && this.wayTo(peer);
    }
  }

  wayTo(peer: Peer): PeerWay {
    let way = this.#ways.get(peer);
    if (way !== undefined) return way;
    for (const known of this.#ways.keys()) if (!known.isUp) this.#ways.delete(known);
    this.#ways.set(peer, (way = new PeerWay(peer, this.#wayParts)));
    return way;
  }

  /** No handler has got the request. The texts of the cluster's errors are not for clients. */
  #reject({ exchange, route }: Visit, error: unknown): void {
    const { code } = HoldfastError.from(error);
    if (code === ErrorCode.INVALID_ARGUMENT) return exchange.fail(400, "the request's key is not valid");
    // The key moves, or the server or the cluster is in trouble which it reports by itself.
    const mayPass = classOf(code) !== "final";
    if (mayPass && exchange.isForwarded) return exchange.sendBack("the key is not this server's");
    exchange.fail(503, "the request's key has no owner that can be reached");
    if (!mayPass) route.onError(error, exchange.request);
  }

  #run(visit: Visit, run: Run | undefined): void {
    const { exchange, route, handling } = visit;
    if (exchange.isOver) return run?.exit();
    if (run !== undefined) run.clientAddress = exchange.clientAddress;
    exchange.confirm();
    if (run !== undefined)
      publish("request", () => ({
        server: this.server.name,
        key: run.key,
        request: exchange.request,
        response: exchange.head === null ? exchange.response : null,
        isForwarded: exchange.isForwarded,
      }));
    let pending: PromiseLike<unknown> | null = null;
    try {
      const result = handling.handle(exchange, run);
      if (isThenable(result)) pending = result;
    } catch (error) {
      rejectFailed(visit, run, error);
    }
    const ended = run && holdKey(run, exchange, this.runtime.scheduler, route.graceMs, pending !== null);
    if (pending !== null)
      Promise.resolve(pending).then(ended, (error: unknown) => {
        rejectFailed(visit, run, error);
        ended?.();
      });
  }
}

/** The handler has thrown. */
function rejectFailed({ exchange, route }: Visit, run: Run | undefined, error: unknown): void {
  const isAborted = run?.isAborted;
  const isMoving =
    isAborted ||
    error instanceof StateChanged ||
    (error instanceof HoldfastError && !LASTING.has(error.code));
  if (exchange.head !== null) exchange.cut();
  else exchange.fail(isMoving ? 503 : 500, "the handler has failed");
  if (!isAborted) route.onError(error, exchange.request);
}

/** A server of the service Keys cannot tell a forwarder that it has not begun a request, so the client goes there itself. */
function redirect(exchange: Exchange, { address }: Peer): void {
  const { url, originalUrl: path = url } = exchange.request as IncomingMessage & { originalUrl?: string };
  if (parseAddress(address) === null || !path?.startsWith("/"))
    return exchange.fail(503, "the request's key has no owner that can be reached");
  exchange.fail(307, "another server has the request's key", { location: `//${address}${path}` });
}

function tellTrouble({ exchange, route }: Visit, way: PeerWay | undefined): void {
  const trouble = way?.giveUp();
  if (trouble) route.onError(trouble, exchange.request);
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === "function";
}

/** `keyOf` has thrown. An error with a client's status, as those of Express and Fastify have it, is a rejection and no fault. */
function rejectUnnamed({ exchange, route, handling }: Visit, error: unknown): void {
  if (handling.onThrown) return handling.onThrown(error);
  const { statusCode, status = statusCode } = Object(error) as { status?: number; statusCode?: number };
  if (status !== undefined && Number.isInteger(status) && status >= 400 && status < 500)
    return exchange.fail(status, STATUS_CODES[status] ?? "the request is rejected");
  exchange.fail(400, "the request names no key");
  route.onError(error, exchange.request);
}

/** A handler's mistakes, which a repeat would meet again. */
const LASTING: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.INVALID_ARGUMENT,
  ErrorCode.LIMIT_EXCEEDED,
  ErrorCode.PRECONDITION_FAILED,
  ErrorCode.REQUEST_MISMATCH,
  ErrorCode.SEQUENCE_MISORDERED,
]);
