/** An effect that may need temporary names, which it keeps in a work directory. */
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs } from "../../vfs/api.js";
import { EFFECTS_DIRECTORY, parentOf } from "../../vfs/paths.js";
import { afterRejection } from "./after-rejection.js";
import { setAttributes } from "./attributes.js";
import { appendData, resolveAppend } from "./append.js";
import { createFile } from "./create.js";
import { removeOpen, replaceOpen } from "./keep-open.js";
import { createSpecial, setPosixAttributes } from "./posix.js";
import { makeDirectory } from "./make-directory.js";
import { continueOnCopy } from "./fence.js";
import { effectName, removeTemporary, stagedName } from "../../vfs/names.js";
import { type Effect, type EffectOutcome, type EffectRun } from "./outcome.js";
import { isStaged, putStaged, stagedOf } from "./put.js";
import { putSmall } from "./put-small.js";
import { deleteNamed } from "./remove.js";
import { linkNamed, renameNamed } from "./rename.js";
import { overwriteFile, supersedeFile, truncateFile } from "./replace.js";
import {
  inWorkspace,
  KnownWorkspaces,
  type Work,
  type Workspace,
  workspaceAt,
  workspacesOf,
} from "./workspace.js";

export function performInWorkspace(
  vfs: Vfs,
  effect: Effect,
  data: Uint8Array | undefined,
  how: EffectRun,
  known: KnownWorkspaces,
): Promise<EffectOutcome> {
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

export async function cleanWorkspaces(
  vfs: Vfs,
  effectId: number,
  record?: v1.IEffectRecord,
  known?: KnownWorkspaces,
): Promise<void> {
  const first = effectName(effectId, ALL[0]);
  const top = known?.found.get(first) ?? known?.home ?? "";
  known?.found.delete(first);
  const createsDirectory = record?.directory && record.kind === v1.EffectKind.EFFECT_CREATE;
  const kind = createsDirectory ? v1.EffectKind.EFFECT_MKDIR : record?.kind;
  const parts = record === undefined ? ALL : (LEFT[kind ?? 0] ?? []);
  if (parts.length === 0) return;
  const path = (kind === v1.EffectKind.EFFECT_LINK ? record?.targetPath : record?.path) ?? "";
  for (const workspace of await workspacesOf(vfs, path, top, known?.realms))
    for (const part of parts) await removeTemporary(workspace.vfs, effectName(effectId, part));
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
