import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs } from "../../vfs/api.js";
import { asPosix } from "../../vfs/as-posix.js";
import { EFFECTS_DIRECTORY } from "../../vfs/paths.js";
import { checkSyncable } from "../../vfs/permissions.js";
import type { CreatedFile } from "../files/handle-file.js";
import { canBeInPlace, createInPlace } from "./in-place.js";
import { cleanWorkspaces, performInWorkspace } from "./in-workspace.js";
import { effectName, effectOfName } from "../../vfs/names.js";
import { type Effect, type EffectOutcome, type EffectRun, orOutcomeUnknown } from "./outcome.js";
import { allWorkspaces, KnownWorkspaces, removeFromWorkspaces, removeStrays } from "./workspace.js";

export type { EffectOutcome } from "./outcome.js";

/**
 * Does what an intent describes; `data` is what an append carries. Throws the reason when it could not be
 * done, and then nothing of it is left. After STORAGE_FAILED that is unknown: the effect stays pending until
 * it is resolved.
 */
export async function performEffect(
  share: Vfs,
  record: v1.IEffectRecord,
  data?: Uint8Array,
  how: EffectRun = "first",
  known = new KnownWorkspaces(),
  created?: CreatedFile,
): Promise<EffectOutcome> {
  const effect = new v1.EffectRecord(record) as Effect;
  const vfs = effect.posix ? asPosix(share) : share;
  if (how !== "resolve") await checkSyncable(vfs, effect);
  if (canBeInPlace(effect)) {
    if (how === "resolve") await orOutcomeUnknown(effect, () => removeTemporaryNames(vfs, effect));
    return createInPlace(vfs, effect, how, created);
  }
  return performInWorkspace(vfs, effect, data, how, known);
}

/** The effect may have begun below cluster version 5. What has reached its final name stays there. */
async function removeTemporaryNames(vfs: Vfs, { id, path }: Effect): Promise<void> {
  const names = [effectName(id, ".id"), effectName(id)];
  try {
    await removeStrays(vfs, { path, names, isNew: false }, false);
    for (const name of names) await removeFromWorkspaces(vfs, path, name);
  } catch (error) {
    // The effect itself meets these too, and ends with them.
    const { code } = HoldfastError.from(error);
    if (code !== ErrorCode.ACCESS_DENIED && code !== ErrorCode.OBJECT_PATH_NOT_FOUND) throw error;
  }
}

/**
 * Ends an effect that was left pending, by inspecting the storage: completes it, or rolls it back and throws
 * why. Running it twice, or beside a late original, does no more than running it once (semantics.md C4).
 */
export function resolveEffect(
  vfs: Vfs,
  record: v1.IEffectRecord,
  known?: KnownWorkspaces,
): Promise<EffectOutcome> {
  return performEffect(vfs, record, undefined, "resolve", known);
}

/** Removes the temporary names of an effect whose outcome is recorded; without its record, all that it may have. */
export function cleanEffect(
  vfs: Vfs,
  effectId: number,
  record?: v1.IEffectRecord,
  known?: KnownWorkspaces,
): Promise<void> {
  return record && canBeInPlace(record) ? Promise.resolve() : cleanWorkspaces(vfs, effectId, record, known);
}

/**
 * Removes the temporary names of effects whose node crashed between outcome and cleanup. The names are listed
 * before the pending effects are queried: a name is created only after its intent is committed, so an effect
 * that is not pending then is complete.
 */
export async function cleanLeftovers(
  vfs: Vfs,
  pendingNow: () => Promise<ReadonlySet<number>>,
): Promise<number> {
  let cleaned = 0;
  for (const workspace of await allWorkspaces(vfs))
    cleaned += await cleanWorkspace(workspace.vfs, pendingNow);
  return cleaned;
}

async function cleanWorkspace(vfs: Vfs, pendingNow: () => Promise<ReadonlySet<number>>): Promise<number> {
  const found = new Set<number>();
  for await (const names of vfs.names(EFFECTS_DIRECTORY))
    for (const name of names) found.add(effectOfName(name) ?? -1);
  found.delete(-1);
  if (found.size === 0) return 0;
  const pending = await pendingNow();
  let cleaned = 0;
  for (const id of found) {
    if (pending.has(id)) continue;
    await cleanEffect(vfs, id);
    cleaned += 1;
  }
  return cleaned;
}
