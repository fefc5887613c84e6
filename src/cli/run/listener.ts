/** The command's port. It takes HTTP/1.1 and WebSockets, and HTTP/2 in plain text as gRPC speaks it. */
import { createServer, IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import { Socket } from "node:net";
import type { Duplex } from "node:stream";

const PREFACE = "PRI * HTTP/2.0";
const OF_AN_UPGRADE = /^(upgrade|connection|http2-settings)$/i;
const FIRST_BYTES_MS = 60_000;
/** Longer than most load balancers keep an idle connection, so that it is they who close it. */
const KEEP_ALIVE_MS = 75_000;

export interface Listeners {
  readonly request: (request: IncomingMessage, response: ServerResponse) => void;
  readonly upgrade: (request: IncomingMessage, socket: Duplex, head: Buffer) => void;
}

/**
 * Only a WebSocket is an upgrade. After one to h2c, the client could send the app any request with any headers, and a
 * server is free to ignore the offer. Node.js 20 has no `shouldUpgradeCallback`, but every version asks this property.
 */
class WebSocketOnlyMessage extends IncomingMessage {
  declare private offersUpgrade: boolean;

  get upgrade(): boolean {
    return (
      this.offersUpgrade && (this.method === "CONNECT" || this.headers.upgrade?.toLowerCase() === "websocket")
    );
  }

  set upgrade(isOffered: boolean) {
    this.offersUpgrade = isOffered;
  }
}

export function createListener(listeners: Listeners): Server {
  // How long an upload may take is for the app to say.
  const server = createServer(
    {
      IncomingMessage: WebSocketOnlyMessage,
      keepAliveTimeout: KEEP_ALIVE_MS,
      requestTimeout: 0,
      headersTimeout: FIRST_BYTES_MS,
    },
    (request, response) => listeners.request(withoutUpgrade(request), response),
  );
  const http2 = createHttp2Server().on("request", listeners.request as () => void);
  const [parse] = server.listeners("connection") as [(socket: Duplex) => void];
  const asHttp1 = (socket: Duplex) => parse.call(server, socket);
  server.removeAllListeners("connection").on("connection", (socket: Duplex) => {
    // The link of a peer has chosen the protocol already.
    if (!(socket instanceof Socket)) return asHttp1(socket);
    sniff(socket, (isHttp2) =>
      isHttp2
        ? http2.emit("connection", Object.assign(socket, { allowHalfOpen: false }))
        : asHttp1(socket.resume()),
    );
  });
  return server.on("upgrade", listeners.upgrade);
}

/** Leaves the socket paused, with all that it has read still in it. */
function sniff(socket: Socket, onKnown: (isHttp2: boolean) => void): void {
  let seen = Buffer.alloc(0);
  const drop = () => socket.destroy();
  const onData = (chunk: Buffer) => {
    seen = Buffer.concat([seen, chunk]);
    const start = seen.toString("latin1", 0, PREFACE.length);
    if (start !== PREFACE && PREFACE.startsWith(start)) return;
    socket.off("data", onData).off("end", drop).off("timeout", drop).setTimeout(0).pause().unshift(seen);
    onKnown(start === PREFACE);
  };
  socket
    .on("error", () => {})
    .on("data", onData)
    .on("end", drop)
    .setTimeout(FIRST_BYTES_MS, drop);
}

/** The app would accept the offer that the command has ignored. */
function withoutUpgrade(request: IncomingMessage): IncomingMessage {
  if (request.headers.upgrade === undefined) return request;
  // Node parses the raw headers at the first use, and counts on their number then.
  void request.headersDistinct;
  request.rawHeaders = request.rawHeaders.filter(
    (_, i, all) => !OF_AN_UPGRADE.test(all[i - (i % 2)] as string),
  );
  return request;
}
