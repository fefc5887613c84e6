import { limits } from "../wire/limits.js";
import { frameMemory } from "../wire/piece.js";

const HEAD = 4;

/** Splits the bytes of a socket into frames, each behind four bytes that tell its length. */
export class LengthFramer {
  private readonly head = Buffer.alloc(HEAD);
  private headBytes = 0;
  private frame: Buffer | null = null;
  private frameBytes = 0;

  constructor(
    /** Throws for an excessive length, before memory is allocated for it. */
    private readonly lengthOf: (head: number) => number,
    /** Not called for an empty frame. */
    private readonly onFrame: (frame: Buffer) => void,
  ) {}

  /** Where the rest of a frame belongs that has begun: what is read there, and then taken, is not copied. */
  rest(): Buffer | undefined {
    return this.frame?.subarray(this.frameBytes);
  }

  /** Keeps nothing of `chunk`. */
  take(chunk: Buffer): void {
    for (let rest = chunk; rest.length > 0; )
      rest = this.frame === null ? this.begin(rest) : this.append(rest);
  }

  private begin(chunk: Buffer): Buffer {
    let copied = 0;
    while (this.headBytes < HEAD && copied < chunk.length)
      this.head[this.headBytes++] = chunk[copied++] as number;
    if (this.headBytes < HEAD) return chunk.subarray(copied);
    this.headBytes = 0;
    const length = this.lengthOf(this.head.readUInt32BE());
    const rest = chunk.subarray(copied);
    if (length === 0) return rest;
    // Not from Node's pool: an open that keeps a few bytes of its request would keep 8 KiB.
    this.frame = length < limits.pieceBytesMax ? Buffer.allocUnsafeSlow(length) : frameMemory(length);
    this.frameBytes = 0;
    return rest;
  }

  private append(chunk: Buffer): Buffer {
    const frame = this.frame as Buffer;
    const isInPlace =
      chunk.buffer === frame.buffer && chunk.byteOffset === frame.byteOffset + this.frameBytes;
    const copied = isInPlace ? chunk.length : chunk.copy(frame, this.frameBytes);
    this.frameBytes += copied;
    if (this.frameBytes === frame.length) {
      this.frame = null;
      this.onFrame(frame);
    }
    return chunk.subarray(copied);
  }
}
