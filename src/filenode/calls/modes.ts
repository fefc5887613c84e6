/** What a share's modes mean for calls, beyond the access that `resolve()` checks. */
import { decodeDescriptor } from "../../acl/descriptor.js";
import { NOBODY } from "../../modes/rules.js";
import { access } from "../../wire/access.js";
import { Attribute } from "../../wire/attributes.js";
import type { VfsStat } from "../../vfs/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { fileOfStream, isRemoved } from "../../wire/paths.js";
import type { NodeCore } from "../core.js";
import { withReadOnly } from "../effects/attributes.js";
import { atPath, type Located } from "../files/locate.js";
import { entryOf } from "../permissions.js";
import { modesIn, modesOn, permissionsOn } from "../authorize.js";
import type { Caller, Resolved } from "../resolution.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { labelsIn } from "./posix-change.js";

const WRITE_BITS = 0o222;

/** The fields of a request that bear on the mode of a new entry. */
type Creating = Pick<v1.IOpenRequest, "posix" | "fileAttributes" | "descriptor"> &
  Pick<v1.IPutRequest, "original"> & { readonly permissionBits?: number };

/** For `EffectRecord.labels`. Null on a share without modes, and if nothing new gets the name. */
export async function labelsFor(
  core: NodeCore,
  { session }: Caller,
  { permissions, path, stat }: Pick<Resolved, "permissions" | "path" | "stat">,
  directory: boolean,
  { posix, fileAttributes, permissionBits, descriptor, original }: Creating,
): Promise<Uint8Array | null> {
  const modes = modesIn(permissions);
  if (modes === null || stat !== null || fileOfStream(path) !== null) return null;
  const entry = { path, directory };
  if (session.record.posix && posix)
    return v1.PosixAttributes.encode(
      await modes.labelsOfNew(entry, { ...labelsIn(posix), isMasked: true }),
    ).finish();
  const { mode = 0, uid = NOBODY.uid, gid = NOBODY.gid } = labelsIn(original?.posix);
  const labels = await modes.labelsOfNew(entry, {
    mode: permissionBits || posix?.mode || undefined,
    isMasked: false,
    security: descriptor?.length
      ? { given: decodeDescriptor(descriptor), sids: core.identityOf(session).sids }
      : undefined,
    original: original?.posix ? { mode, uid, gid, isMoved: !!original.moved } : undefined,
  });
  const isReadOnly = !directory && (fileAttributes ?? 0) & Attribute.READ_ONLY;
  return v1.PosixAttributes.encode(
    isReadOnly ? { ...labels, mode: labels.mode & ~WRITE_BITS } : labels,
  ).finish();
}

/** The read-only attribute keeps a file from being deleted, but with modes only by a user who could clear it first. */
export async function isKeptByReadOnly(
  file: Pick<Resolved, "permissions" | "path" | "stat">,
): Promise<boolean> {
  return !!file.stat?.readOnly && !(await isOfAnotherUser(file));
}

/**
 * With modes, the right to delete or rename comes from a directory, and the file may have left that since its open. So it is checked
 * again where the file is now. `targetPath`: where the replay of a rename finds it.
 */
export async function checkStillRemovable(
  core: NodeCore,
  caller: Caller,
  handle: OpenHandle,
  targetPath?: string,
): Promise<void> {
  if (core.aclMode(handle.share) !== "modes" || fileOfStream(handle.path) !== null) return;
  await atPath(core, handle, async (path) => {
    if (path === targetPath || isRemoved(path)) return;
    const modes = modesOn(core, caller, handle.share, handle.vfs);
    const entry = { path, directory: !!handle.record.directory };
    if ((await modes.reaches(path)) && (await modes.rightsTo(entry)) & access.delete) return;
    throw new HoldfastError(
      ErrorCode.ACCESS_DENIED,
      `/${handle.firstPath}: its present directory does not let you remove or rename it`,
    );
  });
}

/** The path to show for a handle whose file is at `path`. A move into a closed directory or to a hidden name is not shown. */
export async function shownPath(
  core: NodeCore,
  caller: Caller,
  handle: OpenHandle,
  path: string,
): Promise<string> {
  if (path === handle.firstPath || caller.session.record.posix) return path;
  if (isRemoved(path)) return handle.firstPath;
  if (core.aclMode(handle.share) !== "modes") return path;
  const modes = modesOn(core, caller, handle.share, handle.vfs);
  return (await modes.reaches(fileOfStream(path) ?? path)) ? path : handle.firstPath;
}

/** The read-only attribute stands for the owner's write bit. It does not stop root, nor a POSIX session whose modes are checked. */
export function isReadOnlyFor(core: NodeCore, caller: Caller, share: string, { readOnly }: VfsStat): boolean {
  if (!readOnly) return false;
  return core.aclMode(share) === "modes" ? !caller.session.record.posix : caller.authSys?.uid !== 0;
}

/** True if the share has modes, and they keep the caller from setting this file's mode and times. */
export async function isOfAnotherUser({
  permissions,
  path,
  stat,
}: Pick<Resolved, "permissions" | "path" | "stat">): Promise<boolean> {
  const modes = modesIn(permissions);
  return modes !== null && stat !== null && !(await modes.isOwnerOrRoot(entryOf(path, stat)));
}

/**
 * What is left of a change of attributes if the file is another user's. Clients set times after each upload, so that is no
 * error: the file keeps the time of its last write.
 */
export async function withinModes(
  core: NodeCore,
  caller: Caller,
  place: Pick<Resolved, "share" | "vfs">,
  locate: () => Promise<Located>,
  change: v1.ISetInfoRequest,
): Promise<v1.ISetInfoRequest | null> {
  if (core.aclMode(place.share) !== "modes") return change;
  const { path, stat } = await locate();
  if (!(await isOfAnotherUser({ permissions: await permissionsOn(core, caller, place), path, stat })))
    return change;
  const { readOnly } = change.basic ?? {};
  const attributes =
    typeof readOnly === "boolean"
      ? withReadOnly(stat.marks ?? 0, readOnly)
      : (change.attributes ?? (change.basic?.attributes || null));
  if (attributes === null) return null;
  if (stat.readOnly || attributes & Attribute.READ_ONLY)
    throw new HoldfastError(
      ErrorCode.ACCESS_DENIED,
      `/${path}: only its owner may change whether it is read-only`,
    );
  if (typeof readOnly === "boolean") return null;
  return change.basic ? { basic: { attributes, archived: change.basic.archived ?? null } } : change;
}
