/**
 * The raw TCP transport (docs/coding/protocol.md) carries one bidirectional RPC on a socket of its own at the gRPC port. It spares
 * HTTP/2, which costs more than most messages do.
 */
import type { Socket } from "node:net";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { MessageReader, writeMessage } from "./messages.js";
import type { Timer } from "../runtime/api.js";
import { realScheduler } from "../runtime/scheduler.js";

/** Any HTTP server rejects it at once, so that the caller can fall back to gRPC. */
export const PREFACE = Buffer.from("HOLDFAST DIRECT LINE VERSION/1\r\n\r\n");
/** The ALPN protocol id. */
export const TCP_ALPN = "holdfast/1";
/** The keepalive interval, unless the caller asks for a shorter one. */
export const KEEPALIVE_MS = 3_000;

/** The caller's first message is text: the path of the method, a space, and its `keepaliveMs`. An end holds an ErrorDetail, or nothing. */
const KIND = { message: 0, keepalive: 2, end: 3 } as const;
const BURST_MS = 0.1;
const NOTHING = Buffer.alloc(0);

/** What a stream reports. */
export interface StreamEvents {
  onMessage(bytes: Buffer): void;
  /** The peer has half-closed the stream; with an error, the call has failed. */
  onEnd(error: HoldfastError | null): void;
  /** What came is no frame, or too large. No event follows. */
  onMalformed(why: HoldfastError): void;
}

/** Either side of a raw TCP stream, after the preface. */
export class TcpStream {
  readonly reader: MessageReader;
  private timer: Timer | undefined;
  private sentMs = 0;
  private missed = 0;
  private ignoring = false;

  constructor(
    private readonly socket: Socket,
    private readonly events: StreamEvents,
    bytesMax?: number,
  ) {
    const onFrame = (bytes: Buffer, kind: number) => this.frame(bytes, kind);
    this.reader = new MessageReader(onFrame, (why) => this.malformed(why), bytesMax);
    socket.setNoDelay(true);
    socket.on("drain", () => (this.missed = 0));
    socket.on("close", () => this.timer?.cancel());
  }

  /** Bytes from the socket; they are not kept. */
  take(data: Buffer): void {
    if (this.ignoring) return;
    this.missed = 0;
    this.reader.take(data);
  }

  /** False when the next had better wait for the socket's "drain". */
  send(bytes: Buffer, kind: number = KIND.message): boolean {
    const { socket } = this;
    if (!socket.writable) return false;
    // One message is sent at once; those right after it are coalesced into one system call.
    if (socket.writableCorked === 0 && performance.now() - this.sentMs < BURST_MS) {
      socket.cork();
      process.nextTick(() => socket.uncork());
    }
    const isDrained = writeMessage(socket, bytes, kind);
    this.sentMs = performance.now();
    return isDrained;
  }

  /** Sends the END frame, and ignores what still arrives. */
  end(error: HoldfastError | null): void {
    this.ignoring = true;
    this.send(error ? Buffer.from(v1.ErrorDetail.encode(error.toDetail()).finish()) : NOTHING, KIND.end);
    this.socket.end().resume();
  }

  /**
   * Sends keepalives, and disconnects when the peer's is `timeoutMs` late: a failed host sends no FIN. Intervals are
   * counted and not time, so that a stall of this process is not held against the other.
   */
  keepAlive(keepaliveMs: number, timeoutMs: number): void {
    const { socket } = this;
    this.timer?.cancel();
    const keepalive = () => {
      this.keepAlive(keepaliveMs, timeoutMs);
      // A side that does not read cannot hear; it still sees whether its own bytes are taken.
      if (socket.isPaused() && !socket.writableNeedDrain) this.missed = 0;
      const lateMs = (this.missed++ - 1) * keepaliveMs;
      if (lateMs >= timeoutMs) socket.destroy(new Error("the other side is silent"));
      else if (performance.now() - this.sentMs > keepaliveMs / 2) this.send(NOTHING, KIND.keepalive);
    };
    // The quick ones are those of members. Clients may be thousands, whose keepalives must not come in one moment.
    this.timer = realScheduler.after(
      keepaliveMs,
      keepalive,
      keepaliveMs < KEEPALIVE_MS ? "routine" : undefined,
    );
  }

  private frame(bytes: Buffer, kind: number): void {
    if (this.ignoring || this.socket.destroyed || kind === KIND.keepalive) return;
    if (kind === KIND.message) return this.events.onMessage(bytes);
    if (kind !== KIND.end)
      return this.malformed(new HoldfastError(ErrorCode.INVALID_ARGUMENT, `no frame is of kind ${kind}`));
    this.ignoring = true;
    this.events.onEnd(bytes.length === 0 ? null : errorIn(bytes));
  }

  private malformed(why: HoldfastError): void {
    if (this.ignoring) return;
    this.ignoring = true;
    this.events.onMalformed(why);
  }
}

function errorIn(bytes: Buffer): HoldfastError {
  try {
    return HoldfastError.fromDetail(v1.ErrorDetail.decode(bytes));
  } catch {
    return new HoldfastError(ErrorCode.INTERNAL, "the call ended for a reason that cannot be read");
  }
}
