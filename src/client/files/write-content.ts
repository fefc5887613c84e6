import type { Clock, Runtime } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { isZeros } from "../../wire/same-bytes.js";
import type { DispositionOption } from "./access.js";
import { type CallOptions, callOptions } from "../connection/call.js";
import { cut, type Source } from "./content-source.js";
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
  source: Source,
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
  source: Source,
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
  const pieces = cut(source, chunk, spare, options.signal);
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
  source: Source,
  options: WriteContentOptions,
): Promise<number> {
  const { session } = client;
  const spare: Uint8Array[] = [];
  const pieces = cut(source, chunkOf(session, options), spare, options.signal);
  const handle = await session.open(file, {
    ...callOptions(options),
    disposition: options.disposition ?? "overwrite-if",
    access: "read-write",
  });
  let failed = true;
  try {
    const bytes = await pour(
      pieces,
      { ...options, from: 0, spare, clock: client.runtime.clock },
      (offset, piece) => handle.write(offset, piece, callOptions(options)),
    );
    const hasOldTail =
      handle.createAction === v1.CreateAction.OPENED && (handle.info.size ?? Infinity) > bytes;
    if (hasOldTail) await handle.truncate(bytes, callOptions(options));
    await handle.flush(callOptions(options));
    if (options.modifiedMs !== undefined && options.modifiedMs >= 0)
      await handle.setAttributes({ modifiedMs: Math.round(options.modifiedMs) }, callOptions(options));
    failed = false;
    return bytes;
  } finally {
    // The signal that has ended the writing must not keep the handle open.
    const { signal: _, ...unsignalled } = callOptions(options);
    const closing = handle.close(unsignalled);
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
