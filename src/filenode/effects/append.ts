import { createHash } from "node:crypto";
import { closing } from "../../runtime/closing.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Vfs, VfsFile } from "../../vfs/api.js";
import { crashPoint } from "../crash-points.js";
import { effectName, ensureEffectsDirectory, OPEN_FILE_REPLACED, removeIfThere } from "../../vfs/names.js";
import { openExpected } from "./replace.js";
import { type Effect, type EffectOutcome, outcomeClassOf, outcomeOpen, TakenBack } from "./outcome.js";

/** The digest of a piece of data, by which a new owner, which has not got the data, recognises it in the file. */
export function digestOf(data: Uint8Array): Uint8Array {
  return createHash("sha256").update(data).digest().subarray(0, 16);
}

/** Writes at the offset that the intent assigned, not at the current end of file. */
export async function appendData(vfs: Vfs, effect: Effect, data: Uint8Array): Promise<EffectOutcome> {
  return closing(await openExpected(vfs, effect.path, effect.fileId, OPEN_FILE_REPLACED), async (file) => {
    const earlier = await standsEarlier(file, effect);
    if (earlier !== null) return earlier;
    const { size } = await file.stat();
    // Done by an earlier attempt whose outcome could not be recorded: the offset was given to this append alone.
    if (size !== effect.offset && (await stands(file, effect))) {
      await file.sync();
      return { fileId: effect.fileId, size: effect.offset + data.length, directory: false };
    }
    // The file has grown since the offset was assigned: nothing is done yet, a new offset is needed.
    if (size !== effect.offset)
      throw new HoldfastError(ErrorCode.NOT_READY, `${effect.path} grew from ${effect.offset} to ${size}`);
    await writeOrTakeBack(file, effect.path, size, data);
    return { fileId: effect.fileId, size: effect.offset + data.length, directory: false };
  });
}

/**
 * Storage may write a part and then run out of space: the file is truncated to its old size before that is
 * reported.
 */
async function writeOrTakeBack(file: VfsFile, path: string, end: number, data: Uint8Array): Promise<void> {
  try {
    await file.write(end, data);
    crashPoint("append.written");
    await file.sync();
    crashPoint("append.synced");
  } catch (error) {
    if (outcomeClassOf(error) !== "recorded") throw error;
    await takeBack(file, end, end + data.length).catch((why) => {
      throw outcomeOpen(path, why);
    });
    throw error;
  }
}

/**
 * The new owner has the offset, the length and the digest, but not the data. If the data is there, the append
 * is done; otherwise any part of it is truncated and the client, which has the data, replays it.
 */
export async function resolveAppend(vfs: Vfs, effect: Effect): Promise<EffectOutcome> {
  const file = await openExpected(vfs, effect.path, effect.fileId, OPEN_FILE_REPLACED);
  try {
    const end = effect.offset + effect.length;
    const standing = await stands(file, effect);
    if (!standing) await untilChangesPass(vfs, effect);
    const earlier = await standsEarlier(file, effect);
    if (earlier !== null) return earlier;
    if (standing || (await stands(file, effect))) {
      await file.sync();
      return { fileId: effect.fileId, size: end, directory: false };
    }
    await takeBack(file, effect.offset, end);
  } finally {
    await file.close();
  }
  throw new TakenBack(
    ErrorCode.NOT_READY,
    `${effect.path}: the append at ${effect.offset} was not completed before its node died; it was taken back`,
    { next: "send it again under the same request id", retryAfterMs: 1 },
  );
}

/**
 * A hung share may hold the former owner's write in its kernel while reads succeed: the write may still land
 * after the append was rolled back, while the client replays it. A change of our own queues behind the same
 * obstacle. It must be harmless if it lands late too: it only creates and removes the effect's temporary
 * name.
 */
async function untilChangesPass(vfs: Vfs, effect: Effect): Promise<void> {
  const own = effectName(effect.id);
  try {
    await ensureEffectsDirectory(vfs);
    await closing(await vfs.create(own), (file) => file.sync());
  } catch (error) {
    // Any response shows that the storage processes changes again.
    if (!(error instanceof HoldfastError) || !STORAGE_RESPONSES.has(error.code)) throw error;
  }
  await removeIfThere(vfs, own);
}

const STORAGE_RESPONSES: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.DISK_FULL,
  ErrorCode.OBJECT_NAME_COLLISION,
]);

/**
 * An attempt that was rolled back may still have landed later, if storage held the write. No other append has
 * completed since, so the data there is this one's.
 */
async function standsEarlier(file: VfsFile, effect: Effect): Promise<EffectOutcome | null> {
  for (const offset of effect.earlierOffsets) {
    if (!(await stands(file, { ...effect, offset }))) continue;
    await file.sync();
    return { fileId: effect.fileId, size: (await file.stat()).size, directory: false, offset };
  }
  return null;
}

/** Whether the data of this append is at its assigned offset. */
async function stands(file: VfsFile, effect: Effect): Promise<boolean> {
  const standing = await file.read(effect.offset, effect.length);
  return standing.length === effect.length && Buffer.compare(digestOf(standing), effect.dataDigest) === 0;
}

async function takeBack(file: VfsFile, offset: number, end: number): Promise<void> {
  const size = (await file.stat()).size;
  if (size <= offset) return;
  if (size <= end) await file.truncate(offset);
  // Another append follows it: its range stays, as zeros.
  else await file.write(offset, new Uint8Array(end - offset));
  await file.sync();
}
