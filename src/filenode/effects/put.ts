import { closing } from "../../runtime/closing.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { FileAttributes, Vfs, VfsFile, VfsStat } from "../../vfs/api.js";
import { crashPoint } from "../crash-points.js";
import { EFFECTS_DIRECTORY, parentOf } from "../../vfs/paths.js";
import {
  collision,
  effectName,
  ensureEffectsDirectory,
  expectIdentity,
  stagedName,
  unless,
} from "../../vfs/names.js";
import { type Effect, type EffectOutcome, outcomeClassOf, orOutcomeUnknown } from "./outcome.js";
import { openExpected, takesAllOf } from "./replace.js";
import { protectNew } from "./descriptors.js";
import { counterparts, type Workspace } from "./workspace.js";
import { labelStaged } from "./staged-labels.js";

/** Bytes that are copied at a time. */
const PIECE = 1024 * 1024;

/**
 * Gives a name its staged content, atomically. The content is first moved to the effect's temporary name,
 * which stays until the outcome is committed: so the next owner can tell what is done, and can complete it.
 */
export async function putStaged(workspace: Workspace, effect: Effect): Promise<EffectOutcome> {
  const { vfs } = workspace;
  const own = effectName(effect.id);
  await ensureEffectsDirectory(vfs);
  const before = await vfs.stat(effect.path);
  const claimed = await vfs.stat(own);
  if (claimed === null || claimed.fileId !== before?.fileId) {
    if (claimed === null) await claim(vfs, effect, before);
    try {
      await place(workspace, effect, before);
    } catch (error) {
      if (outcomeClassOf(error) === "recorded") await restage(vfs, effect);
      throw error;
    }
  }
  crashPoint("put.placed");
  await syncPlaces(vfs, effect);
  crashPoint("put.synced");
  const { fileId } = await expectIdentity(vfs, effect.path);
  return { fileId, size: effect.length, directory: false };
}

async function claim(vfs: Vfs, effect: Effect, before: VfsStat | null): Promise<void> {
  // The path has changed since the intent: the content stays staged, for another attempt.
  if ((before?.fileId ?? "") !== effect.fileId)
    throw new HoldfastError(ErrorCode.NOT_READY, `${effect.path} changed meanwhile`, { retryAfterMs: 1 });
  const own = effectName(effect.id);
  const taken = await unless(ErrorCode.OBJECT_NAME_NOT_FOUND, vfs.rename(stagedOf(effect), own));
  if (!taken && (await vfs.stat(own)) === null)
    throw new HoldfastError(ErrorCode.OBJECT_NAME_NOT_FOUND, `${effect.path}: its staged content is gone`, {
      next: "send the content again",
    });
  crashPoint("put.claimed");
}

/** False: the content came with the call. */
export function isStaged(effect: Effect): boolean {
  return v1.PutRequest.decode(effect.description).staged.length > 0;
}

/** The name under which the content was staged. */
export function stagedOf(effect: Effect): string {
  return stagedName(effect.sessionId, v1.PutRequest.decode(effect.description).staged);
}

/** Rejected: the content is staged again, unless it has reached its final name after all. */
async function restage(vfs: Vfs, effect: Effect): Promise<void> {
  const own = effectName(effect.id);
  const mine = await vfs.stat(own);
  if (mine !== null && mine.fileId !== (await vfs.stat(effect.path))?.fileId)
    await vfs.rename(own, stagedOf(effect));
}

async function place(workspace: Workspace, effect: Effect, before: VfsStat | null): Promise<void> {
  const { vfs } = workspace;
  const own = effectName(effect.id);
  const requested = v1.PutRequest.decode(effect.description);
  await closing(await vfs.open(own, { write: true }), async (file) => {
    const made = await file.stat();
    // Zeros at the end were not sent.
    if (made.size !== effect.length) await file.truncate(effect.length);
    await file.setAttributes(attributesOf(requested, made));
    await file.sync();
  });
  await protectNew(vfs, own, effect);
  await labelStaged(vfs, own, effect);
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
  crashPoint("put.complete");
  if (before === null) return putNew(vfs, effect, own);
  await putOver(workspace, effect);
}

/** Gives the complete content under the effect's temporary name to an existing file. */
export async function putOver(workspace: Workspace, effect: Effect): Promise<void> {
  const { vfs } = workspace;
  const own = effectName(effect.id);
  // Another file may take the name when nothing is lost by it: no other name of the old one, no owner, group, mode or attribute.
  if (
    effect.replace &&
    (await hasOneName(workspace, effect.path)) &&
    (await takesAllOf(vfs, own, effect.path))
  )
    return swap(vfs, effect, own);
  await copyInto(vfs, effect, own);
  const { modifiedMs, modifiedTicks } = await expectIdentity(vfs, own);
  // Only its owner may set the time of a file. For others it has the time of the write.
  await orOutcomeUnknown(effect, () =>
    unless(ErrorCode.ACCESS_DENIED, vfs.setAttributes(effect.path, { modifiedMs, modifiedTicks })),
  );
}

const EXECUTE = 0o111;

type Requested = Pick<v1.PutRequest, "mode" | "modifiedMs" | "beforeEpochMs" | "modifiedTicks">;

/** Of the new file: what is requested, as far as its directory allows it. */
export function attributesOf(requested: Requested, made: VfsStat): FileAttributes {
  const modifiedMs = requested.modifiedMs - requested.beforeEpochMs;
  // Its directory gave it no right to execute, as to any file: it may have that where it may be read.
  const allowed = made.mode | ((made.mode >> 2) & EXECUTE);
  // Both parts absent: now. The epoch itself is sent as two equal parts.
  const isNow = requested.modifiedMs === 0 && requested.beforeEpochMs === 0;
  return {
    ...(requested.mode === 0 ? {} : { mode: allowed & requested.mode }),
    ...(isNow ? {} : { modifiedMs, modifiedTicks: requested.modifiedTicks }),
  };
}

/**
 * Names that effects keep until they are cleaned up do not count: no other program knows them. They may
 * vanish at any moment.
 */
async function hasOneName(workspace: Workspace, path: string): Promise<boolean> {
  const { vfs } = workspace;
  for (;;) {
    const { fileId, linkCount } = await expectIdentity(vfs, path);
    if (linkCount === 1) return true;
    let names = linkCount - (await temporaryNamesOf(vfs, fileId));
    if (names > 1)
      for (const other of await counterparts(workspace)) names -= await temporaryNamesOf(other.vfs, fileId);
    if ((await expectIdentity(vfs, path)).linkCount === linkCount) return names === 1;
  }
}

async function temporaryNamesOf(vfs: Vfs, fileId: string): Promise<number> {
  let count = 0;
  for await (const part of vfs.names(EFFECTS_DIRECTORY))
    for (const stat of await vfs.statAll(EFFECTS_DIRECTORY, part)) if (stat?.fileId === fileId) count++;
  return count;
}

async function putNew(vfs: Vfs, effect: Effect, own: string): Promise<void> {
  if (await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.link(own, effect.path))) return;
  if ((await vfs.stat(effect.path))?.fileId === (await vfs.stat(own))?.fileId) return;
  throw collision(effect.path);
}

async function swap(vfs: Vfs, effect: Effect, own: string): Promise<void> {
  const second = effectName(effect.id, ".n");
  await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.link(own, second));
  crashPoint("put.second-name");
  await vfs.rename(second, effect.path);
}

/** The same file gets the content. It grows first: where there is no free space for that, the old content is still whole. */
async function copyInto(vfs: Vfs, effect: Effect, own: string): Promise<void> {
  const target = await openExpected(vfs, effect.path, "");
  const source = await vfs.open(own, { write: false });
  try {
    await grow(target, effect);
    crashPoint("put.grown");
    // From here on the old content is gone, at least in part; the new one is kept for the next attempt.
    await orOutcomeUnknown(effect, async () => {
      for (let at = 0; at < effect.length; at += PIECE) await target.write(at, await source.read(at, PIECE));
      crashPoint("put.copied");
      await target.truncate(effect.length);
      await target.sync();
    });
  } finally {
    await source.close();
    await target.close();
  }
}

/** The names are on stable storage then: the file's, and the effect's own. */
export async function syncPlaces(vfs: Vfs, effect: Effect): Promise<void> {
  await orOutcomeUnknown(effect, async () => {
    await Promise.all([vfs.syncDirectory(parentOf(effect.path)), vfs.syncDirectory(EFFECTS_DIRECTORY)]);
  });
}

async function grow(target: VfsFile, effect: Effect): Promise<void> {
  const { size } = await target.stat();
  try {
    for (let at = size; at < effect.length; at += PIECE)
      await target.write(at, new Uint8Array(Math.min(PIECE, effect.length - at)));
  } catch (error) {
    if (outcomeClassOf(error) === "recorded") await target.truncate(effect.sizeBefore);
    throw error;
  }
}
