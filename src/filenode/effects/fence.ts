import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Vfs, VfsStat } from "../../vfs/api.js";
import { crashPoint } from "../crash-points.js";
import { EFFECTS_DIRECTORY, parentOf } from "../../vfs/paths.js";
import { syncFile } from "./create.js";
import {
  effectName,
  ensureEffectsDirectory,
  expectIdentity,
  removeIfThere,
  unless,
} from "../../vfs/names.js";
import type { Effect, EffectOutcome } from "./outcome.js";

/**
 * Puts a copy in the place of a file that a former owner may still be writing to: its writes in flight land
 * in the file that lost its name, which is never read (guarantees.md). Blocks are shared where the file
 * system can; elsewhere it costs reading and writing the file once.
 *
 * The copy is made under a name of its own first, then under the effect's: so a half copy is never taken for
 * a whole one.
 */
export async function continueOnCopy(vfs: Vfs, effect: Effect): Promise<EffectOutcome> {
  const second = effectName(effect.id, ".n");
  await ensureEffectsDirectory(vfs);
  const mine = (await vfs.stat(effectName(effect.id))) ?? (await makeCopy(vfs, effect));
  const standing = await vfs.stat(effect.path);
  if (standing?.fileId !== mine.fileId) {
    if (standing === null || standing.fileId !== effect.fileId)
      throw new HoldfastError(ErrorCode.FILE_NOT_AVAILABLE, `${effect.path}: another file has this name now`);
    await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.link(effectName(effect.id), second));
    crashPoint("fence.second-name");
    await vfs.rename(second, effect.path);
  }
  crashPoint("fence.renamed");
  await vfs.syncDirectory(parentOf(effect.path));
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
  crashPoint("fence.synced");
  return { fileId: mine.fileId, size: mine.size, directory: false };
}

async function makeCopy(vfs: Vfs, effect: Effect): Promise<VfsStat> {
  const work = effectName(effect.id, ".w");
  const source = await expectIdentity(vfs, effect.path, effect.fileId);
  await removeIfThere(vfs, work);
  await vfs.copy(effect.path, work);
  // Where the node may not give the file away, the fence still has to stand. An extended attribute that it cannot copy ends the effect.
  await vfs.adopt(work, effect.path);
  // Not the time of its birth: WebDAV knows a copy by that.
  const { readOnly, marks = 0, modifiedMs, modifiedTicks } = source;
  await vfs.setAttributes(work, { readOnly, marks, modifiedMs, modifiedTicks });
  await syncFile(vfs, work);
  crashPoint("fence.copied");
  await vfs.rename(work, effectName(effect.id));
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
  crashPoint("fence.named");
  const made = await vfs.stat(effectName(effect.id));
  if (made === null) throw new HoldfastError(ErrorCode.INTERNAL, `the copy of ${effect.path} is gone`);
  return made;
}
