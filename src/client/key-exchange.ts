import { type IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";

/** Marks a forwarded request, with the forwarder's secret and the client's address. In a response: no handler has got the request. */
export const ROUTE_HEADER = "holdfast-route";
const MISDIRECTED = 421;

/** A client's request with the way back to it: a response, or the socket of an upgrade. */
export class Exchange {
  /** What the header of a forwarded request claims. */
  readonly forwarder: { readonly secret: string; readonly client: string } | null = null;
  #response: ServerResponse | null;

  constructor(
    readonly request: IncomingMessage,
    response: ServerResponse | null,
    /** The bytes that followed the request of an upgrade. */
    readonly head: Buffer | null,
  ) {
    this.#response = response;
    const header = request.headers[ROUTE_HEADER];
    if (header === undefined) return;
    const [secret = "", client = ""] = String(header).split(" ");
    this.forwarder = { secret, client };
    // A handler might log its headers, or echo them.
    delete request.headers[ROUTE_HEADER];
    request.rawHeaders = without(request.rawHeaders, new Set([ROUTE_HEADER]));
  }

  get clientAddress(): string {
    return this.forwarder?.client ?? this.request.socket.remoteAddress ?? "";
  }

  get hasBody(): boolean {
    const { headers } = this.request;
    return this.head === null && ("transfer-encoding" in headers || Number(headers["content-length"]) > 0);
  }

  get isClientGone(): boolean {
    return this.request.socket.destroyed;
  }

  /** An upgrade gets one only when it is rejected, and its connection ends with it. */
  get response(): ServerResponse {
    if (this.#response !== null) return this.#response;
    const { socket } = this.request;
    this.#response = new ServerResponse(this.request);
    this.#response.shouldKeepAlive = false;
    this.#response.assignSocket(socket);
    return this.#response.once("finish", () => socket.destroySoon());
  }

  /** The response is written, or the connection has closed. */
  get isOver(): boolean {
    return this.isClientGone || (this.head === null && this.response.writableFinished);
  }

  /** Calls the listener once the exchange is over, which it is not yet. Returns the function that ends the wait. */
  whenOver(listener: () => void): () => void {
    const { socket } = this.request;
    const response = this.head === null ? this.#response : null;
    // A response that waits behind another on its connection is not told when that closes.
    const emitters = response === null ? [socket] : response.socket ? [response] : [response, socket];
    const cancel = () => {
      for (const emitter of emitters as Socket[]) emitter.off("close", over);
    };
    const over = () => {
      cancel();
      listener();
    };
    for (const emitter of emitters as Socket[]) emitter.on("close", over);
    return cancel;
  }

  /** Responds in the router's own name. If a response has begun, only the end of the connection can tell the client. */
  fail(status: number, text: string, more: Readonly<Record<string, string>> = {}): void {
    if (this.isClientGone || this.#response?.writableEnded) return;
    if (this.response.headersSent) return this.cut();
    for (const name of ["content-length", "content-encoding"]) this.response.removeHeader(name);
    const retry = status === 503 && { "retry-after": "1" };
    this.response.writeHead(status, { "content-type": "text/plain; charset=utf-8", ...retry, ...more });
    this.response.end(`${text}\n`);
    // A client that cannot send the rest of its body may never read the response.
    this.request.resume();
  }

  /** Tells the forwarder to look for the owner again. */
  sendBack(text: string): void {
    this.fail(MISDIRECTED, text, { [ROUTE_HEADER]: "unserved" });
  }

  /** After a complete response, the connection may serve another request, under another key. */
  cut(): void {
    if (!this.#response?.writableFinished) this.request.socket.destroy();
  }
}

export function isSentBack({ statusCode, headers }: IncomingMessage): boolean {
  return statusCode === MISDIRECTED && ROUTE_HEADER in headers;
}

/** Raw headers, but for those with one of these names in lower case. */
export function without(raw: readonly string[], names: ReadonlySet<string>): string[] {
  const kept: string[] = [];
  for (let i = 0; i < raw.length; i += 2)
    if (!names.has((raw[i] as string).toLowerCase())) kept.push(raw[i] as string, raw[i + 1] as string);
  return kept;
}
