import { constants } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { limits } from "../../wire/limits.js";

/** Disks take whole blocks only, from memory that begins where a page does. */
const BLOCK = 4096;
const IN_FLIGHT_MAX = 4;

type Write = (piece: Uint8Array, offset: number) => Promise<void>;

/**
 * Writes the bulk of a large download straight to the disk. In the cache it would push out what other programs need, and finding
 * memory for it costs more than fetching it. What the system does not take that way is written as usual.
 */
export class PastCache {
  private readonly file: Promise<FileHandle | null>;
  /** Each resolves with its memory, which is free then. */
  private readonly inFlight: Promise<Uint8Array>[] = [];
  private rejected = false;

  constructor(
    path: string,
    private readonly asUsual: Write,
  ) {
    // Where there is no such flag, this is one more descriptor.
    this.file = open(path, constants.O_WRONLY | constants.O_NOFOLLOW | constants.O_DIRECT).catch(() => null);
  }

  /** Resolves when the next piece may come; what went wrong with this one may be told later. */
  async write(piece: Uint8Array, offset: number): Promise<void> {
    const file = await this.file;
    const fits = piece.length === limits.pieceBytesMax && offset % BLOCK === 0;
    if (file === null || this.rejected || !fits) {
      await this.written();
      return this.asUsual(piece, offset);
    }
    const memory =
      (this.inFlight.length === IN_FLIGHT_MAX && (await this.inFlight.shift())) || pages(piece.length);
    memory.set(piece);
    const writing = this.toDisk(file, memory, offset);
    writing.catch(() => undefined);
    this.inFlight.push(writing);
  }

  /** Resolves when all is written; rejects when something could not be. */
  async written(): Promise<void> {
    await Promise.all(this.inFlight.splice(0));
  }

  async close(): Promise<void> {
    await (await this.file)?.close();
  }

  private async toDisk(file: FileHandle, memory: Uint8Array, offset: number): Promise<Uint8Array> {
    // The next write is in the kernel already when one ends, or the disk would wait for the event loop. More threads would only spin.
    await this.inFlight.at(-2);
    const taken = await file.write(memory, 0, memory.length, offset).catch(() => null);
    if (taken?.bytesWritten !== memory.length) {
      this.rejected = true;
      await this.asUsual(memory, offset);
    }
    return memory;
  }
}

/** Memory that may grow is given in whole pages. */
function pages(length: number): Uint8Array {
  return new Uint8Array(new ArrayBuffer(length, { maxByteLength: length }), 0, length);
}
