/**
 * The POSIX attributes of a symbolic link, FIFO or socket that has no owner record yet (owner-records.ts). `.holdfast/owners/INODE` is a
 * symbolic link with the text `FILE-ID:MODE:UID:GID`, which one system call writes whole. A copy of the share has other inode numbers,
 * so a file has only such a record if a release before 0.4.0 has made it, and on storage without extended attributes.
 */
import type { BigIntStats } from "node:fs";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { withoutBirth } from "../wire/file-ids.js";
import type { PosixLabels, Vfs } from "./api.js";
import { makeSymlink, readLink } from "./directory.js";
import { ABSENT, ensureEffectsDirectory, removeIfThere, statIfThere, unless } from "./names.js";
import { EFFECTS_DIRECTORY } from "./paths.js";
import { toVfsStat } from "./posix-stat.js";

export const OWNERS = `${EFFECTS_DIRECTORY}/owners`;
/** This file exists once a walk has given an owner record to every file that has an inode record. */
export const MIGRATED = `${EFFECTS_DIRECTORY}/owners-migrated`;
/** This file exists once a node has found that it follows every link that has an inode record. */
export const LINKS_CHECKED = `${EFFECTS_DIRECTORY}/links-checked`;
const RECORD = /^([^:]+):([0-7]{1,4}):(\d{1,10}):(\d{1,10})$/;

function recordOf(fileId: string): string {
  return `${OWNERS}/${fileId.slice(0, fileId.indexOf("-"))}`;
}

export async function hasInodeRecords(vfs: Vfs): Promise<boolean> {
  if ((await statIfThere(vfs, OWNERS)) === null) return false;
  return (await vfs.list(OWNERS, "", 1, { posix: true })).names.length > 0;
}

/** Empty: the file has no record. One with another birth time was left by an earlier file with that inode number. */
export async function readInodeRecord(vfs: Vfs, fileId: string): Promise<PosixLabels> {
  const text = await readLink(vfs, recordOf(fileId)).catch((error: unknown) => {
    if (ABSENT.has(HoldfastError.from(error).code)) return "";
    throw error;
  });
  const [, id = "", mode = "", uid, gid] = RECORD.exec(text) ?? [];
  // Not every mount of one storage tells birth times.
  if (id !== fileId && id !== withoutBirth(fileId) && withoutBirth(id) !== fileId) return {};
  return { mode: Number.parseInt(mode, 8), uid: Number(uid), gid: Number(gid) };
}

/** Atomic, and durable with the next fsync of `OWNERS`. */
export async function writeInodeRecord(vfs: Vfs, stats: BigIntStats, labels: PosixLabels): Promise<void> {
  const { fileId, mode: stored } = toVfsStat(stats);
  const mode = stats.isSymbolicLink() ? stored : (labels.mode ?? stored);
  const text = [fileId, mode.toString(8), labels.uid ?? stats.uid, labels.gid ?? stats.gid].join(":");
  const record = recordOf(fileId);
  const isNew = await unless(ErrorCode.OBJECT_NAME_COLLISION, makeRecord(vfs, record, text));
  if (isNew) return;
  const next = `${record}.new`;
  await removeIfThere(vfs, next);
  await makeSymlink(vfs, next, text);
  await vfs.rename(next, record);
}

async function makeRecord(vfs: Vfs, record: string, text: string): Promise<void> {
  if (await unless(ErrorCode.OBJECT_PATH_NOT_FOUND, makeSymlink(vfs, record, text))) return;
  await ensureEffectsDirectory(vfs);
  await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.makeDirectory(OWNERS, 0o700));
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
  await makeSymlink(vfs, record, text);
}

export function removeInodeRecord(vfs: Vfs, fileId: string): Promise<void> {
  return removeIfThere(vfs, recordOf(fileId));
}
