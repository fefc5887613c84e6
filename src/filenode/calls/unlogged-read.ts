import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { access } from "../../wire/access.js";
import type { NodeCore } from "../core.js";
import { checkStillReadable, wasAuthorized } from "../authorize.js";
import { resolve } from "../resolve.js";
import { fileInfo } from "../files/handles.js";
import { idKey } from "../ids.js";
import { type UnloggedHandle, Running } from "../sessions/sessions.js";
import { type Call, position, type Reply } from "./call.js";
import { checkedLength, endsAt, readCall } from "./io.js";
import { closeCall } from "./close.js";
import { openCall } from "./open.js";
import { stageCall } from "./put.js";
import { rangesCall } from "./sparse.js";
import { mayReadUnlogged, needsState } from "./unlogged.js";

/** Open at a time by one connection; further ones are ordinary handles. */
const UNLOGGED_MAX = 256;
/** What any reader may ask for. */
const QUIET_ACCESS =
  access.readData |
  access.readEa |
  access.readAttributes |
  access.readControl |
  access.synchronize |
  access.genericRead;

/**
 * Opens a file for an unlogged read: most reads concern no other client, so nothing is committed. If it could
 * conflict with another client, it is an ordinary open.
 */
export async function openUnlogged(core: NodeCore, call: Call, request: v1.IOpenRequest): Promise<Reply> {
  core.assertOwner(call.session);
  const { unloggedReads } = call.channel;
  const ordinary = { ...request, inPassing: false };
  if (!isQuiet(request) || unloggedReads.size >= UNLOGGED_MAX) return openCall(core, call, ordinary);
  const wanted = { use: "read", access: request.desiredAccess ?? 0, allowsRoot: true, isIo: true } as const;
  const resolved = await resolve(core, call, request, wanted);
  const { vfs, share, path, stat, rights } = resolved;
  // Such a handle reads, whatever it was opened for.
  if (stat === null || stat.directory || (rights & access.readData) === 0)
    return openCall(core, call, ordinary);
  const file = await vfs.open(path, { write: false });
  try {
    const opened = await file.stat();
    const { fileId } = opened;
    // Not from this node's local state: another client may have been granted a lease already.
    if (
      wasAuthorized(resolved, opened) &&
      (await mayReadUnlogged(core, { share, path, fileId, shareMode: SHARES_ALL }, false))
    ) {
      // A client that cached writes may have flushed them and closed the file meanwhile.
      const now = await file.stat();
      // An NFS client has had its open checked.
      if (!call.authSys?.isTrusted) await checkStillReadable(resolved, now);
      const id = core.options.runtime.random.bytes(limits.guidBytes);
      const asked = { ...ordinary, path, ignoreCase: false, disposition: v1.Disposition.OPEN };
      core.assertOwner(call.session);
      const running = new Running();
      unloggedReads.set(idKey(id), {
        request: asked,
        path,
        fileId: now.fileId,
        file,
        running,
        recorded: null,
      });
      return { open: replyOf(id, fileInfo(path, now)) };
    }
  } catch (error) {
    await file.close();
    throw error;
  }
  await file.close();
  return openCall(core, call, ordinary);
}

function replyOf(id: Uint8Array, info: v1.IFileInfo): v1.IOpenReply {
  return {
    handle: { persistent: id, volatile: VOLATILE },
    createAction: v1.CreateAction.OPENED,
    kind: v1.HandleKind.PLAIN,
    info,
    grantedAccess: access.readData | access.readAttributes,
  };
}

const VOLATILE = 1;
const SHARES_ALL = { read: true, write: true, delete: true };

function isQuiet(request: v1.IOpenRequest): boolean {
  const { shareMode, disposition } = request;
  if (disposition !== v1.Disposition.OPEN && disposition !== v1.Disposition.OPEN_IF) return false;
  if (needsState(request)) return false;
  if (!shareMode?.read || !shareMode.write || !shareMode.delete) return false;
  return ((request.desiredAccess ?? 0) & ~QUIET_ACCESS) === 0;
}

/** Serves a call on a handle that is not committed; null: the call is about another one. */
export function callUnlogged(core: NodeCore, call: Call, request: v1.IFileRequest): Promise<Reply> | null {
  const { unloggedReads } = call.channel;
  if (unloggedReads.size === 0) return null;
  const key = idKey(
    request.stage?.copy?.persistent ??
      (request.read ?? request.ranges ?? request.close ?? request.stat)?.handle?.persistent,
  );
  const read = unloggedReads.get(key);
  if (read === undefined) return null;
  if (!request.close) return use(core, call, read, request);
  unloggedReads.delete(key);
  return close(core, call, read);
}

async function use(
  core: NodeCore,
  call: Call,
  read: UnloggedHandle,
  request: v1.IFileRequest,
): Promise<Reply> {
  core.assertOwner(call.session);
  read.running.begin();
  try {
    // A copy needs a committed handle of its source: a file that replaces it meanwhile is not mistaken for it.
    if (request.stage) {
      read.recorded ??= record(core, call, read);
      return await stageCall(core, call, { ...request.stage, copy: await read.recorded });
    }
    if (request.ranges) {
      read.recorded ??= record(core, call, read);
      return await rangesCall(core, call, { ...request.ranges, handle: await read.recorded });
    }
    if (!request.read) return { stat: { info: fileInfo(read.path, await read.file.stat()) } };
    const offset = position(request.read.offset, "offset");
    const length = checkedLength(request.read.length ?? 0);
    const share = read.request.share ?? "";
    const unlogged = { share, path: read.path, fileId: read.fileId, shareMode: SHARES_ALL };
    if (read.recorded === null && !(await mayReadUnlogged(core, unlogged, true))) {
      read.recorded ??= record(core, call, read);
      read.recorded.catch(() => {
        read.recorded = null;
      });
    }
    if (read.recorded !== null)
      return await readCall(core, call, { ...request.read, handle: await read.recorded });
    const data = await core.pageCache.read(
      read.file,
      { share, fileId: read.fileId, deniesWrite: false },
      offset,
      length,
    );
    // A read from the page cache has brought the local state up to date. No event tells of writes under a delegation in time.
    if (read.file.cached && !(await mayReadUnlogged(core, unlogged, true)))
      return await use(core, call, read, request);
    const endOfFile =
      data.length < length || (!!call.session.record.posix && (await endsAt(read.file, offset + length)));
    core.assertOwner(call.session);
    return { read: { data, endOfFile } };
  } finally {
    read.running.end();
  }
}

/**
 * Converts it to a committed handle, as other handles may have been opened since. Fails if the file has lost
 * its name meanwhile.
 */
async function record(core: NodeCore, call: Call, read: UnloggedHandle): Promise<v1.IHandleId> {
  const { open } = await openCall(core, { ...call, request: null, replay: false }, read.request);
  const handle = open?.handle ?? {};
  if (open?.info?.fileId === read.fileId) return handle;
  await closeCall(core, { ...call, request: null }, { handle });
  throw new HoldfastError(ErrorCode.FILE_CLOSED, `${read.path}: another file has its name now`, {
    next: "open the file again",
  });
}

async function close(core: NodeCore, call: Call, read: UnloggedHandle): Promise<Reply> {
  await read.running.drained();
  await read.file.close();
  const handle = await read.recorded?.catch(() => undefined);
  if (handle !== undefined) return closeCall(core, { ...call, request: null }, { handle });
  core.assertOwner(call.session);
  return { close: {} };
}

/** The connection is gone. Committed handles end with it by themselves. */
export function closeUnlogged(unloggedReads: Map<string, UnloggedHandle>): void {
  for (const read of unloggedReads.values())
    void read.running.drained().then(async () => read.file.close().catch(() => undefined));
  unloggedReads.clear();
}
