/** The effects that only POSIX sessions have: symbolic links, and labels (semantics.md P5, P6). */
import type { Vfs, VfsAttributes } from "../../vfs/api.js";
import { makeSymlink, readLink } from "../../vfs/directory.js";
import { collision, expectIdentity, OPEN_FILE_REPLACED } from "../../vfs/names.js";
import { v1 } from "../../wire/index.js";
import { parentOf } from "../../wire/paths.js";
import { crashPoint } from "../crash-points.js";
import { labelsOf, timesOf } from "./attributes.js";
import { type Effect, type EffectOutcome, type EffectRun, orOutcomeUnknown } from "./outcome.js";
import { truncateFile } from "./replace.js";

/** In place, like a create: a new owner takes a link with this text for the work of the old one. */
export async function createSymlink(vfs: Vfs, effect: Effect, how: EffectRun): Promise<EffectOutcome> {
  const { path } = effect;
  const target = Buffer.from(effect.description).toString();
  const found = how === "resolve" ? await vfs.stat(path, { bare: true }) : null;
  if (found === null) await makeSymlink(vfs, path, target);
  else if (!found.posix?.symlink || (await readLink(vfs, path)) !== target) throw collision(path);
  crashPoint("symlink.made");
  await orOutcomeUnknown(effect, () => vfs.syncDirectory(parentOf(path)));
  crashPoint("symlink.synced");
  return { fileId: "", size: effect.description.length, directory: false };
}

/** Labels come first, since they may be rejected and a truncation cannot be undone. Times come last, since it changes them. */
export async function setPosixAttributes(vfs: Vfs, effect: Effect): Promise<EffectOutcome> {
  const { path, fileId } = effect;
  const { modified = null, accessed = null, posix } = v1.SetAttributesRequest.decode(effect.posixAttributes);
  const labels: VfsAttributes = { labels: {}, ...labelsOf(effect), needsOwner: true };
  const times = timesOf({ basic: { modified, accessed } });
  const { size, directory } = await expectIdentity(vfs, path, fileId, OPEN_FILE_REPLACED);
  if (effect.kind !== v1.EffectKind.EFFECT_TRUNCATE) {
    await vfs.setAttributes(path, { ...labels, ...times });
    crashPoint("attributes.set");
    return { fileId, size, directory };
  }
  if (Object.keys(posix ?? {}).length > 0) await vfs.setAttributes(path, labels);
  const outcome = await truncateFile(vfs, effect);
  if (modified || accessed) await vfs.setAttributes(path, times);
  crashPoint("attributes.set");
  return outcome;
}
