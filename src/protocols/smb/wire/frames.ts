import { limits } from "../../../wire/limits.js";
import { frameMemory } from "../../../wire/piece.js";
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

  /** Where the rest of a message belongs that has begun: what is read there, and then taken, is not copied. */
  rest(): Buffer | undefined {
    return this.message?.subarray(this.messageBytes);
  }

  /** Keeps nothing of `chunk`. Throws MalformedMessage for an excessive length, before memory is allocated for it. */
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
    // Not from Node's pool: an open that keeps a few bytes of its CREATE would keep 8 KiB.
    this.message = length < limits.pieceBytesMax ? Buffer.allocUnsafeSlow(length) : frameMemory(length);
    this.messageBytes = 0;
    return rest;
  }

  private append(chunk: Buffer): Buffer {
    const message = this.message as Buffer;
    const isInPlace =
      chunk.buffer === message.buffer && chunk.byteOffset === message.byteOffset + this.messageBytes;
    const copied = isInPlace ? chunk.length : chunk.copy(message, this.messageBytes);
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
