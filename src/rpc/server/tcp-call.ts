import type { Socket } from "node:net";
import { Metadata, type ServiceError, status } from "@grpc/grpc-js";
import { TcpStream, PREFACE, KEEPALIVE_MS } from "../tcp-stream.js";
import { readInto } from "../../runtime/read-into.js";
import { HoldfastError } from "../../wire/errors.js";
import { fromServiceError } from "../../wire/grpc-errors.js";
import { Backlog, type Backlogs } from "./backlog.js";
import { type CallTransport, MessageStream } from "./calls.js";
import { type Caller, type Ending, invalid, type Method, unknownMethod } from "./exchange.js";

/** The shortest keepalive interval that a caller can ask for. */
const KEEPALIVE_MS_MIN = 100;
/** Of the first message, which names the method. */
const OPENING_BYTES_MAX = 256;

/** The node's side of a call over the raw TCP transport. Its handler cannot tell it from one over HTTP/2. */
export class TcpCall implements CallTransport {
  readonly metadata = new Metadata();
  /** Undefined until the caller has named it. */
  method: Method | undefined;
  readonly backlog: Backlog;
  private readonly messages: MessageStream = new MessageStream(this, true);
  private readonly stream: TcpStream;
  private over = false;

  /** The caller's preface has been read. */
  constructor(
    private readonly socket: Socket,
    private readonly caller: Caller,
    private readonly methods: ReadonlyMap<string, Method>,
    private readonly silenceMsMax: number,
    backlogs: Backlogs,
  ) {
    this.backlog = new Backlog(backlogs, () => socket.destroy());
    this.stream = new TcpStream(socket, {
      onMessage: (bytes) => (this.method ? this.received(this.method, bytes) : this.open(bytes)),
      onEnd: () => this.messages.push(null),
      onMalformed: (why) => this.end(why),
    });
    this.stream.keepAlive(KEEPALIVE_MS, silenceMsMax);
    readInto(socket, { rest: () => this.stream.reader.rest(), take: (bytes) => this.stream.take(bytes) });
    socket.on("end", () => socket.destroy());
    socket.on("close", () => {
      this.backlog.close();
      this.end(null);
    });
    socket.write(PREFACE);
    socket.resume();
  }

  getDeadline(): number {
    return Infinity;
  }

  getPeer(): string {
    return this.caller.address;
  }

  getAuthContext(): object {
    return this.caller.proven;
  }

  read(): void {
    if (this.socket.isPaused()) this.socket.resume();
  }

  encode(message: unknown): Buffer | null {
    if (this.over || this.socket.destroyed || this.method === undefined) return null;
    try {
      return this.method.responseSerialize(message);
    } catch (error) {
      this.end(HoldfastError.from(error));
      return null;
    }
  }

  send(bytes: Buffer, sent: () => void): void {
    if (this.over) return;
    if (this.stream.send(bytes)) sent();
    else this.socket.once("drain", sent);
  }

  finish(ending?: Ending): void {
    this.end(
      ending === undefined || ending.code === status.OK ? null : fromServiceError(ending as ServiceError),
    );
  }

  private open(bytes: Buffer): void {
    const [path = "", keepalive] = bytes.toString("utf8", 0, OPENING_BYTES_MAX).split(" ");
    const method = this.methods.get(path);
    if (!method?.requestStream || !method.responseStream) return this.end(unknownMethod(path));
    if (Number(keepalive) < KEEPALIVE_MS)
      this.stream.keepAlive(Math.max(KEEPALIVE_MS_MIN, Number(keepalive)), this.silenceMsMax);
    this.method = method;
    method.handle(this.messages);
  }

  private received(method: Method, bytes: Buffer): void {
    let message: unknown;
    try {
      message = method.requestDeserialize(bytes);
    } catch (error) {
      return this.end(invalid(`a request is not a message of its type: ${(error as Error).message}`));
    }
    if (!this.messages.deliver(message) && !this.over) this.socket.pause();
  }

  private end(error: HoldfastError | null): void {
    if (this.over) return;
    this.over = true;
    this.stream.end(error);
    this.messages.over();
  }
}
