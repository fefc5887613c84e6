import { decodeDescriptor } from "../../acl/descriptor.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { access } from "../../wire/access.js";
import { limits } from "../../wire/limits.js";
import type { Vfs, VfsStat } from "../../vfs/api.js";
import type { NodeCore } from "../core.js";
import { aclsIn, modesIn } from "../authorize.js";
import type { ModePermissions } from "../modes.js";
import type { Resolved, Wanted } from "../resolution.js";
import { resolve, resolveShare } from "../resolve.js";
import { digestOf } from "../effects/append.js";
import { removeFromWorkspaces } from "../effects/workspace.js";
import { dropHandle, takeHandle } from "../files/handles.js";
import { clientName, clientPath } from "../../vfs/paths.js";
import { type Call, handleOf, onHandle, position, type Reply } from "./call.js";
import { type EffectRequest, effectOnce, untilObservationHolds } from "./effect.js";
import { checkTime } from "./info.js";
import { checkedLength, queued, withoutConflict } from "./io.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { blockAllWrites, withWriteBarrier } from "./barrier.js";
import { atPath, isFileOf } from "../files/locate.js";
import { isOfAnotherUser, labelsFor } from "./modes.js";
import { encodedChange } from "./posix-change.js";

export const MAKES_DIRECTORY: Wanted = { use: "write", access: 0, creates: "directory" };
const WRITES_CONTENT: Wanted = { use: "write", access: access.writeData, creates: "file" };

/** Stages a piece of content that has no name yet. It is unlogged. */
export async function stageCall(core: NodeCore, call: Call, request: v1.IStageRequest): Promise<Reply> {
  const share = request.share ?? "";
  // Staged content outlives the call, so it is reached from the root.
  const vfs = resolveShare(core, core.identityOf(call.session), share, "write");
  const staged = stagedId(request.staged);
  if (request.discard) {
    const name = await core.staging.end(call.session, share, staged);
    const { home } = core.workspacesIn(share);
    await removeFromWorkspaces(vfs, clientPath(request.path ?? "").join("/"), name, home);
    return { done: {} };
  }
  const isDirectory = !!request.files?.length || !!request.folder;
  const { path, permissions } = await resolve(
    core,
    call,
    request,
    isDirectory ? MAKES_DIRECTORY : WRITES_CONTENT,
  );
  if (isDirectory) {
    const requested = request.folder ?? {};
    checkTime(requested.modified);
    const files = (request.files ?? []).map(stagedFile);
    const bytes = checkedLength(files.reduce((sum, { content }) => sum + content.length, 0));
    await queued(core, bytes, () =>
      core.staging.fill(call.session, vfs, { share, path, staged, files, requested }),
    );
    return files.length === 0 ? { done: {} } : { write: { written: bytes } };
  }
  if (request.copy)
    return copyCall(core, call, vfs, { share, path, staged }, request.copy, modesIn(permissions));
  const data = request.data ?? new Uint8Array(0);
  const offset = position(request.offset, "offset");
  checkedLength(data.length);
  position(offset + data.length, "end of the piece");
  await queued(core, data.length, () =>
    core.staging.write(call.session, vfs, { share, path, staged, offset, data }),
  );
  return { write: { written: data.length, offset } };
}

/** Stages what an open file holds, as if its client had read it and sent it back. */
async function copyCall(
  core: NodeCore,
  call: Call,
  vfs: Vfs,
  to: { readonly share: string; readonly path: string; readonly staged: Uint8Array },
  from: v1.IHandleId,
  modes: ModePermissions | null,
): Promise<Reply> {
  const source = handleOf(call.session, from);
  if (source.share !== to.share)
    throw new HoldfastError(ErrorCode.INVALID_PARAMETER, `${source.path} is in share ${source.share}`);
  return onHandle(core, call, source, "copy", () =>
    withoutConflict(source, 0, Number.MAX_SAFE_INTEGER, false, async () => {
      await atPath(core, source, async (path) => {
        const mode = await modes?.modeOfStagedCopy(path, to.path);
        await core.staging.copy(call.session, vfs, to, { path, fileId: source.record.fileId ?? "" }, mode);
      });
      return { done: {} };
    }),
  );
}

function stagedFile(given: v1.IStagedFile): v1.StagedFile {
  const file = v1.StagedFile.create(given);
  if (clientName(file.name).length === 1) return file;
  throw new HoldfastError(
    ErrorCode.OBJECT_NAME_INVALID,
    `${file.name}: a file of a new directory has a name, no path`,
  );
}

/** Gives content, staged or inline, its name: one effect, whatever its size. */
export async function putCall(core: NodeCore, call: Call, request: v1.IPutRequest): Promise<Reply> {
  const { restored } = request;
  if (restored) checkRestoring(call, request);
  const resolveNow = async () => {
    const seenRevision = core.revision;
    return { seenRevision, ...(await resolve(core, call, request, WRITES_CONTENT)) };
  };
  const first = await resolveNow();
  const { share, asked } = first;
  const length = position(request.size, "size");
  const content = request.staged?.length ? undefined : wholeContent(request.content, length);
  if (content === undefined) await core.staging.end(call.session, share, stagedId(request.staged));
  const handle = request.handle ? handleAt(call, first, request.handle) : undefined;
  const own = {
    context: null,
    parentLeaseKey: null,
    content: null,
    handle: null,
    insteadOf: null,
    restored: null,
  };
  const time = (await isOfAnotherUser(first)) ? { modifiedMs: 0, beforeEpochMs: 0, modifiedTicks: 0 } : {};
  // The effect gets the permissions in fields of its own.
  const original = request.original?.moved ? { moved: true } : null;
  const requested: Omit<EffectRequest, "path"> = {
    kind: v1.EffectKind.EFFECT_PUT,
    share,
    length,
    description: v1.PutRequest.encode({ ...request, ...own, ...time, original }).finish(),
    parentKey: request.parentLeaseKey ?? null,
    ...(request.ignoreCase ? { asked: { path: asked } } : {}),
    ...(handle === undefined ? {} : { handle }),
    ...(restored ? { posixAttributes: encodedChange(restored) } : {}),
    ...(content === undefined ? {} : { data: content, dataDigest: digestOf(content) }),
  };
  let tries = 0;
  const once = async (): Promise<Reply> => {
    const { vfs, path, stat, seenRevision, permissions } = tries++ === 0 ? first : await resolveNow();
    checkReplaceable(path, stat, request);
    if (stat === null) {
      const entry = { path, directory: false };
      const descriptor = await (restored?.descriptor?.length
        ? aclsIn(permissions)?.attributeOfNew(entry, decodeDescriptor(restored.descriptor))
        : aclsIn(permissions)?.attributeOfCopy(entry, request.original));
      const labels = await labelsFor(core, call, { permissions, path, stat }, false, {
        posix: restored?.posix ?? null,
        permissionBits: request.mode ?? 0,
        original: request.original ?? null,
      });
      return effectOnce(core, call, { ...requested, vfs, path, seenRevision, descriptor, labels });
    }
    // Each attempt raises the write barrier of the file that has the name then.
    const { fileId } = stat;
    return withWriteBarrier(core, call, share, fileId, async (file, hold) => {
      await blockAllWrites(file, hold);
      const sizeBefore = (await vfs.stat(path))?.size ?? 0;
      const beforePerform = () => file.writesEnded(0);
      return effectOnce(core, call, {
        ...requested,
        vfs,
        path,
        fileId,
        sizeBefore,
        seenRevision,
        beforePerform,
      });
    });
  };
  const run = () => queued(core, content?.length ?? 0, () => untilObservationHolds(core, call, once));
  const reply = await (handle === undefined ? run() : onHandle(core, call, handle, "put", run));
  if (handle !== undefined && handle.record.fileId !== handle.openFile.fileId) {
    // Another file has the name now, and the handle goes on with that.
    dropHandle(core, handle);
    const open = { status: v1.OpenResult.Status.DONE, handle: { ...handle.record, sole: false } };
    takeHandle(core, call.session, { open, revision: core.revision });
  }
  return reply;
}

function checkRestoring({ session }: Call, { restored, onlyNew, staged }: v1.IPutRequest): void {
  if (!session.record.posix || !session.identity?.isOperator)
    throw new HoldfastError(ErrorCode.ACCESS_DENIED, "only an operator's session puts a restored file");
  if (!onlyNew || staged?.length)
    throw new HoldfastError(
      ErrorCode.INVALID_PARAMETER,
      "a restored file needs only_new, and inline content",
    );
  for (const time of [restored?.modified, restored?.accessed, restored?.posix?.created]) checkTime(time);
}

function wholeContent(content: Uint8Array | null | undefined, size: number): Uint8Array {
  const length = checkedLength(content?.length ?? 0);
  if (length === size) return content ?? new Uint8Array(0);
  throw new HoldfastError(
    ErrorCode.INVALID_PARAMETER,
    `the content has ${length} bytes and not ${size}, and nothing was staged`,
  );
}

function handleAt(call: Call, { path, stat }: Resolved, id: v1.IHandleId): OpenHandle {
  const handle = handleOf(call.session, id);
  if (handle.path === path || (stat?.linkCount === 1 && isFileOf(handle.record, stat))) return handle;
  throw new HoldfastError(ErrorCode.INVALID_PARAMETER, `${path}: the handle is of ${handle.path}`);
}

/** Checks the name that a client has given to what it stages. */
export function stagedId(id: Uint8Array | null | undefined): Uint8Array {
  if (id?.length === limits.guidBytes) return id;
  throw new HoldfastError(
    ErrorCode.INVALID_PARAMETER,
    `staged content is named by ${limits.guidBytes} bytes, not ${id?.length ?? 0}`,
  );
}

function checkReplaceable(path: string, stat: VfsStat | null, { onlyNew, insteadOf }: v1.IPutRequest): void {
  if (insteadOf && stat?.fileId !== insteadOf)
    throw new HoldfastError(
      ErrorCode.PRECONDITION_FAILED,
      `${path}: another client has changed it meanwhile`,
    );
  if (stat === null) return;
  if (onlyNew) throw new HoldfastError(ErrorCode.OBJECT_NAME_COLLISION, `${path} exists already`);
  if (stat.directory) throw new HoldfastError(ErrorCode.FILE_IS_A_DIRECTORY, `${path}: it is a directory`);
  if (stat.readOnly)
    throw new HoldfastError(ErrorCode.ACCESS_DENIED, `${path} is read-only`, {
      next: "make it writable first: holdfast files attrib --writable PATH",
    });
}
