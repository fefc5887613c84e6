/**
 * Symbolic links, FIFOs and sockets. Linux allows no `user.` attribute on them, so their POSIX attributes are in an owner record:
 * `.holdfast/owners/INODE` is a symbolic link with the text `FILE-ID:MODE:UID:GID`, which one system call writes whole. A rename or a
 * hard link keeps the inode, so neither touches the record.
 */
import { type BigIntStats, constants } from "node:fs";
import { chown } from "node:fs/promises";
import { errnoOf } from "../wire/errno.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { withoutBirth } from "../wire/file-ids.js";
import type { PosixLabels, SpecialType, Vfs, VfsAttributes, VfsStat } from "./api.js";
import { makeSymlink, readLink } from "./directory.js";
import { ABSENT, ensureEffectsDirectory, removeIfThere, unless } from "./names.js";
import { withoutSetId } from "./ownership.js";
import { EFFECTS_DIRECTORY } from "./paths.js";
import { toVfsStat } from "./posix-stat.js";
import { checked, type SystemCall, systemCall } from "./system-call.js";

export const OWNERS = `${EFFECTS_DIRECTORY}/owners`;
const RECORD = /^([^:]+):([0-7]{1,4}):(\d{1,10}):(\d{1,10})$/;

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

function recordOf(fileId: string): string {
  return `${OWNERS}/${fileId.slice(0, fileId.indexOf("-"))}`;
}

/** Empty: the file has no record. One with another birth time was left by an earlier file with that inode number. */
export async function readOwner(vfs: Vfs, fileId: string): Promise<PosixLabels> {
  const text = await readLink(vfs, recordOf(fileId)).catch((error: unknown) => {
    if (ABSENT.has(HoldfastError.from(error).code)) return "";
    throw error;
  });
  const [, id = "", mode = "", uid, gid] = RECORD.exec(text) ?? [];
  // Not every mount of one storage tells birth times.
  if (id !== fileId && id !== withoutBirth(fileId) && withoutBirth(id) !== fileId) return {};
  return { mode: Number.parseInt(mode, 8), uid: Number(uid), gid: Number(gid) };
}

/** The stat of a special file with what its record says. */
export async function withOwner(vfs: Vfs, stat: VfsStat): Promise<VfsStat> {
  const { posix } = stat;
  if (posix === undefined) return stat;
  const { mode = posix.mode, uid = posix.uid, gid = posix.gid } = await readOwner(vfs, stat.fileId);
  return { ...stat, posix: { ...posix, mode: withoutSetId(mode, false), uid, gid } };
}

/** Atomic, and durable with the next fsync of `OWNERS`. */
export async function writeOwner(vfs: Vfs, stats: BigIntStats, labels: PosixLabels): Promise<void> {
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

export function removeOwner(vfs: Vfs, fileId: string): Promise<void> {
  return removeIfThere(vfs, recordOf(fileId));
}

/** Changes the POSIX attributes of the special file that is pinned under this name. */
export async function setOwner(
  vfs: Vfs,
  name: string,
  stats: BigIntStats,
  { labels = {}, resetsLabels }: VfsAttributes,
): Promise<void> {
  const { fileId } = toVfsStat(stats);
  if ((labels.mode ?? labels.uid ?? labels.gid) === undefined) {
    if (resetsLabels) await removeOwner(vfs, fileId);
    return;
  }
  const before = resetsLabels ? {} : await readOwner(vfs, fileId);
  const { mode = before.mode, uid = before.uid, gid = before.gid } = labels;
  await writeOwner(vfs, stats, { mode, uid, gid });
  await vfs.syncDirectory(OWNERS);
  await updateChangeTime(name, stats);
}

/** Clients notice a new owner by the ctime. Network storage ignores a chown that names no id, but only the owner may name one. */
export function updateChangeTime(name: string, { uid }: BigIntStats): Promise<void> {
  return chown(name, Number(uid), -1).catch((error: unknown) => {
    if (errnoOf(error) !== "EPERM") throw error;
    return chown(name, -1, -1);
  });
}
