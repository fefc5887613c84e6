import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import type { Runtime, Timer } from "../runtime/api.js";
import { BoundedMap } from "../runtime/bounded-map.js";
import { within } from "../runtime/wait.js";
import { classOf, ErrorCode, HoldfastError } from "../wire/errors.js";
import { hasCode } from "./key-commands.js";
import { Exchange } from "./key-exchange.js";
import { KeyForwarder } from "./key-forward.js";
import { KeyPeers, type Peer } from "./key-peers.js";
import type { RequestHandler, RouteSettings, UpgradeHandler } from "./key-route.js";
import type { GroupServer } from "./key-server.js";
import { Run } from "./key-tenure.js";
import type { KeyWork, Lifetime } from "./key-work.js";
import { Backoff } from "./retry.js";

/** Keys of other servers whose owner is remembered. */
const OWNERS_MAX = 100_000;
const PAUSE_FIRST_MS = 10;
const PAUSE_MAX_MS = 250;

/** One call of `route`. */
export interface Route extends Required<RouteSettings>, Lifetime {
  readonly deadlineMs: number;
  readonly keyOf: (request: IncomingMessage) => string | undefined;
}

type Handle = (exchange: Exchange, run: Run | undefined) => unknown;

/**
 * Brings each request to its key's owner. Only the server that has the client forwards. A server that gets a forwarded request
 * runs it or sends it back, so there can be no loop.
 */
export class KeyRouter {
  readonly #owners = new BoundedMap<string, Peer>(OWNERS_MAX);
  /** The requests that hold no key here, each with its grace. They are forwarded, wait for their owner, or have no key. */
  readonly #passing = new Map<Promise<void>, number>();
  readonly #peers: KeyPeers;
  readonly #forwarder: KeyForwarder;

  constructor(
    private readonly server: GroupServer,
    private readonly work: KeyWork,
    private readonly runtime: Runtime,
  ) {
    this.#peers = new KeyPeers(server, runtime);
    this.#forwarder = new KeyForwarder(runtime.scheduler, this.#peers.secret);
  }

  requests(route: Route, handler: RequestHandler<Run | undefined>) {
    const handle: Handle = ({ request, response }, run) => handler(request, response, run);
    return (request: IncomingMessage, response: ServerResponse) =>
      this.#take(new Exchange(request, response, null), route, handle);
  }

  upgrades(route: Route, handler: UpgradeHandler<Run | undefined>) {
    const handle: Handle = ({ request, head }, run) => handler(request, request.socket, head as Buffer, run);
    return (request: IncomingMessage, _socket: Duplex, head: Buffer) =>
      this.#take(new Exchange(request, null, head), route, handle);
  }

  /** Resolves when the requests that only pass through this server are over, or have had their grace. */
  async drained(): Promise<void> {
    const { scheduler } = this.runtime;
    await Promise.all([...this.#passing].map(([over, graceMs]) => within(scheduler, graceMs, over)));
  }

  /** An upgrade never ends by itself. */
  #track(exchange: Exchange, { graceMs }: Route): void {
    if (exchange.head !== null || exchange.isOver) return;
    const over: Promise<void> = new Promise((resolve) =>
      exchange.whenOver(() => resolve(void this.#passing.delete(over))),
    );
    this.#passing.set(over, graceMs);
  }

  /** A request at the owner reaches its handler in the same tick. */
  #take(exchange: Exchange, route: Route, handle: Handle): void {
    const { forwarder, request } = exchange;
    if (forwarder !== null && !this.#peers.knows(forwarder.secret))
      return void this.#peers.verify(forwarder.secret).then((isPeer) => {
        if (isPeer) this.#take(exchange, route, handle);
        else exchange.sendBack("the request is not from a server of this group");
      });
    let key: string | undefined;
    try {
      key = route.keyOf(request) ?? undefined;
    } catch (error) {
      exchange.fail(400, "the request names no key");
      return route.onError(error, request);
    }
    const run = key === undefined ? undefined : this.work.enterKnown(key);
    if (!run) this.#track(exchange, route);
    if (run !== null) return this.#run(exchange, route, handle, run);
    this.#find(exchange, route, key as string).then(
      (found) => found && this.#run(exchange, route, handle, found),
      (error: unknown) => this.#reject(exchange, route, error),
    );
  }

  /** Returns the run if the key is this server's, and null if the request has gone to a peer, or its client has left. */
  async #find(exchange: Exchange, route: Route, key: string): Promise<Run | null> {
    const { clock, random } = this.runtime;
    const atMs = clock.monotonicMs() + route.deadlineMs;
    const lifetime = { ttlMs: route.ttlMs, timeoutMs: route.timeoutMs };
    if (exchange.forwarder !== null) return this.work.enter(key, lifetime, atMs);
    const guess = this.#owners.get(key);
    if (guess && (await this.#forwarder.forward(exchange, guess, route.deadlineMs))) return null;
    this.#owners.delete(key);
    const pauses = new Backoff(random, PAUSE_FIRST_MS, PAUSE_MAX_MS);
    while (!exchange.isClientGone) {
      const owner = await this.#locate(key, lifetime, atMs);
      if (owner instanceof Run) return owner;
      if (owner !== null) {
        this.#owners.set(key, owner);
        if (await this.#forwarder.forward(exchange, owner, atMs - clock.monotonicMs())) return null;
        this.#owners.delete(key);
      }
      // The owner may have been declared down while it was tried.
      if (owner?.isUp !== false)
        await this.#peers.changed(Math.min(pauses.next(), atMs - clock.monotonicMs()));
    }
    return null;
  }

  /** One claim takes a new or orphaned key, or names its owner. Null: that has gone down since. */
  async #locate(key: string, lifetime: Lifetime, atMs: number): Promise<Run | Peer | null> {
    try {
      return await this.work.enter(key, lifetime, atMs);
    } catch (error) {
      if (!hasCode(error, ErrorCode.NOT_OWNER)) throw error;
      const name = (error as HoldfastError).extras.owner?.node ?? "";
      return name === this.server.name ? null : this.#peers.named(name);
    }
  }

  /** No handler has got the request. The texts of the cluster's errors are not for clients. */
  #reject(exchange: Exchange, route: Route, error: unknown): void {
    const { code } = HoldfastError.from(error);
    if (code === ErrorCode.INVALID_ARGUMENT) return exchange.fail(400, "the request's key is not valid");
    // The key moves, or the server or the cluster is in trouble which it reports by itself.
    const mayPass = classOf(code) !== "final";
    if (mayPass && exchange.forwarder !== null) return exchange.sendBack("the key is not this server's");
    exchange.fail(503, "the request's key has no owner that can be reached");
    if (!mayPass) route.onError(error, exchange.request);
  }

  /** The key is held until the handler has ended and its response is over, since many handlers return before they respond. */
  #run(exchange: Exchange, route: Route, handle: Handle, run: Run | undefined): void {
    if (exchange.isClientGone) return run?.exit();
    let grace: Timer | undefined;
    if (run !== undefined) {
      run.clientAddress = exchange.clientAddress;
      run.onAbort = (isLost) => {
        if (isLost) exchange.cut();
        else grace ??= this.runtime.scheduler.after(route.graceMs, () => exchange.cut());
      };
      if (run.isAborted) run.onAbort(false);
    }
    const exit = () => {
      grace?.cancel();
      run?.exit();
    };
    const ended = () => (exchange.isOver ? exit() : void exchange.whenOver(exit));
    const failed = (error: unknown) => {
      const isMoving = run?.isAborted || (error instanceof HoldfastError && !LASTING.has(error.code));
      if (exchange.head !== null) exchange.cut();
      else exchange.fail(isMoving ? 503 : 500, "the handler has failed");
      ended();
      if (!run?.isAborted) route.onError(error, exchange.request);
    };
    if (exchange.forwarder !== null && exchange.hasBody) exchange.response.writeProcessing();
    let result: unknown;
    try {
      result = handle(exchange, run);
    } catch (error) {
      return failed(error);
    }
    if (typeof (result as PromiseLike<unknown> | undefined)?.then !== "function") ended();
    else void Promise.resolve(result).then(ended, failed);
  }
}

/** A handler's mistakes, which a repeat would meet again. */
const LASTING: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.INVALID_ARGUMENT,
  ErrorCode.LIMIT_EXCEEDED,
  ErrorCode.PRECONDITION_FAILED,
  ErrorCode.REQUEST_MISMATCH,
  ErrorCode.SEQUENCE_MISORDERED,
]);
