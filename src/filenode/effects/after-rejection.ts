import { closing } from "../../runtime/closing.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs } from "../../vfs/api.js";
import { effectName, statIfThere } from "../../vfs/names.js";
import { readNote } from "./notes.js";
import { type Effect, type EffectOutcome, outcomeClassOf, orOutcomeUnknown, TakenBack } from "./outcome.js";
import { sameEntry } from "./same-entry.js";

/**
 * Storage rejected a step of an effect. It may still be partly done: a server that lost its own response
 * rejects the retry, and the first of two steps may have succeeded. So the share is inspected by file ids, as
 * after a crash: `again` completes what is done, and anything else is rolled back. Only then is the rejection
 * final.
 */
export async function afterRejection(
  vfs: Vfs,
  effect: Effect,
  rejection: unknown,
  again: () => Promise<EffectOutcome>,
): Promise<EffectOutcome> {
  if (rejection instanceof TakenBack || outcomeClassOf(rejection) !== "recorded") throw rejection;
  const inspect = () =>
    isDone(vfs, effect).catch((error: unknown) => {
      // Waiting does not help, and would block the path permanently.
      if (error instanceof HoldfastError && error.code === ErrorCode.ACCESS_DENIED) return false;
      throw error;
    });
  if (await orOutcomeUnknown(effect, inspect)) return orOutcomeUnknown(effect, again);
  throw rejection;
}

async function isDone(vfs: Vfs, effect: Effect): Promise<boolean> {
  const { kind } = effect;
  switch (effect.directory && kind === v1.EffectKind.EFFECT_CREATE ? v1.EffectKind.EFFECT_MKDIR : kind) {
    case v1.EffectKind.EFFECT_CREATE:
    case v1.EffectKind.EFFECT_FENCE:
    case v1.EffectKind.EFFECT_PUT:
      return stands(vfs, effect.path, (await idAt(vfs, effectName(effect.id))) ?? "");
    case v1.EffectKind.EFFECT_SUPERSEDE:
      return (
        (await stands(vfs, effect.path, (await idAt(vfs, effectName(effect.id))) ?? "")) ||
        isTruncated(vfs, effect, 0)
      );
    case v1.EffectKind.EFFECT_MKDIR:
      return stands(vfs, effect.path, await readNote(vfs, effectName(effect.id, ".id")));
    case v1.EffectKind.EFFECT_DELETE:
      return !(await stands(vfs, effect.path, effect.fileId));
    case v1.EffectKind.EFFECT_RENAME:
      return isRenamed(vfs, effect);
    case v1.EffectKind.EFFECT_LINK:
      return effect.targetFileId !== effect.fileId && stands(vfs, effect.targetPath, effect.fileId);
    case v1.EffectKind.EFFECT_OVERWRITE:
      return isTruncated(vfs, effect, 0);
    case v1.EffectKind.EFFECT_TRUNCATE:
      return isTruncated(vfs, effect, effect.length);
    default:
      return false;
  }
}

async function idAt(vfs: Vfs, path: string): Promise<string | null> {
  return (await statIfThere(vfs, path))?.fileId ?? null;
}

async function stands(vfs: Vfs, path: string, fileId: string): Promise<boolean> {
  return fileId !== "" && (await idAt(vfs, path)) === fileId;
}

/** If both names exist, only the link is done and the unlink failed: the new name is removed again. */
async function isRenamed(vfs: Vfs, effect: Effect): Promise<boolean> {
  if (!(await stands(vfs, effect.targetPath, effect.fileId))) return false;
  if (!(await stands(vfs, effect.path, effect.fileId))) return true;
  const linkedBefore = effect.targetFileId === effect.fileId;
  if (!linkedBefore && !(await sameEntry(vfs, effect.path, effect.targetPath)))
    await vfs.unlink(effect.targetPath);
  return false;
}

/** A file may have grown partly before space ran out: it is truncated to its old size. */
async function isTruncated(vfs: Vfs, effect: Effect, length: number): Promise<boolean> {
  const stat = await vfs.stat(effect.path);
  if (stat === null || stat.fileId !== effect.fileId || stat.size === effect.sizeBefore) return false;
  if (stat.size === length) return true;
  if (length > effect.sizeBefore) {
    await closing(await vfs.open(effect.path, { write: true }), (file) => file.truncate(effect.sizeBefore));
  }
  return false;
}
