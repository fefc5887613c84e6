/** What a program gives to `route`, and what its handlers get. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Http2ServerRequest, Http2ServerResponse } from "node:http2";
import type { Duplex } from "node:stream";
import type { ClientOptions } from "../../connection/options.js";
import type { KeyCallOptions, KeyLifetime } from "../key-options.js";
import type { KeyContext, Run } from "../key-tenure.js";
import type { Exchange } from "./exchange.js";

/** What a handler gets of its request's key. */
export interface RoutedKey extends KeyContext {
  /** The address from which the request came to the group, whether or not a peer has forwarded it. */
  readonly clientAddress: string;
}

/** What `keyOf` returns. To reject a request, it throws an error whose `status` is from 400 to 499. */
export type KeyName = string | undefined | PromiseLike<string | undefined>;

/** A request without a key runs at the server that it came to. */
export type KeyOfRequest<Name extends KeyName> = Name extends string
  ? RoutedKey
  : Name extends PromiseLike<infer Later>
    ? Later extends string
      ? RoutedKey
      : undefined
    : undefined;

export type RequestHandler<Key> = (request: IncomingMessage, response: ServerResponse, key: Key) => unknown;
export type Http2RequestHandler<Key> = (
  request: Http2ServerRequest,
  response: Http2ServerResponse,
  key: Key,
) => unknown;
export type UpgradeHandler<Key> = (
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
  key: Key,
) => unknown;

/** What `forwardTo` returns. It fits `route` and `routeUpgrade`. */
export type AppHandler = (
  request: IncomingMessage | Http2ServerRequest,
  responseOrSocket: ServerResponse | Http2ServerResponse | Duplex,
  keyOrHead?: unknown,
) => Promise<void>;

export interface RouteSettings {
  /** So long after a recall or `leave()`, a request loses its key and its connection. Default 5,000. */
  readonly graceMs?: number;
  /** Gets what `keyOf` or the handler has thrown, and why an owner cannot be reached. By default that becomes a warning of the process. */
  readonly onError?: (error: unknown, request: IncomingMessage) => void;
}

/** Options of `route`. `deadlineMs` is how long a request waits for its key's owner. */
export interface RouteOptions extends KeyCallOptions, KeyLifetime, RouteSettings {}

/** One call of `route`, with its defaults filled in. */
export interface Route extends Required<KeyLifetime> {
  readonly deadlineMs: number;
  readonly graceMs: number;
  readonly idleMs?: number;
  readonly onError: (error: unknown, request?: IncomingMessage) => void;
}

/** Says how a peer's call of this key's object is served. Undefined: this server has no such objects. */
export type CallHandling = (
  key: string,
) => { readonly route: Route; readonly handling: Handling } | undefined;

/** What the router does with one request: it names the key, and calls `handle` at the key's owner. */
export interface Handling {
  readonly keyOf: (request: IncomingMessage) => KeyName;
  readonly handle: (exchange: Exchange, key: Run | undefined) => unknown;
  /** Gets what `keyOf` has thrown. Without it, the router responds. */
  readonly onThrown?: (error: unknown) => void;
}

/** The options of `connectKeys` that say how requests travel between servers. */
export interface HopOptions extends Pick<ClientOptions, "tls"> {
  readonly address?: string;
  readonly insecure?: boolean;
}
