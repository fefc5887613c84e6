import { EventEmitter } from "node:events";
import {
  constants,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
} from "node:http2";
import { Metadata, type MethodDefinition, type ServiceError, status } from "@grpc/grpc-js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { toServiceError } from "../../wire/grpc-errors.js";
import { shorten } from "../../wire/text.js";
import { RESPONSE_BYTES_MAX, MessageReader, decompress, writeMessage } from "../messages.js";
import { Backlog, type Backlogs } from "./backlog.js";

/** How a call ends, as handlers written for grpc-js say it. */
export type Ending = Partial<Pick<ServiceError, "code" | "details" | "metadata">>;

/** A method that is served. */
export interface Method extends MethodDefinition<unknown, unknown> {
  readonly handle: (call: unknown, callback?: (error: Ending | null, reply?: unknown) => void) => void;
}

/** The other end of a connection. */
export interface Caller {
  readonly address: string;
  /** What grpc-js calls an AuthContext. */
  readonly proven: object;
}

/** What a call came with. */
export interface Incoming {
  readonly stream: ServerHttp2Stream;
  readonly headers: IncomingHttpHeaders;
  readonly method: Method;
  readonly caller: Caller;
  readonly backlogs: Backlogs;
}

const HEAD = {
  ":status": 200,
  "content-type": "application/grpc+proto",
  "grpc-accept-encoding": "identity,deflate,gzip",
};
/** Node copies these, and sets `endStream` in the copy: where that is a new field, V8 makes a new shape for each response. */
const WITH_TRAILERS = { waitForTrailers: true, sendDate: false, endStream: false };
const OK: Ending = { code: status.OK };

const MS_OF: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };
/** Timers reach no further; a caller that gives more time is in no hurry. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;
const TOO_LATE = new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, "its deadline has passed", {
  next: "ask whether it happened before it is asked for again, or give the call more time",
});
const CONTRACTS_NEXT = "compare the client's proto files with those of this version";
/** An unauthenticated caller's path may be long. */
const PATH_SHOWN = 200;

/** What is wrong with a request: the end of the error message that names the call. */
export function invalid(why: string): HoldfastError {
  return new HoldfastError(ErrorCode.INVALID_ARGUMENT, why, {
    next: CONTRACTS_NEXT,
  });
}

/**
 * A call on its HTTP/2 stream: its messages come and go here, and it ends once, from either side. Handlers find on it what grpc-js has
 * on calls.
 */
export abstract class Exchange extends EventEmitter {
  cancelled = false;
  readonly method: Method;
  readonly backlog: Backlog;
  private readonly stream: ServerHttp2Stream;
  private readonly headers: IncomingHttpHeaders;
  private readonly caller: Caller;
  private deadline = Infinity;
  private timer: NodeJS.Timeout | undefined;
  private unpacking: Promise<void> = Promise.resolve();
  private full = false;
  private responded = false;
  private over = false;

  constructor(
    { stream, headers, method, caller, backlogs }: Incoming,
    private readonly onClosed: () => void,
  ) {
    super();
    this.stream = stream;
    this.headers = headers;
    this.method = method;
    this.caller = caller;
    // A status would wait behind the unread responses. gRPC reports this reset as RESOURCE_EXHAUSTED.
    this.backlog = new Backlog(backlogs, () => stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM));
  }

  /** False: it wants no more for now, until it calls `read`. */
  protected abstract onMessage(message: unknown): boolean;
  /** The caller has sent everything. */
  protected abstract onEnd(): void;
  /** The call is over. */
  protected abstract onOver(): void;

  get metadata(): Metadata {
    return Metadata.fromHttp2Headers(this.headers);
  }

  getDeadline(): number {
    return this.deadline;
  }

  getPeer(): string {
    return this.caller.address;
  }

  getAuthContext(): object {
    return this.caller.proven;
  }

  begin(): void {
    const { stream, headers } = this;
    stream.on("close", () => {
      this.backlog.close();
      this.cancelled = !this.over;
      this.end();
    });
    const timeout = headers["grpc-timeout"];
    if (timeout !== undefined) this.limit(String(timeout));
    const packing = String(headers["grpc-encoding"] ?? "identity");
    const take = (bytes: Buffer) => this.received(bytes);
    const reader = new MessageReader(
      (bytes, packed) => {
        if (packing === "identity" && !packed) take(bytes);
        else this.inOrder(async () => (packed ? await decompress(bytes, packing) : bytes), take);
      },
      (why) => this.reject(why),
    );
    stream.on("data", (data: Buffer) => {
      if (!this.over) reader.take(data);
    });
    stream.on("end", () => {
      if (packing === "identity") this.ended();
      else
        this.inOrder(
          async () => undefined,
          () => this.ended(),
        );
    });
  }

  /** The handler can take more messages. */
  read(): void {
    this.full = false;
    this.stream.resume();
  }

  /** `sent` is called when backpressure allows the next. */
  send(bytes: Buffer, sent: () => void = () => undefined): void {
    const { stream } = this;
    if (this.isOver) return;
    if (!this.responded) stream.respond(HEAD, WITH_TRAILERS);
    this.responded = true;
    if (writeMessage(stream, bytes)) sent();
    else stream.once("drain", sent);
  }

  /** Null if the call is over, or ends because the response cannot be sent. */
  encode(message: unknown): Buffer | null {
    if (this.isOver) return null;
    try {
      const bytes = this.method.responseSerialize(message);
      if (bytes.length <= RESPONSE_BYTES_MAX) return bytes;
      throw new HoldfastError(ErrorCode.LIMIT_EXCEEDED, `its response has ${bytes.length} bytes`);
    } catch (error) {
      this.reject(error);
      return null;
    }
  }

  /** Ends the call. */
  finish(ending: Ending = OK): void {
    const { stream } = this;
    if (this.isOver) return;
    if (this.responded) {
      stream.once("wantTrailers", () => stream.sendTrailers(trailers(ending)));
      stream.end();
    } else stream.respond({ ...HEAD, ...trailers(ending) }, { endStream: true });
    this.end();
    // What still comes is of no interest, and would keep the stream open.
    stream.resume();
  }

  /** Its stream may have gone before that is told. */
  private get isOver(): boolean {
    return this.over || this.stream.destroyed || this.stream.closed;
  }

  /** Ends the call with what is wrong about it. */
  reject(thrown: unknown): void {
    const { code, message, extras } = HoldfastError.from(thrown);
    const text = `the call of ${shorten(this.method.path, PATH_SHOWN)} is refused: ${message}`;
    this.finish(toServiceError(new HoldfastError(code, text, extras)));
  }

  private limit(timeout: string): void {
    const timeoutMs = msOf(timeout);
    if (timeoutMs === null) return this.reject(invalid(`its timeout is "${timeout}"`));
    if (timeoutMs > TIMEOUT_MS_MAX) return;
    this.deadline = Date.now() + timeoutMs;
    this.timer = setTimeout(() => this.reject(TOO_LATE), timeoutMs);
  }

  private end(): void {
    if (this.over) return;
    this.over = true;
    clearTimeout(this.timer);
    this.onClosed();
    this.onOver();
  }

  /** Where messages may be compressed, one waits for the other. Nothing is read meanwhile: a small message may expand greatly. */
  private inOrder<T>(unpacked: () => Promise<T>, take: (value: T) => void): void {
    const taken = (value: T) => {
      take(value);
      if (!this.full) this.stream.resume();
    };
    this.stream.pause();
    this.unpacking = this.unpacking.then(unpacked).then(
      // A fault of a handler is none of the caller: no promise may catch it.
      (value) => process.nextTick(taken, value),
      (error: unknown) => this.reject(error),
    );
  }

  private received(bytes: Buffer): void {
    if (this.over) return;
    let message: unknown;
    try {
      message = this.method.requestDeserialize(bytes);
    } catch (error) {
      return this.reject(invalid(`its request is not a message of its type: ${(error as Error).message}`));
    }
    this.full = !this.onMessage(message);
    if (this.full) this.stream.pause();
  }

  private ended(): void {
    if (!this.over) this.onEnd();
  }
}

function trailers({ code = status.UNKNOWN, details = "", metadata }: Ending): OutgoingHttpHeaders {
  if (details === "" && metadata === undefined) return { "grpc-status": code };
  return { "grpc-status": code, "grpc-message": encodeURI(details), ...metadata?.toHttp2Headers() };
}

/** What a call of a method that is not served here ends with. */
export function unknownMethod(path: string): HoldfastError {
  return new HoldfastError(
    ErrorCode.NOT_SUPPORTED,
    `this node serves no method ${shorten(path, PATH_SHOWN)}`,
    {
      next: CONTRACTS_NEXT,
    },
  );
}

/** Responds to a call of an unknown method, and to a request that is not gRPC. */
export function rejectCall(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
  const error = unknownMethod(headers[":path"] ?? "");
  const isGrpc = headers["content-type"]?.startsWith("application/grpc");
  stream.respond(isGrpc ? { ...HEAD, ...trailers(toServiceError(error)) } : { ":status": 415 }, {
    endStream: true,
  });
  stream.resume();
}

/** Milliseconds of a gRPC timeout, as "20m"; null if it is none. */
function msOf(timeout: string): number | null {
  const [, amount, unit] = /^(\d{1,8})([HMSmun])$/.exec(timeout) ?? [];
  return unit === undefined ? null : Math.ceil(Number(amount) * (MS_OF[unit] ?? 1));
}
