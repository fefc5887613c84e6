/** The types of `route`, and the listener that waits for the router: a program that routes nothing loads none of it. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import type { KeyContext } from "./key-tenure.js";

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

/** Calls that come before the listener is loaded wait for it, in their order. */
export function lazyListener<Args extends unknown[]>(
  loading: Promise<(...args: Args) => void>,
): (...args: Args) => void {
  let listener = (...args: Args): void => void loading.then((loaded) => loaded(...args));
  void loading.then((loaded) => (listener = loaded));
  return (...args) => listener(...args);
}
