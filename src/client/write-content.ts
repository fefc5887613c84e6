import type { Clock, Runtime } from "../runtime/api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { pieceOf } from "../wire/piece.js";
import { isZeros } from "../wire/same-bytes.js";
import type { DispositionOption } from "./access.js";
import { type CallOptions, callOptions } from "./call.js";
import type { SessionEngine } from "./engine.js";
import type { Opener } from "./handle.js";
import { parsePath } from "./paths.js";

/** How to write a whole file. */
export interface WriteContentOptions extends CallOptions {
  readonly chunkBytes?: number;
  /** Pieces on their way at once. */
  readonly ahead?: number;
  /** Default "overwrite-if": creates the file or replaces its content. */
  readonly disposition?: DispositionOption;
  /** Called with the number of bytes that are durable so far. */
  readonly onProgress?: (bytes: number) => void;
  /** Permission bits for a file that is new, less what its directory does not allow. Default: the directory's. */
  readonly mode?: number;
  /** When the content was last changed, as Unix time; before 1970 below zero. Default: now. */
  readonly modifiedMs?: number;
}

/** Bytes, text, a stream of pieces, or a local file that is open for reading, which costs least. */
export type Content = Uint8Array | string | AsyncIterable<Uint8Array> | Iterable<Uint8Array> | ReadableFile;

/** An open file as node:fs/promises has it. It is read from where it stands, and not closed. */
export interface ReadableFile {
  read(into: Uint8Array, at: number, length: number, position: null): Promise<{ readonly bytesRead: number }>;
}

/** Of `writeFile`: these replace the whole content, and may so be done at once at the end. */
const WHOLE: ReadonlySet<DispositionOption> = new Set(["overwrite-if", "supersede", "create"]);

/** Bytes on their way at once, to begin with. */
const AHEAD_FIRST = 4 * 1024 * 1024;
/** As long as pieces come back this soon more are sent: a disk takes many of them with one sync. */
const SOON_MS = 400;
const AHEAD_MIN = 2 * 1024 * 1024;
const AHEAD_MAX = 12 * 1024 * 1024;

/** The writing session, with what it stands on. */
export interface WritingClient {
  readonly session: Opener & { readonly putsWhole: boolean };
  readonly engine: SessionEngine;
  readonly runtime: Runtime;
}

/**
 * Writes a whole file; durable when it resolves. The content takes its place at the end, at once: until then, and when
 * something fails, the old file stands there. Clusters that do not know that yet have it written in place.
 */
export function writeContent(
  client: WritingClient,
  file: string,
  source: Content,
  options: WriteContentOptions,
): Promise<number> {
  const { session } = client;
  const whole = session.putsWhole && WHOLE.has(options.disposition ?? "overwrite-if");
  return whole ? putWhole(client, file, source, options) : writeInPlace(client, file, source, options);
}

const NO_BYTES = new Uint8Array(0);

async function putWhole(
  { session, engine, runtime }: WritingClient,
  file: string,
  source: Content,
  options: WriteContentOptions,
): Promise<number> {
  const at = parsePath(file);
  const modifiedMs = Math.round(options.modifiedMs ?? 0);
  const put = async (size: number, content: v1.IPutRequest) => {
    const request: v1.IPutRequest = {
      ...at,
      ...content,
      size,
      mode: options.mode ?? 0,
      modifiedMs: Math.max(0, modifiedMs),
      beforeEpochMs: Math.max(0, -modifiedMs),
      onlyNew: options.disposition === "create",
    };
    const bytes = content.content?.length ?? 0;
    await engine.call({ body: { put: request }, mutating: true, bytes, options });
    return size;
  };
  const staged = runtime.random.bytes(16);
  const stage = async (offset: number, data: Uint8Array) => {
    const body = { stage: { ...at, staged, offset, data } };
    await engine.call({ body, mutating: false, repeatable: true, bytes: data.length, options });
  };
  let isStaged = false;
  const chunk = chunkOf(session, options);
  const spare: Uint8Array[] = [];
  const pieces = cut(source, chunk, spare);
  try {
    const first = await pieces.next();
    const all = first.done === true ? NO_BYTES : first.value;
    if (all.length < chunk) {
      await put(all.length, { content: all });
      options.onProgress?.(all.length);
      return all.length;
    }
    isStaged = true;
    // It goes alone: what can be rejected is rejected before more is sent.
    await stage(0, isZeros(all) ? NO_BYTES : all);
    options.onProgress?.(chunk);
    const size = await pour(
      pieces,
      { ...options, from: chunk, spare, clock: runtime.clock },
      async (offset, piece) => {
        // Left-out places are zeros, and take no room.
        if (!isZeros(piece)) await stage(offset, piece);
      },
    );
    return await put(size, { staged });
  } catch (error) {
    const open = error instanceof HoldfastError && error.code === ErrorCode.OUTCOME_UNKNOWN;
    // What is not given up now goes with the session.
    if (isStaged && !open)
      void engine
        .call({ body: { stage: { ...at, staged, discard: true } }, mutating: false, repeatable: true })
        .catch(() => undefined);
    throw error;
  } finally {
    await pieces.return(undefined);
  }
}

async function writeInPlace(
  client: WritingClient,
  file: string,
  source: Content,
  options: WriteContentOptions,
): Promise<number> {
  const { session } = client;
  const handle = await session.open(file, {
    ...callOptions(options),
    disposition: options.disposition ?? "overwrite-if",
    access: "read-write",
  });
  let failed = true;
  try {
    const spare: Uint8Array[] = [];
    const pieces = cut(source, chunkOf(session, options), spare);
    const bytes = await pour(
      pieces,
      { ...options, from: 0, spare, clock: client.runtime.clock },
      (offset, piece) => handle.write(offset, piece, callOptions(options)),
    );
    await handle.flush(callOptions(options));
    if (options.modifiedMs !== undefined && options.modifiedMs >= 0)
      await handle.setAttributes({ modifiedMs: Math.round(options.modifiedMs) }, callOptions(options));
    failed = false;
    return bytes;
  } finally {
    const closing = handle.close(callOptions(options));
    // After a failure the first error is the one to tell.
    await (failed ? closing.catch(() => undefined) : closing);
  }
}

function chunkOf(session: Opener, { chunkBytes }: WriteContentOptions): number {
  return Math.min(chunkBytes ?? session.chunkBytesMax, session.chunkBytesMax);
}

interface Pouring extends WriteContentOptions {
  /** So much is through already. */
  readonly from: number;
  /** Gets pieces that were sent. */
  readonly spare: Uint8Array[];
  readonly clock: Clock;
}

/** Sends pieces, several at once; resolves with the length of the whole. */
async function pour(
  pieces: AsyncIterable<Uint8Array>,
  { ahead, from, spare, clock, onProgress }: Pouring,
  send: (offset: number, piece: Uint8Array) => Promise<void>,
): Promise<number> {
  const window: Promise<Uint8Array>[] = [];
  let sent = from;
  let durable = from;
  let atOnce = AHEAD_FIRST;
  const oldest = async () => {
    const piece = (await window.shift()) as Uint8Array;
    durable += piece.length;
    spare.push(piece);
    onProgress?.(durable);
  };
  for await (const piece of pieces) {
    const sentMs = clock.monotonicMs();
    const taken = send(sent, piece).then(() => {
      const step = clock.monotonicMs() - sentMs < SOON_MS ? piece.length : -piece.length;
      atOnce = Math.min(AHEAD_MAX, Math.max(AHEAD_MIN, atOnce + step));
      return piece;
    });
    taken.catch(() => undefined);
    window.push(taken);
    sent += piece.length;
    while (ahead === undefined ? sent - durable >= atOnce : window.length >= ahead) await oldest();
  }
  while (window.length > 0) await oldest();
  return sent;
}

/**
 * Pieces of exactly `chunk` bytes, the last one shorter, whatever the source's own pieces are; one at least. `spare`: pieces
 * that were sent, whose memory may be filled again.
 */
async function* cut(source: Content, chunk: number, spare: Uint8Array[]): AsyncGenerator<Uint8Array> {
  const whole = typeof source === "string" ? new TextEncoder().encode(source) : source;
  if (whole instanceof Uint8Array) {
    for (let at = 0; at < whole.length || at === 0; at += chunk) yield whole.subarray(at, at + chunk);
    return;
  }
  const allocate = () => {
    const piece = spare.pop();
    return piece?.length === chunk ? piece : pieceOf(chunk);
  };
  yield* Symbol.asyncIterator in whole || Symbol.iterator in whole
    ? gathered(whole, allocate)
    : read(whole, allocate);
}

async function* gathered(
  parts: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  allocate: () => Uint8Array,
): AsyncGenerator<Uint8Array> {
  let piece = allocate();
  let filled = 0;
  let any = false;
  for await (const part of parts)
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
