/**
 * Symbolic links, FIFOs and sockets. Linux allows no `user.` attribute on them, so their POSIX attributes are in an owner record
 * (owner-records.ts). Where a file has none, its inode record counts (inode-records.ts).
 */
import { type BigIntStats, constants } from "node:fs";
import { chown } from "node:fs/promises";
import { errnoOf } from "../wire/errno.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { PosixLabels, SpecialType, VfsAttributes, VfsStat } from "./api.js";
import { OWNERS, readInodeRecord, removeInodeRecord, writeInodeRecord } from "./inode-records.js";
import { removeIfThere } from "./names.js";
import {
  keepsOwnerRecords,
  type NamedVfs,
  ownerRecordOf,
  readOwnerRecord,
  writeOwnerRecord,
} from "./owner-records.js";
import { withoutSetId } from "./ownership.js";
import { parentOf } from "./paths.js";
import { toVfsStat } from "./posix-stat.js";
import { checked, type SystemCall, systemCall } from "./system-call.js";

/** True for a symbolic link, a FIFO or a socket, in a stat with `posix`. */
export function isSpecial(stat: Pick<VfsStat, "posix"> | null): boolean {
  return !!(stat?.posix?.symlink || stat?.posix?.fifo || stat?.posix?.socket);
}

let mknod: Promise<SystemCall | null> | undefined;

/** Its mode on the storage keeps the hosts' local users from opening it. */
export async function makeSpecialFile(name: string, type: SpecialType): Promise<void> {
  mknod ??= systemCall("mknod", "int", ["const char *", "uint", "uint64_t"]).catch(() => null);
  const call = await mknod;
  if (call === null)
    throw new HoldfastError(
      ErrorCode.NOT_SUPPORTED,
      "FIFOs and sockets need the optional package koffi, and glibc 2.33 or musl",
    );
  checked(await call(name, (type === "fifo" ? constants.S_IFIFO : constants.S_IFSOCK) | 0o600, 0), "mknod");
}

/** Storage may map the nodes' user to another, who then owns both the record and the special file. `uid` is that of the latter. */
function recordBeside(name: string, uid: number): Promise<PosixLabels | null> {
  return readOwnerRecord(name, process.geteuid?.(), uid);
}

/** The stat of a special file with what its record says. System calls reach the file by `name`. */
export async function withOwner(vfs: NamedVfs, name: string, stat: VfsStat): Promise<VfsStat> {
  const { posix } = stat;
  if (posix === undefined) return stat;
  const labels = (await recordBeside(name, posix.uid)) ?? (await readInodeRecord(vfs, stat.fileId));
  const { mode = posix.mode, uid = posix.uid, gid = posix.gid } = labels;
  return {
    ...stat,
    posix: { ...posix, mode: posix.symlink ? posix.mode : withoutSetId(mode, false), uid, gid },
  };
}

/**
 * Changes the POSIX attributes of the special file at `path`, which is pinned under `name`. Even without a change, a file that has only
 * an inode record gets its owner record.
 */
export async function setOwner(
  vfs: NamedVfs,
  { path, name, stats }: { readonly path: string; readonly name: string; readonly stats: BigIntStats },
  { labels = {}, resetsLabels }: VfsAttributes,
): Promise<void> {
  const { fileId, mode: stored } = toVfsStat(stats);
  if (resetsLabels) {
    await removeInodeRecord(vfs, fileId);
    await removeIfThere(vfs, ownerRecordOf(path));
  }
  const own = resetsLabels ? null : await vfs.at(path, path, (at) => recordBeside(at, Number(stats.uid)));
  const ofInode = resetsLabels ? {} : await readInodeRecord(vfs, fileId);
  const before = own ?? ofInode;
  const { mode = before.mode ?? stored, uid = before.uid, gid = before.gid } = labels;
  const after = { mode, uid, gid };
  const hasRecord = own !== null || (await keepsOwnerRecords(vfs));
  if ((labels.mode ?? labels.uid ?? labels.gid) === undefined) {
    if (hasRecord && own === null && uid !== undefined) await writeOwnerRecord(vfs, path, after, true);
    return;
  }
  // Another name of the file may still go by the inode record.
  if (!hasRecord || ofInode.uid !== undefined) {
    await writeInodeRecord(vfs, stats, after);
    await vfs.syncDirectory(OWNERS);
  }
  if (hasRecord) {
    // What an earlier file has left there may still be the record of its other names.
    if (own === null && !resetsLabels) await removeIfThere(vfs, ownerRecordOf(path));
    await writeOwnerRecord(vfs, path, after);
    if (own === null) await vfs.syncDirectory(parentOf(path));
  }
  await updateChangeTime(name, stats);
}

/** Clients notice a new owner by the ctime. Network storage ignores a chown that names no id, but only the owner may name one. */
export function updateChangeTime(name: string, { uid }: BigIntStats): Promise<void> {
  return chown(name, Number(uid), -1).catch((error: unknown) => {
    if (errnoOf(error) !== "EPERM") throw error;
    return chown(name, -1, -1);
  });
}
