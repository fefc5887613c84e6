import { Duplex } from "node:stream";
import type { Metadata } from "@grpc/grpc-js";
import { type Ending, Exchange, type Incoming, invalid } from "./exchange.js";

/** One request, one response. */
export class UnaryCall extends Exchange {
  request: unknown = undefined;

  protected override onMessage(message: unknown): boolean {
    if (this.request !== undefined) this.reject(invalid("it brings more than one request"));
    this.request = message;
    return true;
  }

  protected override onEnd(): void {
    if (this.request === undefined) return this.reject(invalid("it brings no request"));
    this.method.handle(this, (error, reply) => {
      if (error) return this.finish(error);
      const bytes = this.encode(reply);
      if (bytes === null) return;
      this.backlog.add(bytes);
      this.send(bytes);
      this.finish();
    });
  }

  protected override onOver(): void {
    if (this.cancelled) this.emit("cancelled");
  }
}

/** Many responses, to one request or to many. */
export class StreamingCall extends Exchange {
  private readonly messages: MessageStream;

  constructor(incoming: Incoming, onClosed: () => void) {
    super(incoming, onClosed);
    this.messages = new MessageStream(this, incoming.method.requestStream);
  }

  override begin(): void {
    super.begin();
    if (this.method.requestStream) this.method.handle(this.messages);
  }

  protected override onMessage(message: unknown): boolean {
    if (this.method.requestStream) return this.messages.deliver(message);
    this.messages.request = message;
    return true;
  }

  protected override onEnd(): void {
    if (this.method.requestStream) this.messages.push(null);
    else if (this.messages.request === undefined) this.reject(invalid("it brings no request"));
    else this.method.handle(this.messages);
  }

  protected override onOver(): void {
    this.messages.over();
  }
}

/** What carries the messages of a call: an HTTP/2 stream, or a raw TCP stream. */
export type CallTransport = Pick<
  Exchange,
  | "metadata"
  | "getDeadline"
  | "getPeer"
  | "getAuthContext"
  | "read"
  | "encode"
  | "send"
  | "finish"
  | "backlog"
>;

/**
 * The messages of a call as a stream of objects, as handlers written for grpc-js want them. While the caller's backlog is full, the
 * handler gets no further request.
 */
export class MessageStream extends Duplex {
  request: unknown = undefined;
  cancelled = false;
  private ending: Ending | undefined;
  private pausedByHandler = false;
  private pausedByBacklog = false;

  constructor(
    private readonly call: CallTransport,
    readable: boolean,
  ) {
    super({ objectMode: true });
    if (!readable) {
      this.push(null);
      this.resume();
    }
    // A handler says so how the call ends.
    this.on("error", (error: Ending) => {
      this.ending = error;
      this.end();
    });
  }

  get metadata(): Metadata {
    return this.call.metadata;
  }

  getDeadline(): number {
    return this.call.getDeadline();
  }

  getPeer(): string {
    return this.call.getPeer();
  }

  getAuthContext(): object {
    return this.call.getAuthContext();
  }

  /** A message has come. False: it wants no more for now. */
  deliver(message: unknown): boolean {
    if (!this.readableFlowing || this.readableLength > 0) return this.push(message);
    // The same as a push, without the check for more that follows each.
    this.emit("data", message);
    return true;
  }

  /** The call is over. Handlers hear of it in any case, and later: they may be the ones that end it. */
  over(): void {
    process.nextTick(() => {
      this.cancelled = true;
      this.emit("cancelled");
      this.destroy();
    });
  }

  override pause(): this {
    this.pausedByHandler = true;
    return super.pause();
  }

  override resume(): this {
    this.pausedByHandler = false;
    return this.pausedByBacklog ? this : super.resume();
  }

  /** A response is encoded at once, so that what waits has a known size and is outside the heap. */
  override write(message: unknown, sent?: unknown): boolean {
    const bytes = this.writable ? this.call.encode(message) : null;
    if (bytes === null) return false;
    this.call.backlog.add(bytes);
    const takesMore = super.write(bytes, sent as (() => void) | undefined);
    this.regulate();
    return takesMore;
  }

  private regulate(): void {
    if (this.call.backlog.isFull === this.pausedByBacklog) return;
    this.pausedByBacklog = !this.pausedByBacklog;
    if (this.pausedByBacklog) super.pause();
    else if (!this.pausedByHandler) super.resume();
  }

  override _read(): void {
    this.call.read();
  }

  override _write(bytes: Buffer, _encoding: string, sent: () => void): void {
    this.call.send(bytes, () => {
      this.call.backlog.sent(bytes);
      this.regulate();
      sent();
    });
  }

  override _final(done: () => void): void {
    done();
    this.call.finish(this.ending);
  }
}
