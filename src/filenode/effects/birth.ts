import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Vfs, VfsStat } from "../../vfs/api.js";
import { baseName, parentOf, RESERVED_PREFIX } from "../../vfs/paths.js";
import { effectName, ensureEffectsDirectory, removeIfThere, statIfThere, unless } from "../../vfs/names.js";
import { isSpecial } from "../../vfs/special-files.js";

/** The temporary name for what will be at `path`: beside it, hidden from clients and reserved. */
export function temporaryPathBeside(path: string, own: string): string {
  const parent = parentOf(path);
  return `${parent === "" ? "" : `${parent}/`}${RESERVED_PREFIX}-${baseName(own)}`;
}

/**
 * Creates something under the name `own`, with the group, ACL and mode that it inherits from its final
 * directory: so it is created there and moved away. A second run finds it at either place.
 */
export async function makeAsIn(
  vfs: Vfs,
  path: string,
  own: string,
  kind: "file" | "directory",
  directoryMode?: number,
): Promise<void> {
  if ((await vfs.stat(own)) !== null) return;
  const made = temporaryPathBeside(path, own);
  const make =
    kind === "directory"
      ? vfs.makeDirectory(made, directoryMode)
      : vfs.create(made).then((file) => file.close());
  await unless(ErrorCode.OBJECT_NAME_COLLISION, make);
  try {
    await vfs.rename(made, own);
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    // Done, and only the response was lost.
    if ((await vfs.stat(own)) !== null) return;
    const removal = kind === "directory" ? vfs.removeDirectory(made) : vfs.unlink(made);
    if (await unless(ErrorCode.OBJECT_NAME_NOT_FOUND, removal)) throw error;
    throw new HoldfastError(ErrorCode.OBJECT_PATH_NOT_FOUND, `${path}: its directory was removed`);
  }
}

/** The temporary name of a file that is about to lose a name. */
export function graveOf(effectId: number): string {
  return effectName(effectId, ".d");
}

/**
 * NFS and FUSE clients keep an unlinked file that is open under a hidden name in the same directory, where listings would show it
 * and rmdir would fail. So such a name is first moved to `.holdfast`, if the storage renames that far and has the space.
 */
export async function unlinkName(vfs: Vfs, path: string, stat: VfsStat, effectId: number): Promise<void> {
  const grave = graveOf(effectId);
  const move = async () => {
    await ensureEffectsDirectory(vfs);
    await vfs.rename(path, grave);
    return grave;
  };
  const stay = (error: unknown) => {
    const { code } = HoldfastError.from(error);
    if (code === ErrorCode.NOT_SAME_DEVICE || code === ErrorCode.DISK_FULL) return path;
    throw error;
  };
  await vfs.unlink(stat.openHere ? await move().catch(stay) : path);
}

/** True for a symbolic link, FIFO or socket, as any session sees it. */
export function mayHaveOwnerRecord(stat: VfsStat | null): boolean {
  return isSpecial(stat) || stat?.link !== undefined;
}

/** True if an inode record may be kept for this name alone. */
export function isLastSpecialName(stat: VfsStat): boolean {
  return stat.linkCount === 1 && mayHaveOwnerRecord(stat);
}

/**
 * For a hidden name that is about to go. Afterwards it would be too late: the inode number may be that of a new file at once. A record
 * that stays only wastes space.
 */
export async function dropInodeRecord(vfs: Vfs, path: string, stat: VfsStat): Promise<void> {
  if (isLastSpecialName(stat))
    await vfs.setAttributes(path, { labels: {}, resetsLabels: true }).catch(() => undefined);
}

/** Removes the name that an operation has beside `path`, if it is there. No sweep goes there. */
export async function removeBeside(vfs: Vfs, path: string, own: string): Promise<void> {
  const beside = temporaryPathBeside(path, own);
  const stat = await statIfThere(vfs, beside);
  if (stat === null) return;
  await dropInodeRecord(vfs, beside, stat);
  await removeIfThere(vfs, beside);
}
