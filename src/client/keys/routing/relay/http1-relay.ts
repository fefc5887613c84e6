import { type IncomingMessage, OutgoingMessage, type ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import { ROUTE_HEADER } from "../exchange.js";
import { Frame } from "../link/frames.js";
import { ClientConnections, type ConnectionUser, type Http1Connection } from "./http1-connections.js";
import { Relay } from "./relay.js";
import { ResponseFraming } from "./response-framing.js";
import { Http1Head } from "./response-head.js";

const HEAD_END = Buffer.from("\r\n\r\n");
const HEAD_MAX = 16 * 1024 * 1024;
const SENT_BACK = new RegExp(`^HTTP/1.1 421 .*\r\n${ROUTE_HEADER}:`, "is");
/** Middleware has often replaced those of a response. At the owner it has done its work already. */
// oxlint-disable-next-line typescript/unbound-method
const { write, end } = OutgoingMessage.prototype as { write: (chunk: Buffer) => boolean; end: () => void };

/**
 * `writeHead` merges, reorders and recodes headers, and Node has no public way to send a head as it is. These fields of a response
 * have been the same since Node.js 0.10, and the test of exchanges runs on the oldest and the newest that is supported.
 */
interface RawResponse extends ServerResponse {
  _header: string;
  _headerSent: boolean;
  _hasBody: boolean;
  _last: boolean;
  _sent100: boolean;
  maxRequestsOnConnectionReached: boolean;
  _writeRaw(bytes: Buffer): boolean;
}

/** Writes the request again from its raw headers, and gives the client the response byte for byte. */
export class Http1Relay extends Relay implements ConnectionUser {
  #connection!: Http1Connection;
  #framing: ResponseFraming | null = null;
  #partialHead: Buffer | null = null;
  #isSent = false;
  #isResponded = false;
  #isReusable = true;
  #isTunnel = false;
  #isChunked = false;
  #hasContinued = false;

  start(): void {
    const { exchange, upstream } = this;
    this.#connection = ClientConnections.of(exchange.socket).take(upstream, this);
    this.#connection.socket.write(
      `${headOf(exchange.request)}${upstream.moreHeaders?.(exchange) ?? ""}\r\n`,
      "latin1",
    );
    this.#isSent = this.body === null;
    this.#isChunked = this.body !== null && exchange.isChunked;
    this.body?.start();
    if (upstream.kind !== "app") return;
    if (this.#connection.isConnected) this.taken();
    else this.#connection.socket.once("connect", () => this.isFinished || this.taken());
  }

  /** Release 0.6.0 does not say when it has taken a request without a body. */
  get isConfirmable(): boolean {
    return this.upstream.kind !== "0.6.0" || this.body !== null || !this.#connection.isConnected;
  }

  writeBody(chunk: Buffer): boolean {
    const { socket } = this.#connection;
    if (!this.#isChunked) return socket.write(chunk);
    socket.cork();
    socket.write(`${chunk.length.toString(16)}\r\n`, "latin1");
    socket.write(chunk);
    const hasSpace = socket.write("\r\n", "latin1");
    socket.uncork();
    return hasSpace;
  }

  endBody(rawTrailers: readonly string[]): void {
    if (this.#isChunked) this.#connection.socket.write(`0\r\n${linesOf(rawTrailers)}\r\n`, "latin1");
    this.#isSent = true;
    if (this.#isResponded) this.finish("served");
    else if (this.exchange.socket.readableEnded) this.onClientEnd();
  }

  onDrain(): void {
    this.body?.drained();
  }

  onSignal(type: number): void {
    if (type === Frame.SENT_BACK) return this.sentBack();
    this.taken();
    if (this.exchange.head !== null) this.#tunnel(this.#partialHead);
  }

  onClientEnd(): void {
    if (this.isFinished || !this.#isSent || this.exchange.head !== null || this.upstream.kind !== "link")
      return;
    this.#isReusable = false;
    this.#connection.socket.end();
  }

  /** An app works on until it responds, whether or not its client is still there, so the key must stay until then. */
  onClientGone(): void {
    if (this.#isTunnel && this.exchange.socket.readableEnded) return this.#closeAfterWrites();
    const isAtWork =
      this.upstream.kind === "app" && this.#isSent && this.#framing === null && !this.#isTunnel;
    this.#isReusable = false;
    if (!isAtWork) this.finish("served");
  }

  #closeAfterWrites(): void {
    this.#isReusable = false;
    if (this.#connection.socket.destroyed) this.finish("served");
    else this.#connection.socket.end(() => this.finish("served"));
  }

  onUpstreamEnd(): void {
    if (this.isHeld) return this.inOrder(() => this.onUpstreamEnd());
    const { exchange } = this;
    const connection = this.#connection;
    this.#isReusable = false;
    this.error = (connection.socket.errored as NodeJS.ErrnoException | null)?.code ?? "";
    if (this.#isTunnel) {
      if (!connection.socket.destroyed) return void exchange.socket.end();
      exchange.socket.destroySoon();
      return this.finish("served");
    }
    if (connection.hasMissedRequest && this.isWaiting) return this.finish("unserved");
    if (this.#framing?.endsWithConnection && connection.socket.readableEnded) this.#endResponse();
    else if (this.#framing === null && !connection.isEndedByProgram) return this.fail();
    else exchange.socket.destroySoon();
    this.finish(this.#isResponded || connection.isEndedByProgram ? "served" : "failed");
  }

  override fail(text?: string): void {
    if (this.#isTunnel || this.#framing !== null) {
      this.exchange.cut();
      this.finish("failed");
    } else super.fail(text);
  }

  onData(chunk: Buffer): void {
    if (this.isHeld) return this.inOrder(() => this.onData(chunk));
    if (this.#isTunnel) return this.#pauseUnless(this.exchange.socket.write(chunk), this.exchange.socket);
    if (this.#isResponded) return void (this.#isReusable = false);
    if (this.#framing !== null) return this.#relay(chunk, 0);
    let bytes = this.#partialHead === null ? chunk : Buffer.concat([this.#partialHead, chunk]);
    this.#partialHead = null;
    while (bytes.length > 0 && !this.isFinished) {
      const length = bytes.indexOf(HEAD_END) + HEAD_END.length;
      if (length < HEAD_END.length)
        return bytes.length > HEAD_MAX ? this.fail() : void (this.#partialHead = bytes);
      const head = bytes.toString("latin1", 0, length);
      const status = head.startsWith("HTTP/1.") ? Number(head.slice(9, 12)) : Number.NaN;
      if (!(status >= 100)) return this.fail();
      if (status >= 200 || status === 101) return this.#review(head, status, bytes);
      this.#inform(status, bytes.subarray(0, length));
      bytes = bytes.subarray(length);
    }
  }

  #inform(status: number, head: Buffer): void {
    if (status === 102 && this.upstream.kind === "0.6.0" && this.isWaiting && this.body) return this.taken();
    if (this.exchange.head !== null) return void this.exchange.socket.write(head);
    const response = this.exchange.response as RawResponse;
    // Each server sends one by itself, unless the program listens for `checkContinue`.
    const isRepeat = status === 100 && response._sent100 && !this.#hasContinued;
    this.#hasContinued ||= status === 100;
    response._sent100 ||= status === 100;
    if (!isRepeat && !response.headersSent) response._writeRaw(head);
  }

  #review(head: string, status: number, bytes: Buffer): void {
    if (this.exchange.review === undefined) return this.#begin(head, status, bytes);
    const seen = new Http1Head(status, head);
    const review = this.exchange.review(seen);
    if (review) this.hold(review, this.#connection.socket);
    this.inOrder(() => this.#begin(seen.text, status, seen.replaceIn(bytes, head)));
  }

  #begin(head: string, status: number, bytes: Buffer): void {
    const { exchange } = this;
    if (this.upstream.kind === "0.6.0" && SENT_BACK.test(head)) return this.sentBack();
    if (status === 101 && exchange.head !== null) return this.#tunnel(bytes);
    // The client may have left, or a timeout of this server may have responded.
    if (exchange.isClientGone || exchange.response.headersSent) return this.finish("served");
    const response = exchange.response as RawResponse;
    this.#framing = new ResponseFraming(head, status, methodOf(exchange.request));
    const isLastHere = response.maxRequestsOnConnectionReached || !response.shouldKeepAlive;
    response.statusCode = status;
    response._header = head;
    response._headerSent = response._hasBody = true;
    response._last = this.#framing.isLast || isLastHere;
    if (isLastHere && !this.#framing.isLast) {
      const closing = head
        .replace(/\r\n(connection|keep-alive):[^\r]*/gi, "")
        .replace(/\r\n$/, "Connection: close\r\n\r\n");
      this.#relay(
        Buffer.concat([Buffer.from(closing, "latin1"), bytes.subarray(head.length)]),
        closing.length,
      );
    } else this.#relay(bytes, head.length);
    if (!this.isFinished) this.taken();
  }

  #relay(bytes: Buffer, from: number): void {
    const framing = this.#framing as ResponseFraming;
    const response = this.exchange.response as RawResponse;
    const length = framing.scan(bytes, from);
    if (framing.isBroken || response.writableEnded) return this.fail();
    if (!framing.isDone) return this.#pauseUnless(write.call(response, bytes), response);
    if (length < bytes.length || framing.isLast) this.#isReusable = false;
    response._writeRaw(length < bytes.length ? bytes.subarray(0, length) : bytes);
    this.#endResponse();
    // A handler that has responded early may still read the body.
    if (this.#isSent) this.finish("served");
  }

  #endResponse(): void {
    const response = this.exchange.response as RawResponse;
    this.#isResponded = true;
    const socket = this.exchange.socket as Duplex & { _httpMessage?: unknown };
    // The client's half-close was held back for this response, and for those that wait behind it.
    if (socket.readableEnded) response.once("finish", () => socket._httpMessage ?? socket.end());
    end.call(response);
  }

  #pauseUnless(hasSpace: boolean, target: NodeJS.EventEmitter): void {
    const { socket } = this.#connection;
    if (hasSpace || socket.isPaused()) return;
    socket.pause();
    target.once("drain", () => socket.resume());
  }

  /** From now on each side gets the other's bytes, and its half-close. */
  #tunnel(first: Buffer | null): void {
    if (this.#isTunnel) return;
    const { socket: client, head } = this.exchange;
    if (client.destroyed) return this.finish("served");
    this.#isTunnel = true;
    this.isWaiting = this.#isReusable = false;
    if (first !== null) client.write(first);
    if (head?.length) this.#connection.socket.write(head);
    client.pipe(this.#connection.socket);
  }

  protected release(): void {
    const { socket } = this.#connection;
    this.#connection.user = null;
    if (this.#isTunnel) this.exchange.socket.unpipe(socket).resume();
    if (!(this.#isReusable && this.#isResponded && this.#isSent)) socket.destroy();
    else if (socket.isPaused()) socket.resume();
  }
}

/** Express cuts the path at which a listener is mounted from `url`, and middleware may override the method. */
type Rewritten = IncomingMessage & { readonly originalUrl?: string; readonly originalMethod?: string };

const methodOf = (request: Rewritten) => request.originalMethod ?? request.method ?? "";

function headOf(request: Rewritten): string {
  return `${methodOf(request)} ${request.originalUrl ?? request.url} HTTP/${request.httpVersion}\r\n${linesOf(request.rawHeaders)}`;
}

function linesOf(raw: readonly string[]): string {
  let lines = "";
  for (let i = 0; i < raw.length; i += 2) lines += `${raw[i]}: ${raw[i + 1]}\r\n`;
  return lines;
}
