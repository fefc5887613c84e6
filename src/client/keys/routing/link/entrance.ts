/**
 * Where the peers' links come in. `route` is only a listener and knows no server, so Node's channel of accepted sockets shows it
 * the HTTP servers of the process. Each gets a listener for CONNECT, which treats all but links as Node would without it.
 */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { IncomingMessage } from "node:http";
import type { Http2ServerRequest, Http2ServerResponse } from "node:http2";
import type { Server, Socket } from "node:net";
import type { Duplex } from "node:stream";
import { LINK_HEADER, LINK_TARGET, linkNameOf, MISDIRECTED } from "./dial.js";

export type Accept = (carrier: Duplex, server: Server) => void;

const ACCEPTED = "net.server.socket";
/** A process may have loaded the library twice. Its copies must not both respond to one CONNECT. */
const SHARED = Symbol.for("holdfast.links");
const { acceptors, servers } = ((globalThis as { [SHARED]?: Shared })[SHARED] ??= {
  acceptors: new Set(),
  servers: new WeakSet(),
});

interface Shared {
  readonly acceptors: Set<{ readonly name: string; readonly accept: Accept }>;
  readonly servers: WeakSet<Server>;
}

/** Takes the links that are meant for this server, until the result is called. */
export function acceptLinks(name: string, accept: Accept): () => void {
  const acceptor = { name: linkNameOf(name), accept };
  const onSocket = (message: unknown) =>
    watch((message as { socket: Socket & { server?: Server } }).socket.server);
  acceptors.add(acceptor);
  subscribe(ACCEPTED, onSocket);
  return () => {
    acceptors.delete(acceptor);
    unsubscribe(ACCEPTED, onSocket);
  };
}

function watch(server: Server | undefined): void {
  if (server === undefined || servers.has(server)) return;
  if (server.listenerCount("request") + server.listenerCount("upgrade") === 0) return;
  servers.add(server);
  server.prependListener("connect", (request: IncomingMessage | Http2ServerRequest, way: unknown) => {
    const isHttp2 = "stream" in request;
    if ((isHttp2 ? request.authority : request.url) !== LINK_TARGET) {
      if (server.listenerCount("connect") > 1) return;
      return void (isHttp2 ? (way as Http2ServerResponse).writeHead(405).end() : (way as Duplex).destroy());
    }
    const carrier = (isHttp2 ? request.stream : (way as Duplex)) as Duplex;
    if (carrier.on("error", () => {}).destroyed) return;
    const acceptor = [...acceptors].findLast(({ name }) => name === request.headers[LINK_HEADER]);
    const status = acceptor ? 200 : MISDIRECTED;
    const there = [...acceptors].map(({ name }) => name).join(", ") || "a server that has stopped";
    if (isHttp2) request.stream.respond({ ":status": status, [LINK_HEADER]: there });
    else carrier.write(`HTTP/1.1 ${status} Link\r\n${LINK_HEADER}: ${there}\r\n\r\n`);
    if (acceptor) acceptor.accept(carrier, server);
    else carrier.end(() => carrier.destroy());
  });
}
