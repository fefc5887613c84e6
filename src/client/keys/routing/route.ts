/** The listeners of `route` and its kin. They wait for the router: a program that routes nothing loads none of it. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { inspect } from "node:util";
import { isLoopback, isUnspecified } from "../../../wire/address.js";
import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { checkFunction, invalid } from "../../connection/arguments.js";
import { ownedLifetimeOf, TIMER_MS_MAX } from "../key-options.js";
import { type GroupServer, parseAddress, type ServerParts } from "../key-server.js";
import type { KeyWork } from "../key-work.js";
import { type KeyMiddleware, type KeyPlugin, middlewareOf, pluginOf } from "./frameworks.js";
import type {
  AppHandler,
  CallHandling,
  Handling,
  HopOptions,
  KeyName,
  RequestHandler,
  Route,
  RouteOptions,
  UpgradeHandler,
} from "./route-options.js";
import type { FetchInit } from "../objects/object-api.js";
import type { ObjectCalls } from "./object-calls.js";
import type { KeyRouter } from "./router.js";

export type { KeyDiagnostics } from "./diagnostics.js";
export type { KeyMiddleware, KeyPlugin, PluginRequest } from "./frameworks.js";
export type {
  AppHandler,
  Http2RequestHandler,
  KeyName,
  KeyOfRequest,
  RequestHandler,
  RoutedKey,
  RouteOptions,
  RouteSettings,
  UpgradeHandler,
} from "./route-options.js";

const GRACE_MS = 5_000;

export class KeyRoutes {
  #loading: Promise<KeyRouter> | null = null;
  #router: KeyRouter | null = null;
  #calls: Promise<ObjectCalls> | null = null;
  #callHandling: CallHandling = () => undefined;

  constructor(
    private readonly parts: ServerParts,
    private readonly group: GroupServer,
    private readonly work: KeyWork,
    /** A server that routes can be asked for its keys, and has to tell the cluster so. */
    private readonly onUse: () => void,
  ) {}

  requests(
    keyOf: Handling["keyOf"],
    handler: RequestHandler<unknown>,
    options: RouteOptions,
  ): (request: IncomingMessage, response: ServerResponse) => void {
    const handle: Handling["handle"] = ({ request, response }, key) => handler(request, response, key);
    return this.requestListener(this.#checked({ keyOf, handler }, options), { keyOf, handle });
  }

  requestListener(
    route: Route,
    handling: Handling,
  ): (request: IncomingMessage, response: ServerResponse) => void {
    const take = this.#entrance(route);
    return (request, response) => take(request, response, handling);
  }

  upgrades(
    keyOf: Handling["keyOf"],
    handler: UpgradeHandler<unknown>,
    options: RouteOptions,
  ): (request: IncomingMessage, socket: Duplex, head: Buffer) => void {
    const handle: Handling["handle"] = ({ request, socket, head }, key) =>
      handler(request, socket, head as Buffer, key);
    return this.upgradeListener(this.#checked({ keyOf, handler }, options), { keyOf, handle });
  }

  upgradeListener(
    route: Route,
    handling: Handling,
  ): (request: IncomingMessage, socket: Duplex, head: Buffer) => void {
    const take = this.#entrance(route);
    // Node has taken its own listener off the socket, so a reset would end the process.
    return (request, socket, head) =>
      take(request, null, handling, socket.on("error", () => {}) as Socket, head);
  }

  middleware<Request extends IncomingMessage>(
    keyOf: (request: Request) => KeyName,
    options: RouteOptions,
  ): KeyMiddleware<Request> {
    return middlewareOf(this.#entrance(this.#checked({ keyOf }, options)), keyOf);
  }

  plugin<Request>(keyOf: (request: Request) => KeyName, options: RouteOptions): KeyPlugin {
    return pluginOf(this.#entrance(this.#checked({ keyOf }, options)), keyOf);
  }

  forwardTo(address: string): AppHandler {
    const parsed = typeof address === "string" ? parseAddress(address) : null;
    if (parsed === null) throw invalid("address", address, "HOST:PORT of the server that takes the requests");
    checkPlainText(address, this.parts.server);
    const loading = import("./forward.js").then(({ appHandler }) => appHandler(parsed));
    return async (request, way, head) => (await loading)(request, way, head);
  }

  serveCalls(handling: CallHandling): void {
    this.#callHandling = handling;
  }

  /** `join` is called once the server's record has all that its peers need to take its links. */
  async fetch(
    key: string,
    path: string,
    init: FetchInit,
    join: (atMs: number) => Promise<void>,
  ): Promise<Response> {
    const atMs = this.parts.deadline(init);
    this.#calls ??= Promise.all([this.#load(), import("./object-calls.js").catch(withoutUndici)])
      .then(async ([router, { ObjectCalls }]) => {
        await join(atMs);
        return new ObjectCalls(this.parts, router, (name) => this.#callHandling(name) !== undefined);
      })
      .catch((error: unknown) => {
        this.#calls = null;
        throw error;
      });
    return (await this.#calls).fetch(key, path, init, atMs);
  }

  /** Waits for the requests that this server has forwarded, and for those without a key. */
  async drained(isLast: boolean): Promise<void> {
    await (await this.#loading)?.drained(isLast);
  }

  #load(): Promise<KeyRouter> {
    const { runtime, server } = this.parts;
    return (this.#loading ??= import("./router.js").then(
      ({ KeyRouter }) =>
        (this.#router = new KeyRouter(this.group, this.work, runtime, server, (key) =>
          this.#callHandling(key),
        )),
    ));
  }

  #entrance(route: Route) {
    checkAddress(this.parts.server);
    this.onUse();
    const loading = this.#load();
    return (
      request: IncomingMessage,
      response: ServerResponse | null,
      handling: Handling,
      socket?: Socket,
      head?: Buffer,
    ): void => {
      if (this.#router !== null) this.#router.take(route, handling, request, response, socket, head);
      else void loading.then((router) => router.take(route, handling, request, response, socket, head));
    };
  }

  #checked(functions: Readonly<Record<string, unknown>>, options: RouteOptions): Route {
    for (const [name, value] of Object.entries(functions)) checkFunction(name, value);
    return this.routeOf(options);
  }

  routeOf(options: RouteOptions): Route {
    const { deadlineMs = this.parts.settings.deadlineMs, graceMs = GRACE_MS, onError = warn } = options;
    checkFunction("onError", onError);
    for (const [name, ms] of Object.entries({ deadlineMs, graceMs }))
      if (!(typeof ms === "number" && ms >= 0)) throw invalid(name, ms, "a number of milliseconds");
    const limited = (ms: number) => Math.min(ms, TIMER_MS_MAX);
    return {
      onError: (error, request) => {
        try {
          Promise.resolve(onError(error, request as IncomingMessage) as unknown).catch(warn);
        } catch (thrown) {
          warn(thrown);
        }
      },
      deadlineMs: limited(deadlineMs),
      graceMs: limited(graceMs),
      ...ownedLifetimeOf(options),
    };
  }
}

function checkAddress(options: HopOptions): void {
  const { address = "", tls } = options;
  const host = parseAddress(address)?.host;
  if (host === undefined)
    throw invalid(
      "address",
      options.address,
      "route() needs this option of connectKeys, as HOST:PORT at which the peers reach this server",
    );
  if (isUnspecified(host))
    throw invalid("address", address, "no peer can connect to that, so name this host as the peers reach it");
  if ((tls?.cert ?? tls?.certFile) === undefined) checkPlainText(address, options);
}

function checkPlainText(address: string, { insecure }: HopOptions): void {
  if (insecure !== true && !isLoopback(address))
    throw invalid(
      "address",
      address,
      "requests would travel there in plain text. Between servers, give connectKeys the group's certificate as tls. If the network is trusted, give it insecure: true",
    );
}

function warn(error: unknown): void {
  process.emitWarning(error instanceof Error ? (error.stack ?? error.message) : inspect(error), {
    code: "HOLDFAST_ROUTE",
  });
}

/** `npm install --omit=optional` leaves it out, since it is a tenth of such an installation and only `fetch` uses it. */
function withoutUndici(cause: NodeJS.ErrnoException): never {
  if (cause.code !== "ERR_MODULE_NOT_FOUND") throw cause;
  const message = "fetch needs the package undici, which is not installed. Next: npm install undici@7";
  throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, message, { cause });
}
