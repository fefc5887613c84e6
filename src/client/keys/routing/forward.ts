/** The entrance of the forwarder, for peers and for apps. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { connect, type Socket } from "node:net";
import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { Exchange } from "./exchange.js";
import { Http1Relay } from "./relay/http1-relay.js";
import { Http2Relay } from "./relay/http2-relay.js";
import type { Outcome, Relay, Upstream } from "./relay/relay.js";
import type { Review } from "./relay/response-head.js";
import type { AppHandler } from "./route-options.js";

/** Node's servers close an idle connection after 5 s, and others after 2 s. Over TCP, a request that met that would get 503. */
const IDLE_MS = 1_500;

export function relayOf(
  exchange: Exchange,
  upstream: Upstream,
  onFinished: (outcome: Outcome) => void,
): Relay {
  return new (exchange.stream === null ? Http1Relay : Http2Relay)(exchange, upstream, onFinished);
}

export function overTcp(
  kind: Upstream["kind"],
  address: { readonly host: string; readonly port: number },
): Upstream {
  return { kind, open: () => connect({ ...address, noDelay: true, allowHalfOpen: true, timeout: IDLE_MS }) };
}

export type ReviewedHandler = (...args: [...Parameters<AppHandler>, review?: Review]) => Promise<void>;

/** A handler that gives each request to another server. It ends when that is through with the request. */
export function appHandler(address: { readonly host: string; readonly port: number }): ReviewedHandler {
  const app = overTcp("app", address);
  return async (request, way, head, review) => {
    const exchange = Buffer.isBuffer(head)
      ? new Exchange(request as IncomingMessage, null, way as Socket, head)
      : new Exchange(request as IncomingMessage, way as ServerResponse);
    exchange.review = review;
    let relay: Relay | undefined;
    const outcome = exchange.isOver
      ? "served"
      : await new Promise<Outcome>((resolve) => (relay = relayOf(exchange, app, resolve)).start());
    if (outcome === "unserved")
      throw new HoldfastError(
        ErrorCode.SERVER_UNAVAILABLE,
        `${address.host}:${address.port} takes no requests: ${relay?.error || "it has closed"}`,
      );
    if (exchange.head !== null) return;
    // The relay has written past the response's own methods, and the router waits for this one.
    if (exchange.isOver) exchange.response.end();
    else exchange.whenOver(() => exchange.response.end());
  };
}
