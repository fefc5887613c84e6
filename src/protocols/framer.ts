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
    for (let at = 0; at < chunk.length; )
      at = this.frame === null ? this.begin(chunk, at) : this.append(chunk, at, this.frame);
  }

  /** These two return where the chunk goes on. */
  private begin(chunk: Buffer, from: number): number {
    let at = from;
    while (this.headBytes < HEAD && at < chunk.length) this.head[this.headBytes++] = chunk[at++] as number;
    if (this.headBytes < HEAD) return at;
    this.headBytes = 0;
    const length = this.lengthOf(this.head.readUInt32BE());
    if (length === 0) return at;
    // Not from Node's pool: an open that keeps a few bytes of its request would keep 8 KiB.
    this.frame = length < limits.pieceBytesMax ? Buffer.allocUnsafeSlow(length) : frameMemory(length);
    this.frameBytes = 0;
    return at;
  }

  private append(chunk: Buffer, at: number, frame: Buffer): number {
    // Only a read that follows the frame's first can be in place.
    const isInPlace =
      at === 0 && chunk.buffer === frame.buffer && chunk.byteOffset === frame.byteOffset + this.frameBytes;
    const copied = isInPlace ? chunk.length : chunk.copy(frame, this.frameBytes, at);
    this.frameBytes += copied;
    if (this.frameBytes === frame.length) {
      this.frame = null;
      this.onFrame(frame);
    }
    return at + copied;
  }
}
