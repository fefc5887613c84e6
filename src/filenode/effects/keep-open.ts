/** A file that loses its name while it is open gets a hidden one, which its last close deletes (semantics.md P7). */
import type { Vfs } from "../../vfs/api.js";
import { ensureEffectsDirectory, removeIfThere } from "../../vfs/names.js";
import { EFFECTS_DIRECTORY } from "../../vfs/paths.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { parentOf, REMOVED } from "../../wire/paths.js";
import { crashPoint } from "../crash-points.js";
import { type Effect, type EffectOutcome, orOutcomeUnknown, outcomeClassOf } from "./outcome.js";

/** The file that an effect with `keepsOpen` takes a name from. */
export function loserOf({ kind, path, fileId, targetPath, targetFileId }: v1.IEffectRecord) {
  const isRename = kind === v1.EffectKind.EFFECT_RENAME;
  return { path: (isRename ? targetPath : path) ?? "", fileId: (isRename ? targetFileId : fileId) ?? "" };
}

/**
 * Where that file may be kept, in the order in which it is tried: in `.holdfast`, else as high up as its quota realm reaches. Every
 * node can tell them from the intent, so a late open of a descriptor need not wait for the outcome.
 */
export function hiddenNames(effect: v1.IEffectRecord): string[] {
  const directories: string[] = [];
  for (let at = parentOf(loserOf(effect).path); at !== ""; at = parentOf(at)) directories.unshift(at);
  return [EFFECTS_DIRECTORY, ...directories].map((directory) => `${directory}/${REMOVED}${effect.id}`);
}

/** The removal of an open file. */
export async function removeOpen(vfs: Vfs, effect: Effect, isFirst: boolean): Promise<EffectOutcome> {
  const keptAt = await hide(vfs, effect, isFirst, (from, to) => vfs.rename(from, to));
  await vfs.syncDirectory(parentOf(effect.path));
  crashPoint("delete.synced");
  return { fileId: "", size: 0, directory: false, keptAt };
}

/** Runs `rename` over an open file. That is linked, not moved: the name must never be missing. */
export async function replaceOpen(
  vfs: Vfs,
  effect: Effect,
  isFirst: boolean,
  rename: () => Promise<EffectOutcome>,
): Promise<EffectOutcome> {
  try {
    const keptAt = await hide(vfs, effect, isFirst, (from, to) => vfs.link(from, to));
    return { ...(await rename()), keptAt };
  } catch (error) {
    if (outcomeClassOf(error) !== "recorded") throw error;
    await orOutcomeUnknown(effect, async () => {
      const keptAt = await keptName(vfs, effect);
      if (keptAt === "" || !(await stands(vfs, effect.targetPath, effect.targetFileId))) return;
      await removeIfThere(vfs, keptAt);
      await vfs.syncDirectory(parentOf(keptAt));
    });
    throw error;
  }
}

type Give = (from: string, to: string) => Promise<void>;

/** Returns the hidden name, which is durable; empty: a program outside Holdfast has taken the file away. */
async function hide(vfs: Vfs, effect: Effect, isFirst: boolean, give: Give): Promise<string> {
  const keptAt = (isFirst ? "" : await keptName(vfs, effect)) || (await giveName(vfs, effect, give));
  crashPoint("open-file.hidden");
  if (keptAt !== "") await vfs.syncDirectory(parentOf(keptAt));
  crashPoint("open-file.hidden-synced");
  return keptAt;
}

async function giveName(vfs: Vfs, effect: Effect, give: Give): Promise<string> {
  const { path, fileId } = loserOf(effect);
  if (!(await stands(vfs, path, fileId))) return "";
  await ensureEffectsDirectory(vfs);
  let rejection: unknown;
  for (const name of hiddenNames(effect)) {
    try {
      await give(path, name);
      return name;
    } catch (error) {
      if (!TRIES_NEXT.has(HoldfastError.from(error).code)) throw error;
      rejection = error;
    }
  }
  const message = `${path} is open, and cannot be kept under another name: ${HoldfastError.from(rejection).message}`;
  throw new HoldfastError(ErrorCode.SHARING_VIOLATION, message, { next: "close it first" });
}

const TRIES_NEXT: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.NOT_SAME_DEVICE,
  ErrorCode.ACCESS_DENIED,
  ErrorCode.NOT_SUPPORTED,
]);

async function keptName(vfs: Vfs, effect: Effect): Promise<string> {
  await ensureEffectsDirectory(vfs);
  for (const name of hiddenNames(effect)) if (await stands(vfs, name, loserOf(effect).fileId)) return name;
  return "";
}

async function stands(vfs: Vfs, path: string, fileId: string): Promise<boolean> {
  return (await vfs.stat(path, { bare: true }))?.fileId === fileId;
}
