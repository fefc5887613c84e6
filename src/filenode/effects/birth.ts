import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Vfs } from "../../vfs/api.js";
import { baseName, parentOf, RESERVED_PREFIX } from "../../vfs/paths.js";
import { ensureEffectsFolder, removeIfThere, statIfThere, unless } from "../../vfs/names.js";

/** Where what will stand at `path` is made: beside it, under a name that no client sees or may use. */
export function birthplace(path: string, own: string): string {
  const parent = parentOf(path);
  return `${parent === "" ? "" : `${parent}/`}${RESERVED_PREFIX}-${baseName(own)}`;
}

/**
 * Makes something new under the name `own`, with the group, access list and mode that the folder gives in which it is to
 * stand: so it is made there and moved away. A second run finds it at either place.
 */
export async function makeAsIn(
  vfs: Vfs,
  path: string,
  own: string,
  kind: "file" | "folder",
  folderMode?: number,
): Promise<void> {
  if ((await vfs.stat(own)) !== null) return;
  const made = birthplace(path, own);
  const make =
    kind === "folder" ? vfs.makeDirectory(made, folderMode) : vfs.create(made).then((file) => file.close());
  await unless(ErrorCode.OBJECT_NAME_COLLISION, make);
  try {
    await vfs.rename(made, own);
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    // Done, and only the answer was lost.
    if ((await vfs.stat(own)) !== null) return;
    await (kind === "folder" ? vfs.removeDirectory(made) : vfs.unlink(made));
    throw error;
  }
}

/**
 * Moves a name to `aside` in the effects folder, or beside itself where the storage does not rename that far. Answers where it is.
 * Null: a new name may need free space, and on a full share people delete to get some.
 */
export async function moveAside(vfs: Vfs, path: string, aside: string): Promise<string | null> {
  let place = aside;
  const move = async () => {
    await ensureEffectsFolder(vfs);
    if (await unless(ErrorCode.NOT_SAME_DEVICE, vfs.rename(path, aside))) return;
    place = birthplace(path, aside);
    await vfs.rename(path, place);
  };
  return (await unless(ErrorCode.DISK_FULL, move())) ? place : null;
}

/** Removes the name that an operation has beside `path`, if it is there. No sweep looks there. */
export async function removeBeside(vfs: Vfs, path: string, own: string): Promise<void> {
  const beside = birthplace(path, own);
  if ((await statIfThere(vfs, beside)) !== null) await removeIfThere(vfs, beside);
}
