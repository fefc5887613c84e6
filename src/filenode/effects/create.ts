import { closing } from "../../runtime/closing.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs } from "../../vfs/api.js";
import { crashPoint } from "../crash-points.js";
import { EFFECTS_DIRECTORY, parentOf } from "../../vfs/paths.js";
import { attributesOfNew } from "./attributes.js";
import { makeAsIn } from "./birth.js";
import { collision, effectName, ensureEffectsDirectory, unless } from "../../vfs/names.js";
import type { Effect, EffectOutcome, EffectRun } from "./outcome.js";
import { protectNew } from "./descriptors.js";

/**
 * Creates a file so that a crash at any point is recoverable: first under the effect's temporary name,
 * durably, then linked into place. A link never replaces, and while the temporary name exists, comparing the
 * two tells whether the file at the target is this effect's. The temporary name is removed only after the
 * outcome is committed.
 *
 * It is idempotent: recovery runs it again.
 */
export async function createFile(vfs: Vfs, effect: Effect, how: EffectRun): Promise<EffectOutcome> {
  const own = effectName(effect.id);
  const isSynced = how !== "unsynced";
  await ensureEffectsDirectory(vfs);
  await makeOwnFile(vfs, own, effect, "create.temp", isSynced);
  crashPoint("create.temp-synced");
  const linked = await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.link(own, effect.path));
  const mine = await vfs.stat(own);
  if (!linked && (await vfs.stat(effect.path))?.fileId !== mine?.fileId) throw collision(effect.path);
  crashPoint("create.linked");
  if (isSynced) await vfs.syncDirectory(parentOf(effect.path));
  crashPoint("create.synced");
  return { fileId: mine?.fileId ?? "", size: 0, directory: false, createAction: v1.CreateAction.CREATED };
}

/** Makes the empty file under the effect's own name, durable unless that is not wanted; a second run finds it. */
export async function makeOwnFile(
  vfs: Vfs,
  own: string,
  effect: Effect,
  made: "create.temp" | "supersede.temp",
  isSynced = true,
): Promise<void> {
  await makeAsIn(vfs, effect.path, own, "file");
  crashPoint(made);
  await protectNew(vfs, own, effect);
  const attributes = attributesOfNew(effect, false);
  if (attributes !== null) await vfs.setAttributes(own, attributes);
  if (isSynced) await Promise.all([syncFile(vfs, own), vfs.syncDirectory(EFFECTS_DIRECTORY)]);
}

export async function syncFile(vfs: Vfs, path: string): Promise<void> {
  // Read-only descriptors can fsync too, and the file may be read-only by now.
  await closing(await vfs.open(path, { write: false }), (file) => file.sync());
}
