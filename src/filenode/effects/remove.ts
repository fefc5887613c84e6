import { ErrorCode } from "../../wire/errors.js";
import type { Vfs } from "../../vfs/api.js";
import { crashPoint } from "../crash-points.js";
import { EFFECTS_FOLDER, parentOf } from "../../vfs/paths.js";
import { birthplace, moveAside, removeBeside } from "./birth.js";
import { effectName, removeEmptyFolder, removeIfThere, unless } from "../../vfs/names.js";
import type { Effect, EffectOutcome, EffectRun } from "./outcome.js";

const GONE: EffectOutcome = { fileId: "", size: 0, directory: false };

/**
 * Deletes the file or folder that the intent named, and no other. A file is first moved to the effect's own name and
 * looked at there: an owner that was paused between look and unlink would otherwise delete a new file of that name.
 */
export async function deleteNamed(vfs: Vfs, effect: Effect, how: EffectRun): Promise<EffectOutcome> {
  const grave = effectName(effect.id, ".d");
  const stat = await vfs.stat(effect.path);
  let place: string | null = null;
  if (stat !== null && (effect.fileId === "" || stat.fileId === effect.fileId)) {
    if (stat.directory) await removeEmptyFolder(vfs, effect.path);
    else place = await moveAway(vfs, effect, grave);
  }
  if (how === "resolve" || place === birthplace(effect.path, grave))
    await removeBeside(vfs, effect.path, grave);
  await vfs.syncDirectory(parentOf(effect.path));
  crashPoint("delete.synced");
  await removeIfThere(vfs, grave);
  crashPoint("delete.unlinked");
  return GONE;
}

/** Answers where the file was moved to, if anywhere. */
async function moveAway(vfs: Vfs, effect: Effect, grave: string): Promise<string | null> {
  const place = await moveAside(vfs, effect.path, grave);
  if (place === null) {
    await vfs.unlink(effect.path);
    return null;
  }
  crashPoint("delete.moved");
  const there = await vfs.stat(place);
  if (there === null || effect.fileId === "" || there.fileId === effect.fileId) return place;
  // It was another one after all: back with it. If the name was taken again meanwhile, it is kept for the operator.
  if (await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.link(place, effect.path))) return place;
  const lost = `${EFFECTS_FOLDER}/lost-${effect.id}`;
  await vfs.rename(place, place === grave ? lost : birthplace(effect.path, lost));
  return null;
}
