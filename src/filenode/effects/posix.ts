/** The effects that only POSIX sessions have: special files, and POSIX attributes (semantics.md P5, P6). */
import type { SpecialType, Vfs, VfsAttributes } from "../../vfs/api.js";
import { makeSymlink, mknod, readLink } from "../../vfs/directory.js";
import { collision, expectIdentity, OPEN_FILE_REPLACED } from "../../vfs/names.js";
import { v1 } from "../../wire/index.js";
import { parentOf } from "../../wire/paths.js";
import { crashPoint } from "../crash-points.js";
import { labelsOf, timesOf } from "./attributes.js";
import { setOrUndo } from "./in-place.js";
import { type Effect, type EffectOutcome, type EffectRun, orOutcomeUnknown } from "./outcome.js";
import { truncateFile } from "./replace.js";

/** In place, like a create: a new owner takes what has this type and text for the work of the old one. */
export async function createSpecial(vfs: Vfs, effect: Effect, how: EffectRun): Promise<EffectOutcome> {
  const { path } = effect;
  const text = Buffer.from(effect.description).toString();
  const type = effect.kind === v1.EffectKind.EFFECT_SYMLINK ? "symlink" : (text as SpecialType);
  const found = how === "resolve" ? await vfs.stat(path, { bare: true }) : null;
  if (found === null) await (type === "symlink" ? makeSymlink(vfs, path, text) : mknod(vfs, path, type));
  else if (!found.posix?.[type] || (type === "symlink" && (await readLink(vfs, path)) !== text))
    throw collision(path);
  crashPoint("symlink.made");
  const attributes = { labels: labelsOf(effect).labels ?? {}, resetsLabels: true };
  await setOrUndo(vfs, effect, attributes, { directory: false, size: 0 }, found !== null);
  await orOutcomeUnknown(effect, () => vfs.syncDirectory(parentOf(path)));
  crashPoint("symlink.synced");
  return { fileId: "", size: type === "symlink" ? effect.description.length : 0, directory: false };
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
