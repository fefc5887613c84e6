import { crc32 } from "node:zlib";
import { ErrorCode, HoldfastError } from "./errors.js";
import { num } from "./format.js";
import type { v1 } from "./index.js";

/** A file that was written this recently may be a log that still grows. */
export const GROWING_MS = 60_000;
const AHEAD = 4;

/** Size and write time. Without the file id: after a takeover a copy may stand in the file's place. */
export function versionOf({ size, modifiedMs, beforeEpochMs, modifiedTicks }: v1.IFileInfo): string {
  return `${num(size)}-${num(modifiedMs) - num(beforeEpochMs)}.${num(modifiedTicks)}`;
}

/** What was read is not one version of the file. */
export function changedWhileRead(path: string): HoldfastError {
  return new HoldfastError(ErrorCode.FILE_NOT_AVAILABLE, `${path} was changed while it was read`, {
    next: "read it again",
  });
}

/** An open file. */
export interface ReadableFile {
  /** As of the open. */
  readonly info: v1.IFileInfo;
  read(offset: number, length: number): Promise<Uint8Array>;
  stat(): Promise<v1.IFileInfo>;
}

/** The content of a file at one moment. */
export interface Version {
  readonly info: v1.IFileInfo;
  /** CRC-32 of all its bytes; the file may then grow while they are read. Without it, size and write time must not change. */
  readonly crc?: number;
}

export interface ReaderOptions {
  readonly chunkBytes: number;
  /** Reads in flight. */
  readonly ahead?: number;
  /** Makes the error for a file that has changed. */
  readonly changed: () => Error;
}

/** Tells whether the consumer got these bytes at this offset. */
export type Holds = (offset: number, chunk: Uint8Array) => Promise<boolean>;

/** Reads one version of a file that others may write meanwhile, or fails. It takes no lock, so it blocks no writer. */
export class VersionReader {
  constructor(
    private readonly file: ReadableFile,
    private readonly options: ReaderOptions,
  ) {}

  /** A range of a version. Throws in place of the last chunk: an HTTP client that has all bytes looks no further. */
  async *range(version: Version, from = 0, to = num(version.info.size)): AsyncGenerator<Uint8Array> {
    let at = from;
    let crc = 0;
    for await (const chunk of this.chunks(from, to)) {
      at += chunk.length;
      if (version.crc !== undefined) {
        crc = crc32(chunk, crc);
        if (at === to && crc !== version.crc) throw this.options.changed();
      } else if (at === to) await this.checkUnchanged(version.info);
      yield chunk;
    }
  }

  /**
   * The whole file, with what is appended meanwhile. If it has changed it is read a second time, and an error follows the last chunk
   * unless both passes agree. `holds` spares the checksum of the first pass.
   */
  async *whole(holds?: Holds): AsyncGenerator<Uint8Array> {
    const { info, crc } = yield* this.firstPass(holds === undefined);
    if (versionOf(info) === versionOf(this.file.info)) return;
    let at = 0;
    let again = 0;
    for await (const chunk of this.chunks(0, num(info.size))) {
      if (holds === undefined) again = crc32(chunk, again);
      else if (!(await holds(at, chunk))) throw this.options.changed();
      at += chunk.length;
    }
    if (again !== crc) throw this.options.changed();
  }

  /** A version of a growing file, for a caller that must announce the length first. It costs one pass. */
  async checksummed(): Promise<Version> {
    const pass = this.firstPass(true);
    for (;;) {
      const step = await pass.next();
      if (step.done) return step.value;
    }
  }

  async checkUnchanged(since = this.file.info): Promise<void> {
    if (versionOf(await this.file.stat()) !== versionOf(since)) throw this.options.changed();
  }

  /** The bytes between two offsets, with read-ahead. Only a short read is noticed. */
  async *chunks(from: number, to: number): AsyncGenerator<Uint8Array> {
    const { chunkBytes, ahead = AHEAD } = this.options;
    const window: Promise<Uint8Array>[] = [];
    for (let at = from; at < to; at += chunkBytes) {
      const next = this.exactly(at, Math.min(chunkBytes, to - at));
      // A consumer that stops early leaves reads that are not awaited.
      next.catch(() => undefined);
      if (window.push(next) >= ahead) yield await (window.shift() as Promise<Uint8Array>);
    }
    for (const chunk of window) yield await chunk;
  }

  private async exactly(offset: number, length: number): Promise<Uint8Array> {
    const chunk = await this.file.read(offset, length);
    if (chunk.length < length) throw this.options.changed();
    return chunk;
  }

  private async *firstPass(summed: boolean): AsyncGenerator<Uint8Array, Required<Version>> {
    const size = num(this.file.info.size);
    const head = yield* this.part(0, size, summed, 0);
    // The size is taken between the two passes: that of the open would truncate a longer content that has come since.
    const info = await this.file.stat();
    if (num(info.size) < size) throw this.options.changed();
    return { info, crc: yield* this.part(size, num(info.size), summed, head) };
  }

  private async *part(
    from: number,
    to: number,
    summed: boolean,
    before: number,
  ): AsyncGenerator<Uint8Array, number> {
    let crc = before;
    for await (const chunk of this.chunks(from, to)) {
      if (summed) crc = crc32(chunk, crc);
      yield chunk;
    }
    return crc;
  }
}

/** What an HTTP `Range` header asks of a file (RFC 9110, 14.1.2). Null: all of it, also in place of several ranges. */
export function rangeOf(
  header: string | undefined,
  size: number,
): { readonly from: number; readonly to: number } | "unsatisfiable" | null {
  const match = /^bytes= ?(\d*) ?- ?(\d*) ?$/i.exec(header?.replace(/\s+/g, " ") ?? "");
  if (match === null) return null;
  const [, first = "", last = ""] = match;
  if (first === "" && last === "") return null;
  const from = first === "" ? Math.max(0, size - Number(last)) : Number(first);
  const to = first === "" || last === "" ? size : Math.min(size, Number(last) + 1);
  if (first !== "" && last !== "" && Number(last) < from) return null;
  return from >= size ? "unsatisfiable" : { from, to };
}
