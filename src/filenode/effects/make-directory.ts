import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs } from "../../vfs/api.js";
import { crashPoint } from "../crash-points.js";
import { EFFECTS_DIRECTORY, parentOf } from "../../vfs/paths.js";
import { attributesOfNew } from "./attributes.js";
import { temporaryPathBeside, makeAsIn } from "./birth.js";
import {
  collision,
  effectName,
  ensureEffectsDirectory,
  removeDirectoryTree,
  stagedName,
  unless,
} from "../../vfs/names.js";
import { readNote, writeNote } from "./notes.js";
import type { Effect, EffectOutcome } from "./outcome.js";
import { protectNew, protectStaged } from "./descriptors.js";
import { labelStaged } from "./staged-labels.js";

/**
 * Creates a directory under the effect's temporary name, records its id in a note beside it, and renames it
 * into place. A directory has only one name, so the note tells later whether the directory at the target is
 * this effect's. A directory that was staged with its files is used instead of a new one.
 */
export async function makeDirectory(vfs: Vfs, effect: Effect): Promise<EffectOutcome> {
  const own = effectName(effect.id);
  const note = effectName(effect.id, ".id");
  await ensureEffectsDirectory(vfs);
  const noted = await readNote(vfs, note);
  const standing = await vfs.stat(effect.path);
  // The name may not be durable if its creator crashed before the fsync, and what is committed must survive a
  // power failure.
  if (noted !== "" && standing?.fileId === noted) return named(vfs, effect, noted);
  if (noted !== "" && (await vfs.stat(own)) === null) return done(noted);
  if (standing !== null) {
    for (const left of [own, temporaryPathBeside(effect.path, own)]) await removeDirectoryTree(vfs, left);
    throw collision(effect.path);
  }
  await (effect.description.length > 0
    ? take(vfs, effect, own)
    : makeAsIn(vfs, effect.path, own, "directory"));
  crashPoint("mkdir.temp");
  if (effect.description.length > 0) await protectStaged(vfs, own, effect);
  await protectNew(vfs, own, effect);
  const attributes = attributesOfNew(effect, true);
  if (effect.description.length > 0 && effect.labels.length > 0) await labelStaged(vfs, own, effect);
  else if (attributes !== null) await vfs.setAttributes(own, attributes);
  const fileId = (await vfs.stat(own))?.fileId ?? "";
  await writeNote(vfs, note, fileId);
  crashPoint("mkdir.marked");
  await vfs.rename(own, effect.path);
  crashPoint("mkdir.renamed");
  return named(vfs, effect, fileId);
}

async function take(vfs: Vfs, effect: Effect, own: string): Promise<void> {
  if ((await vfs.stat(own)) !== null) return;
  const staged = stagedName(effect.sessionId, effect.description);
  if (await unless(ErrorCode.OBJECT_NAME_NOT_FOUND, vfs.rename(staged, own))) return;
  throw new HoldfastError(ErrorCode.OBJECT_NAME_NOT_FOUND, `${effect.path}: its staged files are gone`, {
    next: "send them again",
  });
}

/** The directory has its name; this makes that durable. */
async function named(vfs: Vfs, effect: Effect, fileId: string): Promise<EffectOutcome> {
  await vfs.syncDirectory(parentOf(effect.path));
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
  crashPoint("mkdir.synced");
  return done(fileId);
}

function done(fileId: string): EffectOutcome {
  return { fileId, size: 0, directory: true, createAction: v1.CreateAction.CREATED };
}
