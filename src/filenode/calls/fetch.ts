import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { access } from "../../wire/access.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { VfsStat } from "../../vfs/api.js";
import type { NodeCore } from "../core.js";
import { ALL_PARTS } from "../../acl/descriptor.js";
import { isInSnapshot, streamsDirectory } from "../../wire/paths.js";
import { aclsIn, checkStillReadable, wasAuthorized } from "../authorize.js";
import type { Resolved } from "../resolution.js";
import { resolve, resolveShare } from "../resolve.js";
import { fileInfo } from "../files/handles.js";
import { KernelGate } from "../../vfs/kernel-gate.js";
import type { Call, Reply } from "./call.js";
import { descriptorFor } from "./security.js";
import { mayReadUnlogged } from "./unlogged.js";

/** Files of one call that are open at once. */
const OPEN_AT_ONCE = 16;

/**
 * Reads a whole small file, or many of one directory. It is unlogged, so a file is returned only if an
 * exclusive open would be granted.
 */
export async function fetchCall(core: NodeCore, call: Call, request: v1.IFetchRequest): Promise<Reply> {
  const share = request.share ?? "";
  resolveShare(core, core.identityOf(call.session), share, "read");
  const forRestore = request.forRestore && call.session.identity?.isOperator;
  const fetch = async (path: string, bytesMax: number): Promise<v1.IFetchReply> => {
    const named = { share, path, ignoreCase: request.ignoreCase };
    const file = await resolve(core, call, named, { use: "read", access: access.readData });
    try {
      const reply = await fetchOne(core, file, bytesMax);
      return forRestore && reply.whole ? { ...reply, metadata: await metadataOf(core, call, file) } : reply;
    } finally {
      file.close();
    }
  };
  const path = request.path ?? "";
  const fetched = request.names?.length
    ? {
        files: await fetchMany(call, request.names, (name, bytesMax) =>
          fetch(path === "" ? name : `${path}/${name}`, bytesMax),
        ),
      }
    : await fetch(path, limits.chunkBytesMax);
  return { fetched };
}

async function metadataOf(core: NodeCore, call: Call, file: Resolved): Promise<v1.IFileMetadata> {
  const { vfs, share, path, permissions } = file;
  const streams = core.featuresOf(share).streams ? await vfs.list(streamsDirectory(path), "", 1) : null;
  return {
    hasStreams: !!streams?.names.length,
    descriptor: aclsIn(permissions) && (await descriptorFor(core, call, file, false, ALL_PARTS)),
  };
}

/** A client that does not get a file here requests it alone, and then gets the error. */
async function fetchMany(
  { trail }: Call,
  names: readonly string[],
  fetch: (name: string, bytesMax: number) => Promise<v1.IFetchReply>,
): Promise<v1.IFetchReply[]> {
  if (names.length > limits.pageMax)
    throw new HoldfastError(ErrorCode.LIMIT_EXCEEDED, `${names.length} files in one call`, {
      next: `ask for at most ${limits.pageMax} at a time`,
    });
  const gate = new KernelGate(OPEN_AT_ONCE);
  let bytesMax: number = limits.pieceBytesMax;
  const denied = new Map<string, string>();
  if (trail !== undefined) trail.denied = denied;
  const one = async (name: string): Promise<v1.IFetchReply> => {
    try {
      const reply = await fetch(name, bytesMax);
      const length = (reply.content?.length ?? 0) + (reply.metadata?.descriptor?.length ?? 0);
      if (length > bytesMax) return {};
      bytesMax -= length;
      return reply;
    } catch (error) {
      if (error instanceof HoldfastError && error.code === ErrorCode.ACCESS_DENIED)
        denied.set(name, error.message);
      return {};
    }
  };
  return Promise.all(
    names.map((name) =>
      gate.run(
        () => {},
        () => one(name),
      ),
    ),
  );
}

async function fetchOne(core: NodeCore, resolved: Resolved, bytesMax: number): Promise<v1.IFetchReply> {
  const { vfs, share, path } = resolved;
  const file = await vfs.open(path, { write: false });
  try {
    const before = await file.stat();
    if (!wasAuthorized(resolved, before)) return {};
    const info = fileInfo(path, before);
    const read = { share, path, fileId: before.fileId, shareMode: {} };
    if (before.size > bytesMax || !(await mayReadUnlogged(core, read, false))) return { info };
    // Neither the mode nor the content of a file in a snapshot can change.
    const isFixed = isInSnapshot(path);
    if (!isFixed) await checkStillReadable(resolved, before);
    const content = await file.read(0, before.size);
    const isOneVersion = content.length === before.size && (isFixed || isSame(before, await file.stat()));
    return isOneVersion ? { info, whole: true, content } : { info };
  } finally {
    await file.close();
  }
}

function isSame(before: VfsStat, after: VfsStat): boolean {
  return before.size === after.size && before.modifiedMs === after.modifiedMs;
}
