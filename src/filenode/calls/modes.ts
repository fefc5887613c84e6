/** What a share's modes mean for calls, beyond the access that `resolve()` checks. */
import { Attribute } from "../../wire/attributes.js";
import type { VfsStat } from "../../vfs/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { fileOfStream } from "../../wire/paths.js";
import type { NodeCore } from "../core.js";
import { mustLocate } from "../files/locate.js";
import { entryOf } from "../permissions.js";
import { modesIn, permissionsOn } from "../authorize.js";
import type { Caller, Resolved } from "../resolution.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { labelsIn } from "./posix-change.js";

const READ_ONLY_MODE = 0o444;

/** The fields of a request that bear on the mode of a new entry. */
type Creating = Pick<v1.IOpenRequest, "posix" | "fileAttributes"> & { readonly permissionBits?: number };

/** For `EffectRecord.labels`. Null on a share without modes, and if nothing new gets the name. */
export async function labelsFor(
  { session }: Caller,
  { permissions, path, stat }: Pick<Resolved, "permissions" | "path" | "stat">,
  directory: boolean,
  { posix, fileAttributes, permissionBits }: Creating,
): Promise<Uint8Array | null> {
  const modes = modesIn(permissions);
  if (modes === null || stat !== null || fileOfStream(path) !== null) return null;
  const isReadOnly = !directory && (fileAttributes ?? 0) & Attribute.READ_ONLY;
  const asked =
    session.record.posix && posix
      ? { ...labelsIn(posix), isMasked: true }
      : { mode: isReadOnly ? READ_ONLY_MODE : permissionBits || posix?.mode || undefined, isMasked: false };
  return v1.PosixAttributes.encode(await modes.labelsOfNew({ path, directory }, asked)).finish();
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
  handle: OpenHandle,
  change: v1.ISetInfoRequest,
): Promise<v1.ISetInfoRequest | null> {
  if (core.aclMode(handle.share) !== "modes") return change;
  const { path, stat } = await mustLocate(core, handle);
  if (!(await isOfAnotherUser({ permissions: await permissionsOn(core, caller, handle), path, stat })))
    return change;
  const attributes = change.attributes ?? (change.basic?.attributes || null);
  if (attributes === null) return null;
  if (stat.readOnly || attributes & Attribute.READ_ONLY)
    throw new HoldfastError(
      ErrorCode.ACCESS_DENIED,
      `/${path}: only its owner may change whether it is read-only`,
    );
  return change.basic ? { basic: { attributes, archived: change.basic.archived ?? null } } : change;
}
