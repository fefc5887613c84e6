import { limits } from "../../../wire/limits.js";
import { MalformedMessage } from "./errors.js";

/** The Direct TCP transport header (MS-SMB2 2.1): a zero, and the length in three bytes. */
const HEAD = 4;
/** The largest payload, with its headers. */
const MESSAGE_MAX = limits.pieceBytesMax + 1024;

/** Splits the bytes of a socket into messages. */
export class Framer {
  private readonly head = Buffer.alloc(HEAD);
  private headBytes = 0;
  private message: Buffer | null = null;
  private messageBytes = 0;

  constructor(private readonly onMessage: (message: Buffer) => void) {}

  /** Throws MalformedMessage for an excessive length, before memory is allocated for it. */
  take(chunk: Buffer): void {
    for (let rest = chunk; rest.length > 0; )
      rest = this.message === null ? this.begin(rest) : this.append(rest);
  }

  private begin(chunk: Buffer): Buffer {
    let copied = 0;
    while (this.headBytes < HEAD && copied < chunk.length)
      this.head[this.headBytes++] = chunk[copied++] as number;
    if (this.headBytes < HEAD) return chunk.subarray(copied);
    this.headBytes = 0;
    const length = this.head.readUInt32BE();
    if (length > MESSAGE_MAX) throw new MalformedMessage(`a message of ${length} bytes`);
    const rest = chunk.subarray(copied);
    if (length === 0) return rest;
    if (rest.length >= length) {
      this.onMessage(rest.subarray(0, length));
      return rest.subarray(length);
    }
    this.message = Buffer.allocUnsafeSlow(length);
    this.messageBytes = 0;
    return rest;
  }

  private append(chunk: Buffer): Buffer {
    const message = this.message as Buffer;
    const copied = chunk.copy(message, this.messageBytes);
    this.messageBytes += copied;
    if (this.messageBytes === message.length) {
      this.message = null;
      this.onMessage(message);
    }
    return chunk.subarray(copied);
  }
}

/** The transport header for a message. */
export function frameOf(message: readonly Uint8Array[]): Buffer {
  const head = Buffer.alloc(HEAD);
  head.writeUInt32BE(message.reduce((sum, piece) => sum + piece.length, 0));
  return head;
}
