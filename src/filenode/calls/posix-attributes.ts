/** chmod, chown, truncate and utimes of a POSIX session, in one effect (semantics.md P5). */
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { isSpecial } from "../../vfs/special-files.js";
import type { NodeCore } from "../core.js";
import { fileInfo } from "../files/handles.js";
import { atPath, locate, type Located, mustLocate } from "../files/locate.js";
import { modesIn, permissionsOn } from "../authorize.js";
import type { Resolved } from "../resolution.js";
import { resolve } from "../resolve.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { blockAllWrites, withWriteBarrier } from "./barrier.js";
import { type Call, handleOf, needPosix, onHandle, position, type Reply } from "./call.js";
import { effectOnce, type EffectRequest, untilObservationHolds } from "./effect.js";
import { checkTime, missing } from "./info.js";
import { encodedChange, hasNoContent, labelsIn } from "./posix-change.js";
import { isReadOnlyFor } from "./modes.js";
import { entryOf } from "../permissions.js";
import { msOf } from "../effects/attributes.js";

/** The caller names the present time, so that a retry is the same call. */
const NOW_WITHIN_MS = 60_000;

/** The file to change, and the caller's rights to it. */
type Subject = Located &
  Pick<Resolved, "share" | "vfs" | "rights" | "permissions"> & { readonly handle?: OpenHandle };

export async function setAttributesCall(
  core: NodeCore,
  call: Call,
  request: v1.ISetAttributesRequest,
): Promise<Reply> {
  needPosix(call.session, "set_attributes");
  for (const time of [request.modified, request.accessed]) checkTime(time);
  const size = (request.size ?? null) === null ? null : position(request.size, "size");
  const { mode, uid, gid, created } = request.posix ?? {};
  const setsLabels = (mode ?? uid ?? gid ?? created ?? null) !== null;
  // Linux sends a time with each truncation.
  const ofAcl = size === null || setsLabels ? access.writeAttributes : 0;
  const neededOn = (share: string) =>
    (size === null ? 0 : access.writeData) | (core.aclMode(share) === "modes" ? 0 : ofAcl);
  if (request.handle) {
    const handle = handleOf(call.session, request.handle);
    const set = () =>
      apply(core, call, request, size, () => ofHandle(core, call, handle, neededOn(handle.share)));
    return onHandle(core, call, handle, size === null ? "stat" : "setEndOfFile", set, true);
  }
  const reply = await apply(core, call, request, size, async () => {
    const wanted = {
      use: "write",
      access: neededOn(request.share ?? ""),
      allowsRoot: true,
      isIo: true,
    } as const;
    const { share, vfs, path, stat, rights, permissions } = await resolve(core, call, request, wanted);
    if (stat === null) return missing(path);
    if (size !== null && isReadOnlyFor(core, call, share, stat) && !stat.directory)
      throw new HoldfastError(ErrorCode.ACCESS_DENIED, `${path} is read-only`);
    return { share, vfs, path, stat, rights, permissions };
  });
  return reply;
}

/** As for fchmod(2), any handle will do for labels and times: the permissions decide, as they do by path. */
async function ofHandle(core: NodeCore, call: Call, handle: OpenHandle, needed: number): Promise<Subject> {
  const { share, vfs, record } = handle;
  const check = async (path: string) =>
    (await permissionsOn(core, call, handle)).check(
      { path, directory: !!record.directory },
      needed,
      handle.access,
    );
  const permissions = core.aclMode(share) === "off" ? null : await permissionsOn(core, call, handle);
  const rights = permissions === null ? access.all : await atPath(core, handle, check);
  return { ...(await mustLocate(core, handle)), share, vfs, handle, rights, permissions };
}

/** The labels and times to set. Throws ACCESS_DENIED if modes forbid one of them. */
async function allowedChange(
  core: NodeCore,
  { permissions, path, stat, rights }: Subject,
  request: v1.ISetAttributesRequest,
  truncates: boolean,
): Promise<v1.ISetAttributesRequest> {
  const modes = modesIn(permissions);
  // Without that right only a truncation gets here, and leaves the time that the storage gives it.
  if (modes === null) return rights & access.writeAttributes ? request : {};
  const { posix, modified, accessed, timesAreNow } = request;
  const nowMs = core.options.runtime.clock.wallMs();
  const isGiven = (time: typeof modified) =>
    time && !(timesAreNow && Math.abs(msOf(time) - nowMs) <= NOW_WITHIN_MS);
  const touches = !truncates && (modified || accessed);
  const times =
    posix?.created || isGiven(modified) || isGiven(accessed) ? "given" : touches ? "now" : undefined;
  const mode = await modes.checkChange(entryOf(path, stat), { ...labelsIn(posix), times });
  return { ...request, posix: { ...posix, mode: mode ?? null } };
}

/** `size` is null if it stays. */
function apply(
  core: NodeCore,
  call: Call,
  request: v1.ISetAttributesRequest,
  size: number | null,
  find: () => Promise<Subject>,
): Promise<Reply> {
  return untilObservationHolds(core, call, async () => {
    const seenRevision = core.revision;
    const found = await find();
    const posixAttributes = encodedChange(await allowedChange(core, found, request, size !== null));
    const { share, path, vfs, stat, handle } = found;
    const { fileId, directory } = stat;
    const effect = {
      share,
      path,
      vfs,
      ...(handle && { handle }),
      fileId,
      directory,
      posixAttributes,
      seenRevision,
    };
    if (size === null) await effectOnce(core, call, { ...effect, kind: v1.EffectKind.EFFECT_SET_ATTRIBUTES });
    else if (directory) throw new HoldfastError(ErrorCode.FILE_IS_A_DIRECTORY, `${path}: it is a directory`);
    else if (isSpecial(stat)) throw hasNoContent(path);
    else await truncate(core, call, { ...effect, kind: v1.EffectKind.EFFECT_TRUNCATE, length: size }, find);
    // It is done, whatever has become of the file since.
    const record = handle?.record ?? { share, path, fileId };
    const now = await locate(core, { record, vfs }).catch(() => null);
    return now === null ? { done: {} } : { stat: { info: fileInfo(now.path, now.stat) } };
  });
}

function truncate(
  core: NodeCore,
  call: Call,
  effect: EffectRequest & { readonly fileId: string; readonly length: number },
  find: () => Promise<Subject>,
): Promise<Reply> {
  const { share, fileId, length } = effect;
  return withWriteBarrier(core, call, share, fileId, async (file, hold) => {
    await blockAllWrites(file, hold);
    file.barrier.narrow(hold, length);
    // If it is another file by now, the state rejects the intent.
    const sizeBefore = (await find()).stat.size;
    return effectOnce(core, call, { ...effect, sizeBefore, beforePerform: () => file.writesEnded(length) });
  });
}
