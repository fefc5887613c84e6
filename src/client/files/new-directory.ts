import type { Runtime } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { packsOf } from "../../wire/packs.js";
import { checkBytes, invalid } from "../connection/arguments.js";
import { type CallOptions, callOptions } from "../connection/call.js";
import type { SessionEngine } from "./engine.js";
import { parsePath } from "./paths.js";

/** A small file that comes with a new directory. */
export interface NewFile {
  readonly name: string;
  readonly content: Uint8Array;
  /** As in `WriteContentOptions`. */
  readonly mode?: number;
  readonly modifiedMs?: number;
}

/** What a new directory is to be. Nodes of an earlier version take no notice of it. */
export interface DirectoryOptions {
  /** Permission bits, less what its parent does not allow. The owner keeps all rights. */
  readonly mode?: number;
  readonly modifiedMs?: number;
}

/** What making a directory needs: a session's engine, and what one message may carry. */
export interface DirectoryMaker {
  readonly engine: SessionEngine;
  readonly runtime: Runtime;
  readonly chunkBytesMax: number;
}

/** Messages in progress at once. */
const AHEAD = 4;

/** Makes a directory with all its files, which stand there at once, or not at all. Each file fits into one message. */
export async function makeFilledDirectory(
  { engine, runtime, chunkBytesMax }: DirectoryMaker,
  directory: string,
  files: Iterable<NewFile>,
  options: CallOptions & DirectoryOptions & { readonly parentLeaseKey?: Uint8Array | null } = {},
): Promise<void> {
  const at = parsePath(directory);
  const staged = runtime.random.bytes(16);
  const stage = (body: v1.IStageRequest, bytes = 0) =>
    engine.call({
      body: { stage: { ...at, staged, ...body } },
      mutating: false,
      repeatable: true,
      bytes,
      options: callOptions(options),
    });
  const attributes = stagedDirectory(options);
  const inFlight = new Set<Promise<unknown>>();
  const errors: unknown[] = [];
  let isStaged = false;
  try {
    for (const pack of packsOf(checked(files), ({ content }) => content.length, chunkBytesMax)) {
      while (inFlight.size >= AHEAD) await Promise.race(inFlight);
      if (errors.length > 0) break;
      isStaged = true;
      const bytes = pack.reduce((sum, { content }) => sum + content.length, 0);
      const sent: Promise<unknown> = stage({ files: pack.map(stagedFile), folder: attributes }, bytes)
        .catch((error: unknown) => errors.push(error))
        .finally(() => inFlight.delete(sent));
      inFlight.add(sent);
    }
    await Promise.all(inFlight);
    if (errors.length > 0) throw errors[0];
    if (!isStaged && attributes !== null) {
      isStaged = Boolean((await stage({ folder: attributes })).done);
      // A node of an earlier version has staged an empty file.
      if (!isStaged) await stage({ discard: true });
    }
    const { parentLeaseKey = null } = options;
    const body = { makeDirectory: { ...at, parentLeaseKey, ...(isStaged ? { staged } : {}) } };
    await engine.call({ body, mutating: true, options });
  } catch (error) {
    const open = error instanceof HoldfastError && error.code === ErrorCode.OUTCOME_UNKNOWN;
    // What is not given up now goes with the session.
    if (isStaged && !open) void stage({ discard: true }).catch(() => undefined);
    throw error;
  }
}

/** A node takes a name that comes twice for a repeated message. */
function* checked(files: Iterable<NewFile>): Generator<NewFile> {
  const names = new Set<string>();
  for (const file of files) {
    checkBytes(`the content of ${file.name}`, file.content);
    if (names.has(file.name)) throw invalid("the name of two files", file.name, "a name for each");
    names.add(file.name);
    yield file;
  }
}

function stagedDirectory({ mode, modifiedMs }: DirectoryOptions): v1.IStagedFolder | null {
  if (mode === undefined && modifiedMs === undefined) return null;
  const ms = Math.round(modifiedMs ?? 0);
  return {
    mode: mode === undefined ? 0 : mode | 0o700,
    modified: modifiedMs === undefined ? null : { ms: Math.max(0, ms), beforeEpochMs: Math.max(0, -ms) },
  };
}

function stagedFile({ name, content, mode = 0, modifiedMs = 0 }: NewFile): v1.IStagedFile {
  const ms = Math.round(modifiedMs);
  return { name, content, mode, modifiedMs: Math.max(0, ms), beforeEpochMs: Math.max(0, -ms) };
}
