/**
 * A direct line carries one two-way call of the gRPC contracts on a socket of its own, without HTTP/2, which costs more than most
 * messages do. It goes to the gRPC port. The caller sends the greeting and hears it back; then both send frames as gRPC does: a byte
 * for the kind, four for the length, the content.
 */
import type { Socket } from "node:net";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { MessageReader, writeMessage } from "./messages.js";
import type { Timer } from "../runtime/api.js";
import { realScheduler } from "../runtime/scheduler.js";

/** Long enough, and so ended, that any server of HTTP refuses it at once. */
export const GREETING = Buffer.from("HOLDFAST DIRECT LINE VERSION/1\r\n\r\n");
/** Its name in the handshake of TLS. */
export const DIRECT_ALPN = "holdfast/1";
/** How often a side shows that it lives, unless the caller asks for more. */
export const PULSE_MS = 3_000;

/** The caller's first message is text: the path of the method, a space, and its `pulseMs`. An end holds an ErrorDetail, or nothing. */
const KIND = { message: 0, pulse: 2, end: 3 } as const;
const BURST_MS = 0.1;
const NOTHING = Buffer.alloc(0);

/** What a line tells. */
export interface LineEvents {
  onMessage(bytes: Buffer): void;
  /** The other side has said all; with an error, the call has failed. */
  onEnd(error: HoldfastError | null): void;
  /** What came is no frame, or too large. Nothing more is told. */
  onMalformed(why: HoldfastError): void;
}

/** Either side of a direct line, after the greeting. */
export class DirectLine {
  readonly reader: MessageReader;
  private timer: Timer | undefined;
  private sentMs = 0;
  private silentPulses = 0;
  private deaf = false;

  constructor(
    private readonly socket: Socket,
    private readonly events: LineEvents,
    bytesMax?: number,
  ) {
    const onFrame = (bytes: Buffer, kind: number) => this.frame(bytes, kind);
    this.reader = new MessageReader(onFrame, (why) => this.malformed(why), bytesMax);
    socket.setNoDelay(true);
    socket.on("drain", () => (this.silentPulses = 0));
    socket.on("close", () => this.timer?.cancel());
  }

  /** Bytes from the socket; they are not kept. */
  take(data: Buffer): void {
    if (this.deaf) return;
    this.silentPulses = 0;
    this.reader.take(data);
  }

  /** False when the next had better wait for the socket's "drain". */
  send(bytes: Buffer, kind: number = KIND.message): boolean {
    const { socket } = this;
    if (!socket.writable) return false;
    // One message leaves at once; those on its heels leave together, with one call of the system.
    if (socket.writableCorked === 0 && performance.now() - this.sentMs < BURST_MS) {
      socket.cork();
      process.nextTick(() => socket.uncork());
    }
    const hasRoom = writeMessage(socket, bytes, kind);
    this.sentMs = performance.now();
    return hasRoom;
  }

  /** Says the last word, and listens no more. */
  end(error: HoldfastError | null): void {
    this.deaf = true;
    this.send(error ? Buffer.from(v1.ErrorDetail.encode(error.toDetail()).finish()) : NOTHING, KIND.end);
    this.socket.end().resume();
  }

  /**
   * Shows that this side lives, and hangs up when the other's sign is `lateMsMax` late: a host may vanish without a word. Pulses are
   * counted and not time, so that a stall of this process is not held against the other.
   */
  keepAlive(pulseMs: number, lateMsMax: number): void {
    const { socket } = this;
    this.timer?.cancel();
    const pulse = () => {
      this.keepAlive(pulseMs, lateMsMax);
      // A side that does not read cannot hear; it still sees whether its own bytes are taken.
      if (socket.isPaused() && !socket.writableNeedDrain) this.silentPulses = 0;
      const lateMs = (this.silentPulses++ - 1) * pulseMs;
      if (lateMs >= lateMsMax) socket.destroy(new Error("the other side is silent"));
      else if (performance.now() - this.sentMs > pulseMs / 2) this.send(NOTHING, KIND.pulse);
    };
    // The quick ones are those of members. Clients may be thousands, whose pulses must not come in one moment.
    this.timer = realScheduler.after(pulseMs, pulse, pulseMs < PULSE_MS ? "routine" : undefined);
  }

  private frame(bytes: Buffer, kind: number): void {
    if (this.deaf || this.socket.destroyed || kind === KIND.pulse) return;
    if (kind === KIND.message) return this.events.onMessage(bytes);
    if (kind !== KIND.end)
      return this.malformed(new HoldfastError(ErrorCode.INVALID_ARGUMENT, `no frame is of kind ${kind}`));
    this.deaf = true;
    this.events.onEnd(bytes.length === 0 ? null : errorIn(bytes));
  }

  private malformed(why: HoldfastError): void {
    if (this.deaf) return;
    this.deaf = true;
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
