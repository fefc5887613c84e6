/**
 * One hop from a server to the key's owner. The body stays unread until the owner has said with 102 Processing that a handler
 * takes it. So a request that went to the wrong server can go to the next, however large it is. Proxy libraries send it at once.
 */
import { Agent, type IncomingMessage, type OutgoingHttpHeaders, request as httpRequest } from "node:http";
import type { Socket } from "node:net";
import type { Scheduler, Timer } from "../runtime/api.js";
import { type Exchange, isSentBack, ROUTE_HEADER, without } from "./key-exchange.js";
import type { Peer } from "./key-peers.js";

const OF_CONNECTION = ["connection", "keep-alive", "proxy-connection"];
const NOT_OF_REQUEST = new Set([...OF_CONNECTION, "expect", "upgrade"]);
const NOT_OF_UPGRADE = new Set([...OF_CONNECTION, "expect", "content-length", "transfer-encoding"]);
const NOT_OF_RESPONSE = new Set([...OF_CONNECTION, "transfer-encoding"]);
const PROCESSING = 102;
/** Node's servers close an idle connection after 5 s. A request that met that would get 503. */
const IDLE_MS = 4_000;

export class KeyForwarder {
  readonly #agent = new Agent({ keepAlive: true, timeout: IDLE_MS });

  constructor(
    private readonly scheduler: Scheduler,
    private readonly secret: string,
  ) {}

  /** Resolves with false if the request has certainly reached no handler, and its body is unread. Otherwise the client gets a response. */
  forward(exchange: Exchange, peer: Peer, connectMs: number): Promise<boolean> {
    const { request, head, hasBody } = exchange;
    if (exchange.isOver) return Promise.resolve(true);
    if (peer.address === null || !peer.isUp) return Promise.resolve(false);
    const headers = without(request.rawHeaders, head === null ? NOT_OF_REQUEST : NOT_OF_UPGRADE);
    headers.push("connection", head === null ? "keep-alive" : "upgrade");
    headers.push(ROUTE_HEADER, `${this.secret} ${exchange.clientAddress}`);
    if (request.headers.host === undefined) headers.push("host", "localhost");
    const upstream = httpRequest({
      host: peer.address.host,
      port: peer.address.port,
      agent: this.#agent,
      method: request.method,
      // Express cuts the path at which a listener is mounted from `url`.
      path: (request as { originalUrl?: string }).originalUrl ?? request.url,
      headers: headers as unknown as OutgoingHttpHeaders,
    });
    return new Promise((resolve) => {
      let stage: "unsent" | "sent" | "responding" | "over" = "unsent";
      let timer: Timer | undefined;
      let tunnel: Socket | undefined;
      const finish = (isTaken: boolean) => {
        stage = "over";
        timer?.cancel();
        stopWaiting();
        peer.forwards.delete(fail);
        // A request that is complete has given its connection back by now.
        upstream.destroy();
        resolve(isTaken);
      };
      const fail = () => {
        if (stage === "over") return;
        const was = stage;
        finish(was !== "unsent");
        request.unpipe(upstream);
        if (tunnel !== undefined) for (const socket of [tunnel, request.socket]) socket.destroy();
        else if (was !== "unsent")
          exchange.fail(503, "the key's owner has not responded, and may have got the request");
      };
      peer.forwards.add(fail);
      upstream.on("error", () => stage !== "responding" && fail());
      upstream.on("socket", (socket) => {
        const sent = () => {
          timer?.cancel();
          if (stage === "unsent") stage = "sent";
        };
        if (!socket.connecting) return sent();
        timer = this.scheduler.after(connectMs, fail);
        socket.once("connect", sent);
      });
      upstream.on("response", (response) => {
        if (isSentBack(response)) return finish(false);
        stage = "responding";
        response.on("error", fail);
        try {
          relay(response, exchange);
        } catch {
          fail();
        }
      });
      if (head !== null)
        upstream.on("upgrade", (response, socket, rest) => {
          stage = "responding";
          tunnel = socket;
          join(response, socket, rest, request.socket, head);
        });
      const stopWaiting = exchange.whenOver(() => {
        finish(true);
        request.unpipe(upstream).resume();
      });
      if (!hasBody) return void upstream.end();
      const onInformation = ({ statusCode }: { statusCode: number }) => {
        if (statusCode === PROCESSING) request.pipe(upstream.off("information", onInformation));
      };
      upstream.on("information", onInformation).flushHeaders();
    });
  }
}

function relay(from: IncomingMessage, { response }: Exchange): void {
  response.writeHead(from.statusCode ?? 502, from.statusMessage, without(from.rawHeaders, NOT_OF_RESPONSE));
  // A stream of events may send its first bytes much later.
  if (from.headers["content-length"] === undefined) response.flushHeaders();
  from.once("end", () => response.addTrailers(from.trailers as OutgoingHttpHeaders));
  from.pipe(response);
}

/** Gives the client the owner's 101, and from then on each side the other's bytes. */
function join(
  response: IncomingMessage,
  owner: Socket,
  ownerHead: Buffer,
  client: Socket,
  clientHead: Buffer,
): void {
  const fields = response.rawHeaders.map((text, i) => (i % 2 === 0 ? `${text}: ` : `${text}\r\n`));
  client.write(`HTTP/1.1 101 ${response.statusMessage}\r\n${fields.join("")}\r\n`, "latin1");
  for (const [from, head, to] of [
    [owner, ownerHead, client],
    [client, clientHead, owner],
  ] as const) {
    if (head.length > 0) to.write(head);
    from.setNoDelay(true);
    from.on("error", () => {}).on("close", () => to.destroySoon());
    from.pipe(to);
  }
}
