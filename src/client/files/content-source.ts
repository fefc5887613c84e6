/** What `writeFile` takes, cut into the pieces that it sends. */
import { isUint8Array } from "node:util/types";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { pieceOf } from "../../wire/piece.js";
import { checkBytes, invalid } from "../connection/arguments.js";
import { orAborted } from "../connection/race.js";

/** Bytes, text, a stream of pieces, or a local file that is open for reading, which costs least. */
export type Content = Uint8Array | string | AsyncIterable<Uint8Array> | Iterable<Uint8Array> | ReadableFile;

/** The pieces may be text too. `Content` leaves that out, since programs read values of that type. */
export type Source = Content | AsyncIterable<Part> | Iterable<Part>;

type Part = Uint8Array | string;

/** An open file as node:fs/promises has it. It is read from where it stands, and not closed. */
export interface ReadableFile {
  read(into: Uint8Array, at: number, length: number, position: null): Promise<{ readonly bytesRead: number }>;
}

/**
 * Pieces of exactly `chunk` bytes, the last one shorter, whatever the source's own pieces are; one at least. `spare`: pieces
 * that were sent, whose memory may be filled again. Throws at once for what is no content.
 */
export function cut(
  source: Source,
  chunk: number,
  spare: Uint8Array[],
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  if (typeof source === "string" || isUint8Array(source)) return sliced(bytesOf(source), chunk);
  const allocate = () => {
    const piece = spare.pop();
    return piece?.length === chunk ? piece : pieceOf(chunk);
  };
  // Other typed arrays can be iterated too.
  const isObject = typeof source === "object" && source !== null && !ArrayBuffer.isView(source);
  if (isObject && (Symbol.asyncIterator in source || Symbol.iterator in source))
    return untilAborted(gathered(source, allocate), signal);
  if (isObject && typeof source.read === "function") return untilAborted(read(source, allocate), signal);
  throw invalid("source", source, "a Uint8Array, a string, a stream of those, or a FileHandle");
}

function bytesOf(part: Part): Uint8Array {
  if (typeof part === "string") return new TextEncoder().encode(part);
  checkBytes("a piece of the source", part);
  return part;
}

async function* sliced(whole: Uint8Array, chunk: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < whole.length || at === 0; at += chunk) yield whole.subarray(at, at + chunk);
}

/** A source may be silent for ever, so nothing waits for its end. */
async function* untilAborted(
  pieces: AsyncGenerator<Uint8Array>,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  if (signal === undefined) return yield* pieces;
  try {
    for (;;) {
      const next = await orAborted(pieces.next(), signal);
      if (next.done) return;
      yield next.value;
    }
  } catch (error) {
    throw signal.aborted ? new HoldfastError(ErrorCode.CANCELLED, "the caller cancelled it") : error;
  } finally {
    pieces.return(undefined).catch(() => undefined);
  }
}

async function* gathered(
  parts: AsyncIterable<Part> | Iterable<Part>,
  allocate: () => Uint8Array,
): AsyncGenerator<Uint8Array> {
  let piece = allocate();
  let filled = 0;
  let any = false;
  for await (const given of parts) {
    const part = bytesOf(given);
    for (let at = 0; at < part.length; ) {
      const taken = part.subarray(at, at + piece.length - filled);
      piece.set(taken, filled);
      filled += taken.length;
      at += taken.length;
      if (filled < piece.length) continue;
      yield piece;
      any = true;
      piece = allocate();
      filled = 0;
    }
  }
  if (filled > 0 || !any) yield piece.subarray(0, filled);
}

async function* read(file: ReadableFile, allocate: () => Uint8Array): AsyncGenerator<Uint8Array> {
  for (let any = false; ; any = true) {
    const piece = allocate();
    let filled = 0;
    for (let ended = false; !ended && filled < piece.length; ) {
      const { bytesRead } = await file.read(piece, filled, piece.length - filled, null);
      filled += bytesRead;
      ended = bytesRead === 0;
    }
    if (filled > 0 || !any) yield piece.subarray(0, filled);
    if (filled < piece.length) return;
  }
}
