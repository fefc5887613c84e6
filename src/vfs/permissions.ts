/** Asks the storage beforehand what it will deny the node's user, so that no success is promised that cannot be kept. */
import { access } from "../wire/access.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import type { Vfs, VfsStat } from "./api.js";
import { EFFECTS_DIRECTORY, parentOf } from "./paths.js";

/** A stat of real storage. `foreign`: the node does not own it, so the mode alone does not say what the node may do. */
export interface OwnedStat extends VfsStat {
  readonly foreign?: true;
}

const OWNER_READS = 0o400;
const OWNER_ALL = 0o700;
const STICKY = 0o1000;

const READS =
  access.readData | access.execute | access.genericRead | access.genericExecute | access.genericAll;
const WRITES = access.writeData | access.appendData | access.genericWrite | access.genericAll;

/** False: the node may do all that the open asks for, and `permittedOpen` would return it as it is. */
export function mayBeDenied(stat: OwnedStat, { deleteOnClose }: v1.IOpenRequest): boolean {
  return !!deleteOnClose || !isOwnAndReadable(stat);
}

/** The read-only attribute is judged by the state. */
function isOwnAndReadable({ foreign, mode }: OwnedStat): boolean {
  return !foreign && (mode & OWNER_READS) !== 0;
}

/**
 * What an open of something that exists may ask of the state. Throws ACCESS_DENIED for data that the node may not read or write, and
 * for a delete-on-close that it could not carry out. MAXIMUM_ALLOWED is reduced instead.
 */
export async function permittedOpen(
  vfs: Vfs,
  path: string,
  stat: OwnedStat,
  request: v1.IOpenRequest,
): Promise<v1.IOpenRequest> {
  // That is a name collision, whichever user owns the file.
  if (request.disposition === v1.Disposition.CREATE) return request;
  if (request.deleteOnClose) await checkDeletable(vfs, path, stat);
  if (isOwnAndReadable(stat)) return request;
  const asked = request.desiredAccess ?? 0;
  // The right to add to a directory is checked when something is added.
  const writes = !stat.directory && (asked & WRITES) !== 0;
  if (writes || (asked & READS) !== 0) await checkOpens(vfs, path, writes);
  if ((asked & access.maximumAllowed) === 0 || (await opens(vfs, path, !stat.directory))) return request;
  const data = access.writeData | access.appendData;
  const denied = (await opens(vfs, path, false)) ? data : data | access.readData | access.execute;
  return { ...request, desiredAccess: ((asked & ~access.maximumAllowed) | (access.all & ~denied)) >>> 0 };
}

/** Throws ACCESS_DENIED if the directory of `path` does not let the node remove it. */
export async function checkDeletable(vfs: Vfs, path: string, stat: OwnedStat): Promise<void> {
  const parent = await vfs.stat(parentOf(path), { bare: true });
  if (parent === null) return;
  await checkChangeable(vfs, parentOf(path), parent);
  if (guardsFiles(parent) && stat.foreign)
    throw new HoldfastError(
      ErrorCode.ACCESS_DENIED,
      `${path}: it belongs to another user, and its directory is sticky`,
    );
}

/** Throws ACCESS_DENIED if the node may not add and remove names in this directory. */
export async function checkChangeable(vfs: Vfs, path: string, stat: OwnedStat): Promise<void> {
  if (stat.foreign || (stat.mode & OWNER_ALL) !== OWNER_ALL) await checkOpens(vfs, path, true);
}

/** In a sticky directory only its owner and the file's may remove a file. */
export function guardsFiles(directory: OwnedStat): boolean {
  return (directory.mode & STICKY) !== 0 && directory.foreign === true;
}

/** A new or removed name cannot be made durable without an fsync of its directory, which needs the right to read that. */
export async function checkSyncable(vfs: Vfs, { kind, path, targetPath }: v1.IEffectRecord): Promise<void> {
  if (!CHANGES_NAMES.has(kind ?? 0)) return;
  const changed = kind === v1.EffectKind.EFFECT_LINK ? [targetPath] : [path, targetPath];
  for (const directory of new Set(changed.map((name) => parentOf(name ?? "")))) {
    if (directory === "" || directory === EFFECTS_DIRECTORY || (await vfs.prepareSync?.(directory))) continue;
    if (!(await opens(vfs, directory, false)))
      throw new HoldfastError(
        ErrorCode.ACCESS_DENIED,
        `${directory}: the node's user may not read this directory, so it cannot fsync a change there`,
      );
  }
}

const CHANGES_NAMES: ReadonlySet<v1.EffectKind> = new Set([
  v1.EffectKind.EFFECT_CREATE,
  v1.EffectKind.EFFECT_MKDIR,
  v1.EffectKind.EFFECT_SYMLINK,
  v1.EffectKind.EFFECT_MKNOD,
  v1.EffectKind.EFFECT_SUPERSEDE,
  v1.EffectKind.EFFECT_DELETE,
  v1.EffectKind.EFFECT_RENAME,
  v1.EffectKind.EFFECT_LINK,
  v1.EffectKind.EFFECT_FENCE,
  v1.EffectKind.EFFECT_PUT,
]);

/** That it is a directory is said only of one that the node may use so. What has gone meanwhile is found missing by the next step. */
const NO_REJECTION: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.FILE_IS_A_DIRECTORY,
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
]);

async function checkOpens(vfs: Vfs, path: string, write: boolean): Promise<void> {
  try {
    await (await vfs.open(path, { write })).close();
  } catch (error) {
    if (!(error instanceof HoldfastError) || !NO_REJECTION.has(error.code)) throw error;
  }
}

async function opens(vfs: Vfs, path: string, write: boolean): Promise<boolean> {
  try {
    await checkOpens(vfs, path, write);
    return true;
  } catch (error) {
    if (error instanceof HoldfastError && error.code === ErrorCode.ACCESS_DENIED) return false;
    throw error;
  }
}
