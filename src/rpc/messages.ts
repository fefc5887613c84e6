import type { Writable } from "node:stream";
import { promisify } from "node:util";
import { gunzip, inflate } from "node:zlib";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { limits } from "../wire/limits.js";
import { frameMemory } from "../wire/piece.js";

/** Before each message: its kind in one byte (for gRPC, 1 means compressed), and its length in four. */
const HEAD_BYTES = 5;

/** A response may be larger than a request, by the envelope around the data that a request asked for. */
export const RESPONSE_BYTES_MAX = limits.messageBytesMax + 65_536;

/** Takes messages out of the bytes of a stream, however those were segmented. */
export class MessageReader {
  private readonly head = Buffer.allocUnsafe(HEAD_BYTES);
  private headed = 0;
  private body: Buffer | null = null;
  private filled = 0;

  /** `reject` is called at the head of a message that is too large, and nothing should be taken after that. */
  constructor(
    private readonly onMessage: (bytes: Buffer, kind: number) => void,
    private readonly reject: (why: HoldfastError) => void,
    private readonly bytesMax: number = limits.messageBytesMax,
  ) {}

  /** Where the rest of a message belongs that has begun: what is read there, and then taken, is not copied. */
  rest(): Buffer | undefined {
    return this.body?.subarray(this.filled);
  }

  take(data: Buffer): void {
    for (let at = 0; at < data.length; ) {
      if (this.body === null) {
        while (this.headed < HEAD_BYTES && at < data.length) this.head[this.headed++] = data[at++] as number;
        if (this.headed < HEAD_BYTES) return;
        const length = this.head.readUInt32BE(1);
        if (length > this.bytesMax) return this.reject(tooLarge(`it brings a message of ${length} bytes`));
        this.body = frameMemory(length);
        this.filled = 0;
      }
      const taken = data.copy(this.body, this.filled, at);
      at += taken;
      this.filled += taken;
      if (this.filled < this.body.length) continue;
      const message = this.body;
      this.body = null;
      this.headed = 0;
      this.onMessage(message, this.head[0] as number);
    }
  }
}

function tooLarge(what: string): HoldfastError {
  return new HoldfastError(ErrorCode.LIMIT_EXCEEDED, what, {
    next: `keep each message within ${limits.messageBytesMax} bytes`,
  });
}

/** Up to here one buffer costs less than two writes. */
const SMALL = 16 * 1024;

/** Writes a message; false when the next had better wait for "drain". */
export function writeMessage(stream: Writable, bytes: Buffer, kind = 0): boolean {
  const isSmall = bytes.length <= SMALL;
  const head = Buffer.allocUnsafe(isSmall ? HEAD_BYTES + bytes.length : HEAD_BYTES);
  head[0] = kind;
  head.writeUInt32BE(bytes.length, 1);
  if (isSmall) {
    head.set(bytes, HEAD_BYTES);
    return stream.write(head);
  }
  stream.cork();
  stream.write(head);
  const isDrained = stream.write(bytes);
  stream.uncork();
  return isDrained;
}

const DECOMPRESS = new Map([
  ["gzip", promisify(gunzip)],
  ["deflate", promisify(inflate)],
]);

/** The content of a compressed message; throws HoldfastError. */
export async function decompress(bytes: Buffer, encoding: string): Promise<Buffer> {
  const open = DECOMPRESS.get(encoding) as ((bytes: Buffer, options: object) => Promise<Buffer>) | undefined;
  if (open === undefined)
    throw new HoldfastError(ErrorCode.NOT_SUPPORTED, `its messages are compressed with ${encoding}`, {
      next: "send them uncompressed, or with gzip",
    });
  try {
    return await open(bytes, { maxOutputLength: limits.messageBytesMax });
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === "ERR_BUFFER_TOO_LARGE")
      throw tooLarge(`it brings a message of more than ${limits.messageBytesMax} bytes, compressed`);
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `a message cannot be decompressed: ${message}`, {
      next: "see how the client encodes its calls",
    });
  }
}
