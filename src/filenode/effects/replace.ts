import { closing } from "../../runtime/closing.js";
import { KEPT_ATTRIBUTES } from "../../wire/attributes.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs, VfsFile, VfsStat } from "../../vfs/api.js";
import { crashPoint } from "../crash-points.js";
import { EFFECTS_DIRECTORY, parentOf } from "../../vfs/paths.js";
import { attributesOf } from "./attributes.js";
import { makeOwnFile } from "./create.js";
import {
  effectName,
  ensureEffectsDirectory,
  expectIdentity,
  OPEN_FILE_REPLACED,
  unless,
} from "../../vfs/names.js";
import type { Effect, EffectOutcome, EffectRun } from "./outcome.js";

/** Opens the file that the intent named, for writing, and makes sure that it is that one. */
export async function openExpected(
  vfs: Vfs,
  path: string,
  fileId: string,
  replaced = ErrorCode.FILE_NOT_AVAILABLE,
): Promise<VfsFile> {
  await expectIdentity(vfs, path, fileId, replaced);
  const file = await vfs.open(path, { write: true });
  const stat = await file.stat();
  if (fileId === "" || stat.fileId === fileId) return file;
  await file.close();
  throw new HoldfastError(replaced, `${path}: it was replaced while it was opened`);
}

/**
 * Truncates a file to nothing when it is opened with overwrite; it stays the same file. When it is resolved, a file that is
 * shorter than the intent says was truncated already: truncating again could lose what another handle wrote since.
 */
export async function overwriteFile(vfs: Vfs, effect: Effect, run: EffectRun): Promise<EffectOutcome> {
  const done = { fileId: effect.fileId, directory: false, createAction: v1.CreateAction.OVERWRITTEN };
  const setsAttributes = (effect.attributes & KEPT_ATTRIBUTES) !== 0;
  if (setsAttributes && run !== "first") {
    // Its last step was done, and the file cannot be opened for writing any more.
    const stat = await vfs.stat(effect.path);
    if (stat?.fileId === effect.fileId && stat.readOnly && stat.size === 0) return { ...done, size: 0 };
  }
  return closing(await openExpected(vfs, effect.path, effect.fileId), async (file) => {
    const before = await file.stat();
    const untruncated = effect.sizeBefore > 0 && before.size >= effect.sizeBefore;
    if (run === "first" || untruncated) await file.truncate(0);
    crashPoint("overwrite.truncated");
    await file.sync();
    crashPoint("overwrite.synced");
    // MS-FSA 2.1.5.1.2: an overwritten file gets the attributes of the create. That of another user may reject them.
    if (setsAttributes)
      await unless(ErrorCode.ACCESS_DENIED, vfs.setAttributes(effect.path, attributesOf(effect.attributes)));
    return { ...done, size: (await file.stat()).size };
  });
}

/** Gives the new file `own` the owner, permissions and extended attributes of `path`. False: something would be lost with the old file. */
export async function takesAllOf(vfs: Vfs, own: string, path: string): Promise<boolean> {
  try {
    return await vfs.adopt(own, path);
  } catch (error) {
    if (error instanceof HoldfastError && error.code === ErrorCode.NOT_SUPPORTED) return false;
    throw error;
  }
}

/**
 * Puts a new, empty file in the place of an old one. The new file keeps the effect's own name beside its second one,
 * which is renamed over the target: so the target either is this effect's file or the step is still to be done. Where the new file
 * cannot have the old one's owner and extended attributes, the old one is truncated instead.
 */
export async function supersedeFile(vfs: Vfs, effect: Effect, run: EffectRun): Promise<EffectOutcome> {
  const own = effectName(effect.id);
  const second = effectName(effect.id, ".n");
  await ensureEffectsDirectory(vfs);
  await makeOwnFile(vfs, own, effect, "supersede.temp");
  crashPoint("supersede.temp-synced");
  const mine = await vfs.stat(own);
  const standing = await vfs.stat(effect.path);
  if (standing?.fileId !== mine?.fileId) {
    if (standing !== null && effect.fileId !== "" && standing.fileId !== effect.fileId)
      throw new HoldfastError(ErrorCode.FILE_NOT_AVAILABLE, `${effect.path}: another file has this name now`);
    if (standing !== null && mine !== null && !(await succeeds(vfs, effect, mine))) {
      const emptied = await overwriteFile(vfs, effect, run === "resolve" ? run : "first");
      return { ...emptied, createAction: v1.CreateAction.SUPERSEDED };
    }
    await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.link(own, second));
    crashPoint("supersede.second-name");
    await vfs.rename(second, effect.path);
  }
  crashPoint("supersede.renamed");
  await vfs.syncDirectory(parentOf(effect.path));
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
  crashPoint("supersede.synced");
  return {
    fileId: mine?.fileId ?? "",
    size: 0,
    directory: false,
    createAction: v1.CreateAction.SUPERSEDED,
  };
}

/** The new file takes over from the old one all but what Windows gives a new file: DOS attributes and the time of creation. */
async function succeeds(vfs: Vfs, effect: Effect, { createdMs, createdTicks }: VfsStat): Promise<boolean> {
  const own = effectName(effect.id);
  if (!(await takesAllOf(vfs, own, effect.path))) return false;
  const isOlder = (await vfs.stat(own))?.createdMs !== createdMs;
  await vfs.setAttributes(own, {
    ...attributesOf(effect.attributes),
    ...(isOlder ? { createdMs, createdTicks } : {}),
  });
  return true;
}

/** Sets the end of file. Idempotent, as long as there was no write in between. */
export async function truncateFile(vfs: Vfs, effect: Effect): Promise<EffectOutcome> {
  return closing(await openExpected(vfs, effect.path, effect.fileId, OPEN_FILE_REPLACED), async (file) => {
    if ((await file.stat()).size !== effect.length) await file.truncate(effect.length);
    crashPoint("truncate.done");
    await file.sync();
    crashPoint("truncate.synced");
    return { fileId: effect.fileId, size: effect.length, directory: false };
  });
}
