import { ErrorCode } from "../../wire/errors.js";
import type { Vfs, VfsStat } from "../../vfs/api.js";
import { crashPoint } from "../crash-points.js";
import { EFFECTS_DIRECTORY, parentOf } from "../../vfs/paths.js";
import { removeOwnerRecord } from "../../vfs/owner-records.js";
import { unindex } from "../files/directory-index.js";
import {
  temporaryPathBeside,
  dropInodeRecord,
  graveOf,
  mayHaveOwnerRecord,
  removeBeside,
  unlinkName,
} from "./birth.js";
import { ensureEffectsDirectory, removeEmptyDirectory, removeIfThere, unless } from "../../vfs/names.js";
import type { Effect, EffectOutcome, EffectRun } from "./outcome.js";

const GONE: EffectOutcome = { fileId: "", size: 0, directory: false };

/**
 * Deletes the file or directory that the intent named, and no other. A file is first renamed to a hidden name beside itself and
 * identified there: an owner that was paused between stat and unlink would otherwise delete a new file of that name.
 */
export async function deleteNamed(vfs: Vfs, effect: Effect, how: EffectRun): Promise<EffectOutcome> {
  const grave = graveOf(effect.id);
  if (how === "resolve") {
    await removeBeside(vfs, effect.path, grave);
    await removeIfThere(vfs, grave);
  }
  const stat = await vfs.stat(effect.path, { bare: true });
  if (stat !== null && isMeant(effect, stat))
    await (stat.directory ? removeEmptyDirectory(vfs, effect.path) : deleteFile(vfs, effect));
  crashPoint("delete.unlinked");
  if (mayHaveOwnerRecord(stat)) await removeOwnerRecord(vfs, effect.path);
  await vfs.syncDirectory(parentOf(effect.path));
  crashPoint("delete.synced");
  if (effect.directory) await unindex(vfs, effect.path, effect.fileId);
  return GONE;
}

function isMeant({ fileId }: Effect, stat: VfsStat): boolean {
  return fileId === "" || stat.fileId === fileId;
}

async function deleteFile(vfs: Vfs, effect: Effect): Promise<void> {
  const beside = temporaryPathBeside(effect.path, graveOf(effect.id));
  // A new name may need free space, and on a full share users delete to get some.
  if (!(await unless(ErrorCode.DISK_FULL, vfs.rename(effect.path, beside)))) return vfs.unlink(effect.path);
  crashPoint("delete.moved");
  const moved = await vfs.stat(beside, { bare: true });
  if (moved === null) return;
  if (isMeant(effect, moved)) await dropInodeRecord(vfs, beside, moved);
  // Another file gets its name back. If the name has been taken again, the file is kept for the operator.
  if (
    isMeant(effect, moved) ||
    (await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.link(beside, effect.path)))
  )
    return unlinkName(vfs, beside, moved, effect.id);
  const lost = `${EFFECTS_DIRECTORY}/lost-${effect.id}`;
  await ensureEffectsDirectory(vfs);
  if (!(await unless(ErrorCode.NOT_SAME_DEVICE, vfs.rename(beside, lost))))
    await vfs.rename(beside, temporaryPathBeside(effect.path, lost));
}
