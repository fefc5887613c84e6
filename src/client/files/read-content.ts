import { changedWhileRead, VersionReader } from "../../wire/file-version.js";
import type { v1 } from "../../wire/index.js";
import { type CallOptions, callOptions } from "../connection/call.js";
import type { SessionEngine } from "./engine.js";
import type { Opener } from "./handle.js";
import { parsePath } from "./paths.js";
import { openReading } from "./reading.js";

/** How to read a whole file. */
export interface ReadContentOptions extends CallOptions {
  /** Bytes of one piece; default: the most that the server gives. */
  readonly chunkBytes?: number;
  /** Pieces asked for ahead. */
  readonly ahead?: number;
  /** As in `OpenOptions`: so long a reader that is away, or dead, keeps others from the file. */
  readonly timeoutMs?: number;
  /** Called before the first piece, with what the file is that is read. */
  readonly onOpened?: (info: v1.IFileInfo) => void;
  /**
   * True if the reader still holds these bytes as what it got for this place. It is asked when the file was changed meanwhile. Without
   * it a checksum is made of all that is read, whether it will be needed or not.
   */
  readonly holds?: (offset: number, piece: Uint8Array) => Promise<boolean>;
}

/** Bytes asked for ahead: enough to keep node, network and reader busy. */
const AHEAD_BYTES = 4 * 1024 * 1024;

/** The reading session, with what it stands on. */
export interface ReadingClient {
  readonly session: Opener & { readonly putsWhole: boolean };
  readonly engine: SessionEngine;
}

/**
 * Reads a file in order. What was yielded is one version of the file: if it was changed meanwhile in more than what was added
 * at its end, the last piece is followed by an error.
 */
export async function* readContent(
  client: ReadingClient,
  file: string,
  options: ReadContentOptions,
): AsyncGenerator<Uint8Array> {
  const small = client.session.putsWhole ? await fetched(client.engine, file, options) : null;
  if (small === null) return yield* readOpen(client, file, options);
  const chunk = options.chunkBytes ?? small.length;
  for (let at = 0; at < small.length; at += chunk) yield small.subarray(at, at + chunk);
}

/** A small file that is not open elsewhere, in one call; null for any other. */
async function fetched(
  engine: SessionEngine,
  file: string,
  options: ReadContentOptions,
): Promise<Uint8Array | null> {
  const response = await engine.call({ body: { fetch: parsePath(file) }, mutating: false, options });
  const { whole, info, content } = response.fetched ?? {};
  if (!whole) return null;
  options.onOpened?.(info ?? {});
  return content ?? new Uint8Array(0);
}

/** A small file as it was at one moment. */
export interface SmallFile {
  readonly info: v1.IFileInfo;
  readonly content: Uint8Array;
}

/** Small files of one directory in one call; what is large, open, or gone is left out. */
export async function readTogether(
  engine: SessionEngine,
  directory: string,
  names: readonly string[],
  options?: CallOptions,
): Promise<Map<string, SmallFile>> {
  const body = { fetch: { ...parsePath(directory), names: [...names] } };
  const { fetched } = await engine.call({ body, mutating: false, options });
  const came = new Map<string, SmallFile>();
  for (const [i, { whole, info, content }] of (fetched?.files ?? []).entries())
    if (whole) came.set(names[i] ?? "", { info: info ?? {}, content: content ?? new Uint8Array(0) });
  return came;
}

/** Any file, through a handle, with several reads in flight. */
async function* readOpen(
  { session, engine }: ReadingClient,
  file: string,
  options: ReadContentOptions,
): AsyncGenerator<Uint8Array> {
  const chunkBytes = Math.min(options.chunkBytes ?? session.chunkBytesMax, session.chunkBytesMax);
  const ahead = options.ahead ?? Math.ceil(AHEAD_BYTES / chunkBytes);
  const handle = await openReading(session, engine, file, callOptions(options), options.timeoutMs);
  try {
    options.onOpened?.(handle.info);
    const changed = () => changedWhileRead(file);
    yield* new VersionReader(handle, { chunkBytes, ahead, changed }).whole(options.holds);
  } finally {
    await handle.close();
  }
}
