import {
  createServer,
  type IncomingMessage,
  type Server as HttpServer,
  type ServerResponse,
} from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { Socket } from "node:net";
import type { Ingress } from "../../access/exposure.js";
import type { FileNode } from "../../filenode/api.js";
import type { NodeLease, Runtime } from "../../runtime/api.js";
import { every, sleep } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { shareNamed } from "../../wire/share-key.js";
import { type Listener, localAddressOf, type Protocol } from "../api.js";
import { enforceHeaderTimeout } from "../header-timeout.js";
import { limitPipelining } from "../pipelining.js";
import type { GuessGuard } from "../../auth/users/guess-guard.js";
import type { Login } from "../../auth/mechanism.js";
import type { DomainMechanisms } from "../../auth/mechanisms.js";
import type { Users } from "../../auth/users/users.js";
import { authorize, checkIngress, needsNoLogin } from "./access.js";
import { auditRequest } from "./audit.js";
import type { Certificate } from "./certificate.js";
import type { ClusterView, VirtualIpSessions } from "./cluster-view.js";
import { allowOrigins } from "./cors.js";
import { DavError, givenUp, NoResponse, isTransient, statusOf, Unavailable } from "./errors.js";
import { errorXml, Exchange, type Server, XML_HEAD, XML_TYPE } from "./exchange.js";
import { Files, NO_PROGRESS } from "./files.js";
import { withHolder } from "./holders.js";
import { LockKeeper } from "./lock-keeper.js";
import { lock, unlock } from "./lock-requests.js";
import { HttpAuthenticator } from "./login.js";
import { untilLeaseHeld } from "./node-lease.js";
import { Origins, type ProxySettings } from "./origin.js";
import { hasLockHere, ownerElsewhere } from "./owner.js";
import { NotReached, PASSED_ON, forward } from "./forward.js";
import { propfind } from "./propfind.js";
import { PropertyStore } from "./property-store.js";
import { proppatch } from "./proppatch.js";
import { put } from "./put.js";
import { get } from "./read.js";
import { Sessions } from "./sessions.js";
import { copyOrMove } from "./transfer.js";
import { makeDirectory, remove } from "./tree.js";
import { Urls } from "./urls.js";

type Handler = (exchange: Exchange) => Promise<void>;

const METHODS: Readonly<Record<string, Handler>> = {
  GET: get,
  HEAD: get,
  PUT: put,
  DELETE: remove,
  MKCOL: makeDirectory,
  COPY: copyOrMove,
  MOVE: copyOrMove,
  PROPFIND: propfind,
  PROPPATCH: proppatch,
  LOCK: lock,
  UNLOCK: unlock,
};
const ALLOW = ["OPTIONS", ...Object.keys(METHODS)].join(", ");
/** Nothing moves on their connections while whole trees are worked on. */
const SILENT = /^(COPY|MOVE|DELETE)$/;
/** HTTP has them, and nothing here stands behind them. */
const NOT_HERE = /^(POST|PATCH|TRACE|CONNECT)$/;

/** A connection on which nothing moves is closed; longer than any request is held. */
const SILENCE_MS = 60_000;
/** Clients keep connections for their next request; longer than that, so that the two ends do not meet half-way. */
const KEPT_MS = 75_000;
/** Running requests get so long at an ordered stop. */
const DRAIN_MS = 5_000;
/** And so long when their virtual IP moves, for which its other clients wait. */
const RELEASE_MS = 1_000;
const RELEASE_LOOK_MS = 10;
/** What a rejected client still sends is read for so long, or it would see a broken connection in place of the response. */
const READ_ON_MS = 2_000;
/** How often a forwarded request checks that its target is up. */
const TARGET_LOOK_MS = 100;
/** A ticket of 48,000 bytes, the most that Windows sends, in Base64, beside the usual 16 KiB. */
const HEADER_BYTES_WITH_TICKET = 80 * 1024;
/** How long a request that was given up waits to learn that its change is cancelled. */
const CANCEL_MS = 2_000;
const RETRY_AFTER_SECONDS = 5;
/** Finder takes 503 for "the file is gone", but sends a request again whose connection was closed. */
const FINDER = /^WebDAVFS\//;

/** What WebDAV stands on. */
export interface DavParts extends ProxySettings {
  readonly node: FileNode;
  readonly lease: NodeLease;
  readonly runtime: Runtime;
  readonly users: Users;
  readonly guard: GuessGuard;
  readonly domain?: DomainMechanisms | undefined;
  readonly view: ClusterView;
  readonly virtualIps?: VirtualIpSessions;
  /** Null: without TLS. */
  readonly certificate: Certificate | null;
  readonly corsOrigins?: readonly string[] | undefined;
  /** In place of `SILENCE_MS`. */
  readonly silenceMs?: number;
}

/** WebDAV (RFC 4918) of class 2 above the file node: for file managers, office programs and phones. */
export function webdavProtocol(parts: DavParts, listener: Listener): Protocol {
  const dav = new WebDav(parts);
  return {
    name: "webdav",
    async start() {
      dav.begin();
      await listener.listen((socket) => dav.take(socket));
    },
    reload: () => parts.certificate?.reload(),
    abandon: () => dav.abandon(),
    release: (address) => dav.release(address),
    async drain() {
      listener.close();
      await dav.drain();
    },
    close: () => dav.close(),
  };
}

class WebDav {
  private readonly http: HttpServer;
  private readonly server: Server;
  private readonly authenticator: HttpAuthenticator;
  private readonly origins: Origins;
  /** The HTTP server knows only those of a port of its own. */
  private readonly sockets = new Set<Socket>();
  /** By connection: the response that is being worked on. */
  private readonly pending = new Map<Socket, ServerResponse>();
  /** Whose each running request is. Pipelined requests of one connection may be of several logins. */
  private readonly logins = new Map<IncomingMessage, { readonly socket: Socket; readonly user: Login }>();
  private endRevoking = (): void => {};
  private running = 0;
  private quiet = (): void => {};
  private draining = false;
  private readonly filesOf = new WeakMap<ServerResponse, Files>();
  private readonly abandoned = new WeakSet<Socket>();

  constructor(private readonly parts: DavParts) {
    const { node, runtime, view, certificate, silenceMs = SILENCE_MS } = parts;
    const sessions = new Sessions(node, runtime);
    const properties = new PropertyStore(node);
    const locks = new LockKeeper(runtime, view, sessions, properties);
    const mayWrite = (user: Login, share: string) => node.rightOf(node.identityOf(user), share) === "write";
    const sharesOf = (user: Login, ingress: Ingress) =>
      node.shareNames.filter(
        (share) =>
          node.rightOf(node.identityOf(user), share) !== "none" && node.exposureOf(share).isListed(ingress),
      );
    this.server = {
      runtime,
      node,
      view,
      sessions,
      locks,
      properties,
      mayWrite,
      sharesOf,
      virtualIps: parts.virtualIps,
    };
    const { users, guard, domain } = parts;
    this.authenticator = new HttpAuthenticator({
      users,
      guard,
      domain,
      clock: runtime.clock,
      protocol: "webdav",
    });
    this.origins = new Origins(parts);
    // Uploads take as long as they take; silence ends them.
    const options = {
      requestTimeout: 0,
      keepAliveTimeout: KEPT_MS,
      ...(domain ? { maxHeaderSize: HEADER_BYTES_WITH_TICKET } : {}),
    };
    this.http = certificate === null ? createServer(options) : certificate.serve(createTlsServer(options));
    this.http.timeout = silenceMs;
    this.http.on("timeout", (socket) => this.fellSilent(socket));
    const serve = limitPipelining((request, response) => void this.serve(request, response));
    this.http.on("request", serve);
    // Whether a body is wanted is decided before it is sent.
    this.http.on("checkContinue", serve);
  }

  begin(): void {
    enforceHeaderTimeout(this.http, this.parts.silenceMs ?? SILENCE_MS);
    this.server.locks.begin();
    this.endRevoking = this.parts.users.onChange(() => this.cutRevoked());
  }

  take(socket: Socket): void {
    if (this.draining || this.sockets.size >= limits.davConnectionsMax) return void socket.destroy();
    this.sockets.add(socket);
    socket.once("close", () => this.sockets.delete(socket));
    socket.setNoDelay(true);
    this.http.emit("connection", socket);
  }

  /** A request that waits here, or unread in its socket, would go on in a new session and overwrite what its client wrote since. */
  abandon(): void {
    for (const socket of this.pending.keys()) this.abandoned.add(socket);
    for (const socket of this.sockets) socket.destroy();
  }

  /** A request that outlasts the wait is abandoned: its client repeats it at the next node. */
  async release(address: string): Promise<void> {
    const { clock, scheduler } = this.parts.runtime;
    const isLeaving = (socket: Socket) => localAddressOf(socket) === address;
    const running = () => [...this.pending].filter(([socket]) => isLeaving(socket));
    const untilMs = clock.monotonicMs() + RELEASE_MS;
    while (running().length > 0 && clock.monotonicMs() < untilMs) {
      for (const [, response] of running())
        if (!response.headersSent) response.setHeader("connection", "close");
      await sleep(scheduler, RELEASE_LOOK_MS);
    }
    for (const [socket] of running()) this.abandoned.add(socket);
    for (const socket of this.sockets) if (isLeaving(socket)) socket.destroy();
  }

  async drain(): Promise<void> {
    this.draining = true;
    this.server.locks.stop();
    if (this.running === 0) return;
    await new Promise<void>((resolve) => {
      this.quiet = resolve;
      this.parts.runtime.scheduler.after(DRAIN_MS, resolve);
    });
  }

  close(): void {
    this.endRevoking();
    this.server.locks.stop();
    for (const socket of this.sockets) socket.destroy();
    this.http.close();
    this.server.sessions.close();
    this.parts.certificate?.stop();
  }

  /** An upload, a download or a copy of a tree may go on for hours. */
  private cutRevoked(): void {
    for (const { socket, user } of this.logins.values()) {
      if (user.by === "domain" || this.parts.users.honours(user)) continue;
      this.abandoned.add(socket);
      socket.destroy();
    }
  }

  /** A call into storage that hangs never returns, so its client is answered from here: with 503 only if nothing can change any more. */
  private fellSilent(socket: Socket): void {
    const response = this.pending.get(socket);
    if (response === undefined || response.headersSent) return void socket.destroy();
    if (SILENT.test(response.req.method ?? "") && response.req.complete) return;
    response.setHeader("connection", "close");
    if (this.filesOf.get(response)?.giveUp() ?? true)
      this.reject(socket, response.req, response, new Unavailable(NO_PROGRESS), null);
    else this.parts.runtime.scheduler.after(CANCEL_MS, () => socket.destroy());
  }

  private async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method = "", socket } = request;
    let urls: Urls | null = null;
    let exchange: Exchange | null = null;
    this.running += 1;
    this.pending.set(socket, response);
    try {
      if (this.draining) response.setHeader("connection", "close");
      allowOrigins(this.parts.corsOrigins ?? [], ALLOW, request, response);
      if (needsNoLogin(method)) return options(response);
      const origin = this.origins.of(request);
      const user = await this.authenticator.of(request, response, origin.address);
      this.logins.set(request, { socket, user });
      const handler = handlerOf(method);
      urls = new Urls(
        request.url ?? "",
        origin,
        (name) => shareNamed(this.parts.node.shareNames, name) ?? name,
      );
      const reached = localAddressOf(socket);
      const client = {
        principal: user.principal,
        address: origin.address,
        user,
        ...(this.parts.virtualIps?.isPlanned(reached) && { virtualIp: reached }),
      };
      const { sessions, runtime, view } = this.server;
      const files = new Files(
        sessions,
        client,
        runtime,
        () => this.abandoned.has(socket),
        () => !view.takesSessions() && view.addressOf() !== undefined,
      );
      this.filesOf.set(response, files);
      // Its client may write the file again, here or elsewhere. Work on a tree is not left half done.
      if (!SILENT.test(method)) response.once("close", () => files.giveUp());
      if (response.headersSent) files.giveUp();
      exchange = new Exchange(this.server, request, response, user, urls, files);
      checkIngress(exchange, this.parts.node);
      authorize(exchange, this.parts.node.rightOf(this.parts.node.identityOf(user), urls.place.share));
      await this.run(exchange, handler);
    } catch (thrown) {
      this.reject(socket, request, response, thrown, urls);
    } finally {
      this.running -= 1;
      if (this.pending.get(socket) === response) this.pending.delete(socket);
      this.logins.delete(request);
      if (this.running === 0) this.quiet();
      if (exchange !== null) auditRequest(exchange);
      const status = response.headersSent ? String(response.statusCode) : "none";
      this.parts.runtime.meter.count("webdav_requests", 1, {
        method: METHODS[method] ? method : "other",
        status,
      });
    }
  }

  private async run(exchange: Exchange, handler: Handler): Promise<void> {
    const { request, response, files } = exchange;
    const { socket } = request;
    const { view } = this.server;
    for (;;) {
      await untilLeaseHeld(this.parts, socket);
      const elsewhere = request.headers[PASSED_ON] === undefined ? await ownerElsewhere(exchange) : null;
      if (elsewhere === null) {
        if (!view.takesSessions() && hasLockHere(exchange)) files.stayHere();
        return handler(exchange).catch(async (error: unknown) => {
          throw await withHolder(exchange, error);
        });
      }
      try {
        return await this.forward(exchange, elsewhere);
      } catch (error) {
        // Its node has died, and another one takes the lock over.
        if (!(error instanceof NotReached)) throw error;
        await files.pause(error);
        // A client that has given up may have repeated the request and sent later ones.
        if (response.headersSent || socket.destroyed) throw error;
      }
    }
  }

  /** A dead host sends no reset, so only the cluster can tell that no response will come. */
  private async forward({ request, response, urls, files }: Exchange, address: string): Promise<void> {
    const { view, runtime } = this.server;
    const { certificate } = this.parts;
    const down = new AbortController();
    const stop = every(runtime.scheduler, TARGET_LOOK_MS, () => {
      if (!view.isServed(address)) down.abort();
    });
    const { socket } = request;
    const from = {
      node: view.node,
      secret: this.parts.forwarding?.secret ?? "-",
      untilLeaseHeld: () => untilLeaseHeld(this.parts, socket),
    };
    const target = { address, certificate, signal: down.signal };
    await files
      .changing((cancellation) => {
        // The other node gives the request up when its connection ends.
        cancellation.onCancel = () => down.abort();
        return forward(request, response, target, from, urls.origin);
      })
      .finally(stop);
  }

  /** `socket` is passed because Node.js sets `request.socket` to null when a pipeline destroys the request. */
  private reject(
    socket: Socket,
    request: IncomingMessage,
    response: ServerResponse,
    thrown: unknown,
    urls: Urls | null,
  ): void {
    const { log } = this.parts.runtime;
    const error = rejectionOf(thrown, request, this.server.view);
    if (response.headersSent || socket.destroyed || error === null || this.filesOf.get(response)?.isInDoubt) {
      log.info(
        { method: request.method, url: request.url, why: String(thrown) },
        "a WebDAV request has no response",
      );
      return void socket.destroy();
    }
    if (error.status === 500) log.error({ error: (thrown as Error).stack }, "a WebDAV request failed");
    const named = error.reason !== null;
    const body = Buffer.from(named ? XML_HEAD + errorXml(error, urls) : `${error.message}\n`);
    // The rest of its body, or a body that it was never asked for, cannot be told from its next request.
    const unread = !request.complete;
    response.writeHead(error.status, {
      ...error.headers,
      "content-type": named ? XML_TYPE : "text/plain; charset=utf-8",
      "content-length": body.length,
      ...(unread ? { connection: "close" } : {}),
    });
    response.end(request.method === "HEAD" ? undefined : body);
    if (!unread) return;
    request.resume();
    this.parts.runtime.scheduler.after(READ_ON_MS, () => socket.destroy());
  }
}

function handlerOf(method: string): Handler {
  const handler = Object.hasOwn(METHODS, method) ? METHODS[method] : undefined;
  if (handler !== undefined) return handler;
  throw new DavError(NOT_HERE.test(method) ? 405 : 501, `${method} is not supported`, null, { allow: ALLOW });
}

/** Null: the connection is closed without a response, and the client comes again. */
function rejectionOf(thrown: unknown, { headers }: IncomingMessage, view: ClusterView): DavError | null {
  const error = thrown instanceof HoldfastError && isTransient(thrown.code) ? givenUp(thrown) : thrown;
  if (error instanceof DavError) return error;
  // Its lock or open file was closed under it. The repeat finds out what holds now.
  if (error instanceof HoldfastError && error.code === ErrorCode.FILE_CLOSED) return null;
  if (error instanceof HoldfastError) return new DavError(statusOf(error), error.message);
  if (!(error instanceof NoResponse)) return new DavError(500, "internal server error");
  // A cordoned node forwards the repeat to another node, so there it is no outage.
  const isOutage = view.isDown() || (error instanceof Unavailable && view.takesSessions());
  if (!isOutage || FINDER.test(headers["user-agent"] ?? "")) return null;
  return new DavError(503, error.message, null, { "retry-after": String(RETRY_AFTER_SECONDS) });
}

function options(response: ServerResponse): void {
  response.writeHead(200, {
    dav: "1, 2, 3",
    allow: ALLOW,
    // Without it Windows and Office take the server for one that is read alone.
    "ms-author-via": "DAV",
    "accept-ranges": "bytes",
    "content-length": 0,
  });
  response.end();
}
