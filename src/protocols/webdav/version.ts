import { crc32 } from "node:zlib";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { readAhead } from "../../wire/read-ahead.js";
import { etagOf, modifiedOf } from "./conditions.js";
import { NoAnswer } from "./errors.js";
import type { Exchange } from "./exchange.js";
import type { Info, OpenFile } from "./files.js";
import type { Place } from "./places.js";

/** A file that was written so lately may be a log that still grows. */
const LATELY_MS = 60_000;
/** Up to this size such a file is read twice. A checksum takes as long as all the rest of a GET. */
const SUMMED_BYTES_MAX = 256 * 1024 * 1024;
const TRIES_MAX = 5;

/** What was read of a file may be partly old and partly new. */
export class Changed extends NoAnswer {
  constructor() {
    super("the file was changed while it was read");
  }
}

/** What a file held at one moment. */
export interface Version {
  readonly info: Info;
  /** Of all its bytes: then the file may grow while they are read. Without it, size and time have to stay. */
  readonly sum?: number;
}

/** Opens a file for `use`; again where it was changed meanwhile, as long as nothing is answered. Throws Changed. */
export async function reading(
  { files, response }: Exchange,
  place: Place,
  use: (file: OpenFile, again: boolean) => Promise<void>,
): Promise<void> {
  for (let tries = 1; ; tries++) {
    const file = await files.open(place, "read");
    try {
      return await use(file, tries > 1);
    } catch (error) {
      const replaced = error instanceof HoldfastError && error.code === ErrorCode.FILE_CLOSED;
      if (!(replaced || error instanceof Changed)) throw error;
      if (response.headersSent || tries === TRIES_MAX) throw new Changed();
    } finally {
      await file.close().catch(() => undefined);
    }
  }
}

/** The version of a file that is to be read whole. */
export async function versionOf({ server }: Exchange, file: OpenFile): Promise<Version> {
  const size = file.info.size ?? 0;
  const ageMs = server.runtime.clock.wallMs() - modifiedOf(file.info);
  if (ageMs > LATELY_MS || size > SUMMED_BYTES_MAX) return { info: file.info };
  let sum = 0;
  for await (const piece of pieces(file, 0, size)) sum = crc32(piece, sum);
  // Between the two readings: with the size of the open, a longer content that came since would be cut.
  const info = await file.stat();
  if ((info.size ?? 0) < size) throw new Changed();
  for await (const piece of pieces(file, size, info.size ?? 0)) sum = crc32(piece, sum);
  return { info, sum };
}

/** The bytes of a version. Throws Changed in place of the last piece: a client that has all bytes looks no further. */
export async function* bytesOf(
  file: OpenFile,
  version: Version,
  from = 0,
  to = version.info.size ?? 0,
): AsyncGenerator<Uint8Array> {
  let at = from;
  let sum = 0;
  for await (const piece of pieces(file, from, to)) {
    at += piece.length;
    if (version.sum !== undefined) {
      sum = crc32(piece, sum);
      if (at === to && sum !== version.sum) throw new Changed();
    } else if (at === to) await checkUnchanged(file);
    yield piece;
  }
}

/** Throws Changed where a file was written since it was opened. */
export async function checkUnchanged(file: OpenFile): Promise<void> {
  if (etagOf(await file.stat()) !== etagOf(file.info)) throw new Changed();
}

/** The bytes of an open file between two offsets, with the next ones on their way. */
export function pieces(file: OpenFile, from: number, to: number): AsyncGenerator<Uint8Array> {
  return readAhead(from, to, limits.pieceBytesMax, async (offset, length) => {
    const piece = await file.read(offset, length);
    if (piece.length < length) throw new Changed();
    return piece;
  });
}
