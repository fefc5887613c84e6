/** The calls on names that only POSIX sessions have (semantics.md P6 to P9). */
import type { SpecialType } from "../../vfs/api.js";
import { asPosix } from "../../vfs/as-posix.js";
import { collision } from "../../vfs/names.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError, isTooLong } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { baseName, isRemoved } from "../../wire/paths.js";
import type { NodeCore } from "../core.js";
import { indexedPath } from "../files/directory-index.js";
import { staleFileId } from "../files/expected.js";
import { locate, pathsDuring } from "../files/locate.js";
import { closeDirectories, resolve, resolveShare } from "../resolve.js";
import { type Call, needPosix, type Reply } from "./call.js";
import { byPath } from "./names.js";
import { labelsOfNew } from "./posix-change.js";

export function symlinkCall(core: NodeCore, call: Call, request: v1.ISymlinkRequest): Promise<Reply> {
  needPosix(call.session, "symlink");
  const description = Buffer.from(request.target ?? "");
  if (description.length === 0 || description.includes(0))
    throw new HoldfastError(ErrorCode.INVALID_PARAMETER, "the target of the link is empty, or has a NUL");
  if (description.length >= limits.pathBytesMax)
    throw new HoldfastError(
      ErrorCode.OBJECT_NAME_INVALID,
      `the target of the link is longer than ${limits.pathBytesMax - 1} bytes`,
      { errno: "ENAMETOOLONG" },
    );
  return createSpecial(core, call, request, v1.EffectKind.EFFECT_SYMLINK, description);
}

export function mknodCall(core: NodeCore, call: Call, request: v1.IMknodRequest): Promise<Reply> {
  needPosix(call.session, "mknod");
  const type: SpecialType = request.socket ? "socket" : "fifo";
  return createSpecial(core, call, request, v1.EffectKind.EFFECT_MKNOD, Buffer.from(type));
}

function createSpecial(
  core: NodeCore,
  call: Call,
  request: v1.ISymlinkRequest | v1.IMknodRequest,
  kind: v1.EffectKind,
  description: Uint8Array,
): Promise<Reply> {
  return byPath(
    core,
    call,
    request,
    { use: "write", access: 0, creates: "file" },
    async ({ share, path, stat }) => {
      if (stat !== null && !call.replay) throw collision(path);
      const labels = labelsOfNew(core, call, request);
      return { kind, share, path, fileId: stat?.fileId ?? "", description, ...labels };
    },
  );
}

export async function locateCall(core: NodeCore, call: Call, request: v1.ILocateRequest): Promise<Reply> {
  needPosix(call.session, "locate");
  const fileId = request.fileId ?? "";
  const found = await findById(core, call, request.share ?? "", fileId);
  if (found === null) throw staleFileId(fileId);
  return { locate: found };
}

/** Null: the file is not found, or the caller may not stat it. Throws if a rename has taken it beyond the limits of a path. */
export async function findById(
  core: NodeCore,
  call: Call,
  share: string,
  fileId: string,
): Promise<v1.ILocateReply | null> {
  const vfs = asPosix(resolveShare(core, core.identityOf(call.session), share, "read"));
  if (fileId === "") return null;
  const leadsThere = (path: string) => reaches(core, call, { share, path }, fileId);

  const handles = await handlesOf(core, call, share, fileId);
  const own = handles.find(({ sessionId }) => sessionId === call.session.id);
  const handle = own ? { persistent: own.id ?? null, volatile: own.volatileId ?? 0 } : null;
  let removed = false;
  for (const record of new Map(handles.map((each) => [each.path, each])).values())
    for (let tries = 0, last = ""; tries < core.limits.observationTriesMax; tries++) {
      const path = (await locate(core, { record, vfs }))?.path;
      removed ||= isRemoved(path ?? "");
      if (path === undefined || path === last || isRemoved(path)) break;
      // A handle goes by the access that it was granted.
      if (record.path === own?.path || (await leadsThere(path))) return { path, handle };
      last = path;
    }
  if (removed) return { removed, handle };

  for (let tries = 0, last = ""; tries < core.limits.observationTriesMax; tries++) {
    const path = await indexedPath(vfs, fileId);
    if (path === null) break;
    if (await leadsThere(path)) return { path };
    // A rename changes the index after the storage, and its node may have died in between.
    const { error, effects } = await core.options.coordinator.query({ effects: { share, directory: path } });
    if (error) throw HoldfastError.fromDetail(error);
    const moves = (effects ?? []).flatMap((effect) => pathsDuring(effect, path));
    for (const moved of moves) if (await leadsThere(moved)) return { path: moved };
    if (path === last && moves.length === 0) break;
    last = path;
  }
  return null;
}

async function handlesOf(
  core: NodeCore,
  { session }: Call,
  share: string,
  fileId: string,
): Promise<v1.IHandleRecord[]> {
  const isOfFile = (record: v1.IHandleRecord) => record.share === share && record.fileId === fileId;
  const { error, handles } = await core.options.coordinator.query({ file: { share, path: fileId } });
  if (error) throw HoldfastError.fromDetail(error);
  const open = (handles ?? []).filter(
    (record) => isOfFile(record) && record.state === v1.HandleState.HANDLE_OPEN,
  );
  if (open.length > 0 || core.files.find(share, fileId) === undefined) return open;
  // The outcome of its create may be deferred still.
  return [...session.handles.values()].map(({ record }) => record).filter(isOfFile);
}

const NOT_REACHED: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.STALE_FILE_ID,
  ErrorCode.ACCESS_DENIED,
  ErrorCode.OBJECT_NAME_INVALID,
]);

/** True if a stat of this path would show the file to the caller. */
async function reaches(
  core: NodeCore,
  { session, authSys }: Call,
  named: { share: string; path: string },
  fileId: string,
): Promise<boolean> {
  const caller = { session, authSys, directories: [], expected: { fileId } };
  try {
    await resolve(core, caller, named, { use: "read", access: access.readAttributes, allowsRoot: true });
    return true;
  } catch (error) {
    if (error instanceof HoldfastError && NOT_REACHED.has(error.code) && !isTooLong(error)) return false;
    throw error;
  } finally {
    closeDirectories(caller);
  }
}

/** The hidden names that files have for their handles count as no links, and are no paths. */
export async function discountHiddenNames(
  core: NodeCore,
  share: string,
  infos: readonly v1.IFileInfo[],
): Promise<void> {
  const correct = async (info: v1.IFileInfo) => {
    const hidden = new Set([info.name ?? ""].filter(isRemoved));
    if (hidden.size > 0) Object.assign(info, { name: "", path: "" });
    if ((info.linkCount ?? 0) > 1) {
      const file = { share, path: info.fileId ?? "" };
      for (const { path } of (await core.options.coordinator.query({ stale: true, file })).handles ?? [])
        if (isRemoved(path ?? "")) hidden.add(baseName(path ?? ""));
    }
    info.linkCount = Math.max(0, (info.linkCount ?? 0) - hidden.size);
  };
  await Promise.all(infos.filter(mayHaveHiddenName).map(correct));
}

export function mayHaveHiddenName({ directory, linkCount, name }: v1.IFileInfo): boolean {
  return !directory && ((linkCount ?? 0) > 1 || isRemoved(name ?? ""));
}
