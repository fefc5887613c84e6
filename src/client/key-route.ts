/** The listeners of `route` and `routeUpgrade`. They wait for the router: a program that routes nothing loads none of it. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import { checkFunction, invalid } from "./arguments.js";
import { type KeyCallOptions, type KeyLifetime, ownedLifetimeOf, TIMER_MS_MAX } from "./key-options.js";
import type { KeyRouter, Route } from "./key-router.js";
import { type GroupServer, parseAddress, type ServerParts } from "./key-server.js";
import type { KeyContext } from "./key-tenure.js";
import type { KeyWork } from "./key-work.js";

const GRACE_MS = 5_000;

/** What a handler gets of its request's key. */
export interface RoutedKey extends KeyContext {
  /** The address from which the request came to the group, whether or not a peer has forwarded it. */
  readonly clientAddress: string;
}

/** A request without a key runs at the server that it came to. */
export type KeyOfRequest<Name extends string | undefined> = Name extends string ? RoutedKey : undefined;

export type RequestHandler<Key> = (request: IncomingMessage, response: ServerResponse, key: Key) => unknown;
export type UpgradeHandler<Key> = (
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
  key: Key,
) => unknown;

export interface RouteSettings {
  /** After a recall or `leave()`, a handler's connection is closed so much later, so that no client can hold a key. Default 5,000. */
  readonly graceMs?: number;
  /** Gets what `keyOf` or the handler has thrown. By default that becomes a warning of the process. */
  readonly onError?: (error: unknown, request: IncomingMessage) => void;
}

/** Options of `route`. `deadlineMs` is how long a request waits for its key's owner. */
export interface RouteOptions extends KeyCallOptions, KeyLifetime, RouteSettings {}

export class KeyRoutes {
  #router: Promise<KeyRouter> | null = null;

  constructor(
    private readonly parts: ServerParts,
    private readonly group: GroupServer,
    private readonly work: KeyWork,
    /** A server that routes can be asked for its keys, and has to tell the cluster so. */
    private readonly onUse: () => void,
  ) {}

  requests(
    keyOf: Route["keyOf"],
    handler: RequestHandler<unknown>,
    options: RouteOptions,
  ): (request: IncomingMessage, response: ServerResponse) => void {
    const route = this.#routeOf(keyOf, handler, options);
    return lazyListener(this.#loadRouter().then((router) => router.requests(route, handler)));
  }

  upgrades(
    keyOf: Route["keyOf"],
    handler: UpgradeHandler<unknown>,
    options: RouteOptions,
  ): (request: IncomingMessage, socket: Duplex, head: Buffer) => void {
    const route = this.#routeOf(keyOf, handler, options);
    const listener = lazyListener<[IncomingMessage, Duplex, Buffer]>(
      this.#loadRouter().then((router) => router.upgrades(route, handler)),
    );
    // Node has taken its own listener off the socket, so a reset would end the process.
    return (request, socket, head) =>
      listener(
        request,
        socket.on("error", () => {}),
        head,
      );
  }

  /** Waits for the requests that this server has forwarded, and for those without a key. */
  async drained(): Promise<void> {
    await (await this.#router)?.drained();
  }

  #routeOf(keyOf: Route["keyOf"], handler: unknown, options: RouteOptions): Route {
    const { deadlineMs = this.parts.settings.deadlineMs, graceMs = GRACE_MS, onError = warn } = options;
    for (const [name, value] of Object.entries({ keyOf, handler, onError })) checkFunction(name, value);
    for (const [name, ms] of Object.entries({ deadlineMs, graceMs }))
      if (!(typeof ms === "number" && ms >= 0)) throw invalid(name, ms, "a number of milliseconds");
    const { address } = this.parts.server;
    if (parseAddress(address ?? "") === null)
      throw invalid(
        "address",
        address,
        "route() needs this option of connectKeys, as HOST:PORT at which the peers reach this server",
      );
    const limited = (ms: number) => Math.min(ms, TIMER_MS_MAX);
    return {
      keyOf,
      onError,
      deadlineMs: limited(deadlineMs),
      graceMs: limited(graceMs),
      ...ownedLifetimeOf(options),
    };
  }

  #loadRouter(): Promise<KeyRouter> {
    this.onUse();
    this.#router ??= import("./key-router.js").then(
      ({ KeyRouter }) => new KeyRouter(this.group, this.work, this.parts.runtime),
    );
    return this.#router;
  }
}

function warn(error: unknown): void {
  process.emitWarning(error instanceof Error ? (error.stack ?? error.message) : String(error), {
    code: "HOLDFAST_ROUTE",
  });
}

/** Calls that come before the listener is loaded wait for it, in their order. */
function lazyListener<Args extends unknown[]>(
  loading: Promise<(...args: Args) => void>,
): (...args: Args) => void {
  let listener = (...args: Args): void => void loading.then((loaded) => loaded(...args));
  void loading.then((loaded) => (listener = loaded));
  return (...args) => listener(...args);
}
