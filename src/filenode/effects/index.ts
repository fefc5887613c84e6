import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs } from "../../vfs/api.js";
import { asPosix } from "../../vfs/as-posix.js";
import { EFFECTS_DIRECTORY, parentOf } from "../../vfs/paths.js";
import { checkSyncable } from "../../vfs/permissions.js";
import { afterRejection } from "./after-rejection.js";
import { setAttributes } from "./attributes.js";
import { appendData, resolveAppend } from "./append.js";
import { createFile } from "./create.js";
import { canBeInPlace, createInPlace } from "./in-place.js";
import { removeOpen, replaceOpen } from "./keep-open.js";
import { createSpecial, setPosixAttributes } from "./posix.js";
import { makeDirectory } from "./make-directory.js";
import { continueOnCopy } from "./fence.js";
import { effectName, effectOfName, removeTemporary, stagedName } from "../../vfs/names.js";
import { type Effect, type EffectOutcome, type EffectRun, orOutcomeUnknown } from "./outcome.js";
import { isStaged, putStaged, stagedOf } from "./put.js";
import { putSmall } from "./put-small.js";
import { deleteNamed } from "./remove.js";
import { linkNamed, renameNamed } from "./rename.js";
import { overwriteFile, supersedeFile, truncateFile } from "./replace.js";
import {
  allWorkspaces,
  inWorkspace,
  KnownWorkspaces,
  removeFromWorkspaces,
  removeStrays,
  type Work,
  type Workspace,
  workspaceAt,
  workspacesOf,
} from "./workspace.js";

export type { EffectOutcome } from "./outcome.js";

/**
 * Does what an intent describes; `data` is what an append carries. Throws the reason when it could not be
 * done, and then nothing of it is left. After STORAGE_FAILED that is unknown: the effect stays pending until
 * it is resolved. `inPlace`: every node can finish a create or mkdir that has no temporary name (cluster
 * version 5).
 */
export async function performEffect(
  share: Vfs,
  record: v1.IEffectRecord,
  data?: Uint8Array,
  how: EffectRun = "first",
  known = new KnownWorkspaces(),
  inPlace = false,
): Promise<EffectOutcome> {
  const effect = new v1.EffectRecord(record) as Effect;
  const vfs = effect.posix ? asPosix(share) : share;
  if (how !== "resolve") await checkSyncable(vfs, effect);
  if (inPlace && canBeInPlace(effect)) {
    if (how === "resolve") await orOutcomeUnknown(effect, () => removeTemporaryNames(vfs, effect));
    return createInPlace(vfs, effect, how);
  }
  const run = async (there: Workspace) => {
    try {
      return await act(there, effect, how, data);
    } catch (error) {
      return afterRejection(there.vfs, effect, error, () => act(there, effect, "resolve", data));
    }
  };
  const work = workOf(effect, how);
  if (work === null) return run(workspaceAt(vfs, known.home));
  // Content may have been staged before its session moved here.
  const inputs = work.input === undefined ? [] : [work.input];
  const inherited = how === "resolve" ? [...work.names, ...inputs] : inputs;
  return inWorkspace(vfs, { ...work, inherited }, known, run);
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

/** Null for an effect that renames nothing into or out of the work directory, or that can do without. */
function workOf(effect: Effect, how: EffectRun): Work | null {
  const { kind, path, targetPath } = effect;
  const names = ALL.map((part) => effectName(effect.id, part));
  const isNew = how !== "resolve";
  const from = (input: string): Work => ({ path, names, input, isNew: false });
  switch (kind) {
    case v1.EffectKind.EFFECT_CREATE:
    case v1.EffectKind.EFFECT_SUPERSEDE:
      return { path, names, isNew };
    case v1.EffectKind.EFFECT_FENCE:
      // A search is cheaper than a copy in the wrong place.
      return { path, names, isNew: false };
    case v1.EffectKind.EFFECT_MKDIR:
      return effect.description.length > 0
        ? from(stagedName(effect.sessionId, effect.description))
        : { path, names, isNew };
    case v1.EffectKind.EFFECT_PUT:
      return isStaged(effect) ? from(stagedOf(effect)) : { path, names, isNew };
    case v1.EffectKind.EFFECT_LINK:
      return effect.replace ? { path: targetPath, names, isNew } : null;
    case v1.EffectKind.EFFECT_RENAME:
      return parentOf(targetPath) === EFFECTS_DIRECTORY ? { ...from(targetPath), isNew } : null;
    default:
      return null;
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
  inPlace = false,
): Promise<EffectOutcome> {
  return performEffect(vfs, record, undefined, "resolve", known, inPlace);
}

/** The temporary names that are still there when an effect of a kind is done. */
const LEFT: Partial<Record<v1.EffectKind, readonly string[]>> = {
  [v1.EffectKind.EFFECT_CREATE]: [""],
  [v1.EffectKind.EFFECT_SUPERSEDE]: ["", ".n"],
  [v1.EffectKind.EFFECT_MKDIR]: ["", ".id"],
  [v1.EffectKind.EFFECT_LINK]: [".n"],
  [v1.EffectKind.EFFECT_FENCE]: ["", ".n", ".w"],
  [v1.EffectKind.EFFECT_PUT]: ["", ".n"],
};
/** The note of a mkdir is removed first: without its directory it would mean that the mkdir is done. */
const ALL = [".id", "", ".n", ".d", ".w"];

/** Removes the temporary names of an effect whose outcome is recorded; without its record, all that it may have. */
export async function cleanEffect(
  vfs: Vfs,
  effectId: number,
  record?: v1.IEffectRecord,
  known?: KnownWorkspaces,
  inPlace = false,
): Promise<void> {
  const first = effectName(effectId, ALL[0]);
  const top = known?.found.get(first) ?? known?.home ?? "";
  known?.found.delete(first);
  if (inPlace && record !== undefined && canBeInPlace(record)) return;
  const createsDirectory = record?.directory && record.kind === v1.EffectKind.EFFECT_CREATE;
  const kind = createsDirectory ? v1.EffectKind.EFFECT_MKDIR : record?.kind;
  const parts = record === undefined ? ALL : (LEFT[kind ?? 0] ?? []);
  if (parts.length === 0) return;
  const path = (kind === v1.EffectKind.EFFECT_LINK ? record?.targetPath : record?.path) ?? "";
  for (const workspace of await workspacesOf(vfs, path, top, known?.realms))
    for (const part of parts) await removeTemporary(workspace.vfs, effectName(effectId, part));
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

function act(
  workspace: Workspace,
  effect: Effect,
  how: EffectRun,
  data: Uint8Array | undefined,
): Promise<EffectOutcome> {
  const { vfs } = workspace;
  const { kind } = effect;
  switch (kind) {
    case v1.EffectKind.EFFECT_CREATE:
      return effect.directory ? makeDirectory(vfs, effect) : createFile(vfs, effect, how);
    case v1.EffectKind.EFFECT_MKDIR:
      return makeDirectory(vfs, effect);
    case v1.EffectKind.EFFECT_OVERWRITE:
      return overwriteFile(vfs, effect, how);
    case v1.EffectKind.EFFECT_SUPERSEDE:
      return supersedeFile(vfs, effect, how);
    case v1.EffectKind.EFFECT_DELETE:
      return effect.keepsOpen ? removeOpen(vfs, effect, how !== "resolve") : deleteNamed(vfs, effect, how);
    case v1.EffectKind.EFFECT_RENAME:
      if (!effect.keepsOpen) return renameNamed(vfs, effect, how);
      return replaceOpen(vfs, effect, how !== "resolve", () => renameNamed(vfs, effect, how));
    case v1.EffectKind.EFFECT_SYMLINK:
    case v1.EffectKind.EFFECT_MKNOD:
      return createSpecial(vfs, effect, how);
    case v1.EffectKind.EFFECT_LINK:
      return linkNamed(vfs, effect);
    case v1.EffectKind.EFFECT_TRUNCATE:
      return (effect.posixAttributes.length > 0 ? setPosixAttributes : truncateFile)(vfs, effect);
    case v1.EffectKind.EFFECT_APPEND:
      return data === undefined ? resolveAppend(vfs, effect) : appendData(vfs, effect, data);
    case v1.EffectKind.EFFECT_FENCE:
      return continueOnCopy(vfs, effect);
    case v1.EffectKind.EFFECT_PUT:
      return isStaged(effect) ? putStaged(workspace, effect) : putSmall(workspace, effect, how, data);
    case v1.EffectKind.EFFECT_SET_ATTRIBUTES:
      return (effect.posixAttributes.length > 0 ? setPosixAttributes : setAttributes)(vfs, effect);
    case v1.EffectKind.EFFECT_HOLD:
      // What was made stands, and what was open has ended with its node.
      return Promise.resolve({ fileId: "", size: 0, directory: true });
    default:
      throw new HoldfastError(ErrorCode.NOT_SUPPORTED, `effect kind ${kind} is not known to this node`, {
        next: "update the node's software",
      });
  }
}
