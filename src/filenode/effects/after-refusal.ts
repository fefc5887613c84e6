import { closing } from "../../runtime/closing.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs } from "../../vfs/api.js";
import { effectName, statIfThere } from "../../vfs/names.js";
import { readNote } from "./notes.js";
import { type Effect, type EffectOutcome, fateOf, orNobodyKnows, TakenBack } from "./outcome.js";
import { sameEntry } from "./same-entry.js";

/**
 * Storage rejected a step of an effect. That does not say that nothing was done: a server that lost its own response rejects
 * the repeat, and of two steps the first may stand. So the share is inspected by file ids, as after a crash: what is done
 * is brought to its end by `again`, what is not is taken back. Only then the rejection is true.
 */
export async function afterRefusal(
  vfs: Vfs,
  effect: Effect,
  refusal: unknown,
  again: () => Promise<EffectOutcome>,
): Promise<EffectOutcome> {
  if (refusal instanceof TakenBack || fateOf(refusal) !== "recorded") throw refusal;
  const look = () =>
    isDone(vfs, effect).catch((error: unknown) => {
      // Waiting does not help, and would block the path for good.
      if (error instanceof HoldfastError && error.code === ErrorCode.ACCESS_DENIED) return false;
      throw error;
    });
  if (await orNobodyKnows(effect, look)) return orNobodyKnows(effect, again);
  throw refusal;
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

/** With both names there only the first half is done, and the old name could not go: the new one is taken away again. */
async function isRenamed(vfs: Vfs, effect: Effect): Promise<boolean> {
  if (!(await stands(vfs, effect.targetPath, effect.fileId))) return false;
  if (!(await stands(vfs, effect.path, effect.fileId))) return true;
  const linkedBefore = effect.targetFileId === effect.fileId;
  if (!linkedBefore && !(await sameEntry(vfs, effect.path, effect.targetPath)))
    await vfs.unlink(effect.targetPath);
  return false;
}

/** A file that was to grow may have found free space for a part: it gets its old end back. */
async function isTruncated(vfs: Vfs, effect: Effect, length: number): Promise<boolean> {
  const stat = await vfs.stat(effect.path);
  if (stat === null || stat.fileId !== effect.fileId || stat.size === effect.sizeBefore) return false;
  if (stat.size === length) return true;
  if (length > effect.sizeBefore) {
    await closing(await vfs.open(effect.path, { write: true }), (file) => file.truncate(effect.sizeBefore));
  }
  return false;
}
