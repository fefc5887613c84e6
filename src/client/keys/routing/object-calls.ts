/** The caller's side of `fetch`. It finds a key's owner, and speaks HTTP/1.1 on connections of the link to it. */
import type { Dispatcher, Pool } from "undici";
// The package's index would replace the dispatcher of the program's own fetch, and block the event loop three times as long.
// @ts-expect-error Only the index has types.
import PoolAlone from "undici/lib/dispatcher/pool.js";
import { afterThis } from "../../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { usesKeysService } from "../../../wire/server-record.js";
import { Backoff } from "../../connection/retry.js";
import type { Peer } from "../key-peers.js";
import type { ServerParts } from "../key-server.js";
import { subjectOf } from "../key-tenure.js";
import type { FetchInit } from "../objects/object-api.js";
import { serversOf } from "../servers-of.js";
import { ROUTE_HEADER } from "./exchange.js";
import { CALL_FACTS, OBJECT_HEADER } from "./link/client-facts.js";
import type { Link } from "./link/link.js";
import { responseOf, ResponseStream, wholeResponseOf } from "./object-response.js";
import type { PeerWay } from "./peer-way.js";
import type { KeyRouter } from "./router.js";

const [PAUSE_FIRST_MS, PAUSE_MAX_MS] = [5, 250];
/** These change nothing, so they are sent again if their owner has died with them. */
const SAFE_METHODS = new Set(["GET", "HEAD", "OPTIONS"]);
const NO_OBJECTS_TEXT = "no server has objects of that name\n";
const CLOSED = new Error("the link has closed");

type Outgoing = Dispatcher.DispatchOptions;

export class ObjectCalls {
  readonly #pools = new WeakMap<Link, Pool>();

  constructor(
    private readonly parts: ServerParts,
    private readonly router: KeyRouter,
    /** Whether this server has objects of that name. */
    private readonly serves: (key: string) => boolean,
  ) {}

  async fetch(key: string, path: string, init: FetchInit, atMs: number): Promise<Response> {
    const { clock, random } = this.parts.runtime;
    const { owners, peers } = this.router;
    const request = isPlain(init.body) ? outgoing(key, path, init) : await encoded(key, path, init);
    let pauses: Backoff | undefined;
    const lacking: string[] = [];
    for (let way = owners.get(key); ; way = undefined) {
      init.signal?.throwIfAborted();
      const isKnown = way !== undefined;
      const located = way ?? (await this.#locate(key, lacking, atMs));
      if (located === "nobody")
        return wholeResponseOf(Buffer.from(NO_OBJECTS_TEXT), 404, { "content-type": "text/plain" });
      way = located;
      const response = await way?.call(atMs, (link, ended) => this.#send(link, request, init.signal, ended));
      if (way && response === "lacks") lacking.push(way.peer.name);
      else if (way && response instanceof Response) {
        if (!isKnown) owners.set(key, way);
        return response;
      }
      owners.delete(key);
      const leftMs = atMs - clock.monotonicMs();
      if (leftMs <= 0) throw way?.giveUp() ?? unserved(key);
      if (!isKnown)
        await peers.changed(
          Math.min((pauses ??= new Backoff(random, PAUSE_FIRST_MS, PAUSE_MAX_MS)).next(), leftMs),
        );
    }
  }

  /** The key's owner, or else a server that can claim it. `lacking` have said that they have no such objects. */
  async #locate(
    key: string,
    lacking: readonly string[],
    atMs: number,
  ): Promise<PeerWay | "nobody" | undefined> {
    const { commands, server, runtime } = this.parts;
    const [record] = (await commands.read(key, atMs)).keys ?? [];
    let peer = record ? await this.router.peers.named(record.owner ?? "") : null;
    if (peer?.usesKeysService) throw notAnObject(key, peer);
    if (peer === null) {
      const { nodes } = await commands.query({ nodes: {} }, atMs);
      const able = serversOf(nodes ?? [], server.server).filter(
        (each) => !each.callsOnly && !each.leaving && !usesKeysService(each),
      );
      const serving = able
        .map(({ name }) => name ?? "")
        .filter((name) => name !== server.server || this.serves(key));
      const names = serving.filter((name) => !lacking.includes(name));
      if (names.length === 0 && (lacking.length > 0 || able.length > serving.length)) return "nobody";
      peer = await this.router.peers.named(names[runtime.random.below(names.length || 1)] ?? "");
    }
    if (peer === null) return undefined;
    return lacking.includes(peer.name) ? "nobody" : this.router.wayTo(peer);
  }

  /** Null: no object has got the request, or it may be repeated. */
  #send(
    link: Link,
    request: Outgoing,
    signal: FetchInit["signal"],
    ended: () => void,
  ): Promise<Response | "lacks" | null> {
    return new Promise((resolve, reject) => {
      let head: { readonly status: number; readonly headers: IncomingHeaders } | null = null;
      let stream: ResponseStream | null = null;
      let abort: (() => void) | null = null;
      let isOver = false;
      const chunks: Buffer[] = [];
      const end = () => {
        isOver = true;
        if (abort) signal?.removeEventListener("abort", abort);
        ended();
      };
      this.#poolOf(link).dispatch(request, {
        onRequestStart(controller) {
          if (!signal) return;
          abort = () => controller.abort(signal.reason as Error);
          if (signal.aborted) abort();
          else signal.addEventListener("abort", abort);
        },
        onResponseStart(controller, status, headers) {
          if (status < 200) return;
          // A Response has no other status, and the throw fails the call.
          if (status > 599) throw new RangeError(`the object has responded with the status ${status}`);
          head = { status, headers };
          if (headers[ROUTE_HEADER] !== undefined) return;
          // Most responses come whole, and need no stream.
          afterThis(() => {
            if (isOver) return;
            stream = new ResponseStream(controller, chunks);
            resolve(responseOf(stream.readable, status, headers));
          });
        },
        onResponseData: (_controller, chunk) => (stream ? stream.push(chunk) : void chunks.push(chunk)),
        onResponseEnd() {
          end();
          if (stream) return stream.end();
          if (head === null || head.headers[ROUTE_HEADER] !== undefined)
            return resolve(head?.status === 404 ? "lacks" : null);
          resolve(wholeResponseOf(Buffer.concat(chunks), head.status, head.headers));
        },
        onResponseError(_controller, error) {
          end();
          const why = signal?.aborted ? (signal.reason as Error) : failure(error);
          if (stream) stream.fail(why);
          else if (signal?.aborted || isMistake(error)) reject(why);
          else if (error === CLOSED || SAFE_METHODS.has(request.method)) resolve(null);
          else reject(why);
        },
      });
    });
  }

  #poolOf(link: Link): Pool {
    let pool = this.#pools.get(link);
    if (pool !== undefined) return pool;
    // The link notices a silent owner, and an object may take as long as it needs.
    pool = new (PoolAlone as typeof Pool)("http://object", {
      headersTimeout: 0,
      bodyTimeout: 0,
      connect: (_options, connected) =>
        queueMicrotask(() =>
          link.isClosed ? connected(CLOSED, null) : connected(null, link.open(CALL_FACTS) as never),
        ),
    });
    this.#pools.set(link, pool);
    return pool;
  }
}

type IncomingHeaders = Record<string, string | string[] | undefined>;

const isPlain = (body: unknown) => body === undefined || body === null || typeof body === "string";

function outgoing(key: string, path: string, { method = "GET", headers, body }: FetchInit): Outgoing {
  const fields = headers === undefined ? [] : [...new Headers(headers)].flat();
  fields.push(OBJECT_HEADER, encodeURIComponent(key));
  // As in a URL, what a request line cannot hold is escaped.
  const { pathname, search } = /^[!-~]*$/.test(path)
    ? { pathname: path, search: "" }
    : new URL(`http://object${path}`);
  return {
    method: method.toUpperCase(),
    path: pathname + search,
    headers: fields,
    body: (body ?? null) as string,
  };
}

/** A body is read whole, because it may have to go to another server. */
async function encoded(key: string, path: string, init: FetchInit): Promise<Outgoing> {
  const whole = new Response(init.body);
  const headers = new Headers(init.headers);
  for (const [name, value] of whole.headers) if (!headers.has(name)) headers.set(name, value);
  return { ...outgoing(key, path, { ...init, headers }), body: Buffer.from(await whole.arrayBuffer()) };
}

const isMistake = ({ name }: Error) =>
  name === "InvalidArgumentError" || name.startsWith("RequestContentLength");

function failure(cause: Error): HoldfastError {
  if (isMistake(cause)) return new HoldfastError(ErrorCode.INVALID_ARGUMENT, cause.message, { cause });
  const text = "the object's server has not finished its response, and the request may have taken effect";
  return new HoldfastError(ErrorCode.OUTCOME_UNKNOWN, text, { cause });
}

function notAnObject(key: string, { name, address }: Peer): HoldfastError {
  return new HoldfastError(
    ErrorCode.NOT_OWNER,
    `${subjectOf(key)} is at ${name}, which uses the service Keys`,
    {
      owner: { node: name, grpcAddress: address },
      next: "send the request to the owner's address, or transfer the key",
    },
  );
}

function unserved(key: string): HoldfastError {
  return new HoldfastError(
    ErrorCode.DEADLINE_EXCEEDED,
    `no server has served the object of ${subjectOf(key)} in time`,
    {
      next: "check the group's name, and that one of its servers is up and routes at its address",
    },
  );
}
