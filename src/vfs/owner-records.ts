/**
 * The owner record of a symbolic link, FIFO or socket NAME is the empty file `.holdfast-owner-NAME` beside it. So every copy of the
 * directory has it. The records of hard links are hard links too. A record's attribute `user.holdfast.owner` has mode, uid and gid as in
 * posix-labels.ts, and then the SHA-256 of the link's text: a link is followed with its owner's rights, so no other may pass for it.
 *
 * A record gets a new name before its file does, and loses the old one after it. So a crash leaves at worst a record without a file,
 * which goes with its directory, or when the next special file takes that name.
 */
import { createHash } from "node:crypto";
import { lstat, readlink } from "node:fs/promises";
import { errnoOf } from "../wire/errno.js";
import { ErrorCode } from "../wire/errors.js";
import { limits } from "../wire/limits.js";
import type { PosixLabels, Vfs } from "./api.js";
import { extendedAttributes } from "./extended-attributes.js";
import { removeIfThere, unless } from "./names.js";
import { RESERVED_PREFIX } from "./paths.js";
import { isGone } from "./posix-errors.js";
import { decodeLabels, encodeLabels } from "./posix-labels.js";

/** A share whose entries system calls can reach by a name, as `PosixVfs` offers it. */
export interface NamedVfs extends Vfs {
  at<T>(path: string, what: string, use: (name: string) => Promise<T>): Promise<T>;
  pinned<T>(path: string, what: string, use: (name: string) => Promise<T>): Promise<T>;
}

const PREFIX = `${RESERVED_PREFIX}-owner`;
const ATTRIBUTE = "user.holdfast.owner";
const DIGEST_BYTES = 32;

/** The path of a file's record. A name that leaves no room for the prefix is hashed. */
export function ownerRecordOf(path: string): string {
  const start = path.lastIndexOf("/") + 1;
  const name = path.slice(start);
  const fits = Buffer.byteLength(`${PREFIX}-${name}`) <= limits.nameBytesMax;
  return (
    path.slice(0, start) +
    PREFIX +
    (fits ? `-${name}` : `.${createHash("sha256").update(name).digest("hex")}`)
  );
}

export async function keepsOwnerRecords(vfs: NamedVfs): Promise<boolean> {
  const system = await extendedAttributes();
  return system !== null && vfs.at("", "the share", (root) => system.areKept(root));
}

/**
 * Reads the record of the file that system calls reach by `name`; null if it has none. Any user of an earlier server could make such a
 * file, so it counts only if it belongs to one of `uids` on the storage.
 */
export async function readOwnerRecord(
  name: string,
  ...uids: (number | undefined)[]
): Promise<PosixLabels | null> {
  try {
    const stats = await lstat(ownerRecordOf(name));
    if (!stats.isFile() || !uids.includes(stats.uid)) return null;
    const value = await (await extendedAttributes())?.getOwn(ownerRecordOf(name), ATTRIBUTE);
    if (!value?.subarray(-DIGEST_BYTES).equals(await digestOf(name))) return null;
    return decodeLabels(value.subarray(0, -DIGEST_BYTES));
  } catch (error) {
    if (isGone(error)) return null;
    throw error;
  }
}

/** A FIFO or socket has an empty text. */
async function digestOf(name: string): Promise<Buffer> {
  const text = await readlink(name, "buffer").catch((error: unknown) =>
    errnoOf(error) === "EINVAL" ? "" : Promise.reject(error),
  );
  return createHash("sha256").update(text).digest();
}

/** A new record is durable with the next fsync of its directory. With `onlyNew`, what another node has written meanwhile stays. */
export async function writeOwnerRecord(
  vfs: NamedVfs,
  path: string,
  labels: PosixLabels,
  onlyNew = false,
): Promise<void> {
  const record = ownerRecordOf(path);
  const value = Buffer.concat([encodeLabels(labels), await vfs.at(path, path, digestOf)]);
  const system = await extendedAttributes();
  await unless(
    ErrorCode.OBJECT_NAME_COLLISION,
    vfs.create(record).then((file) => file.close()),
  );
  await vfs.pinned(record, `set the owner of ${path}`, async (name) =>
    system?.set(name, ATTRIBUTE, value, onlyNew).catch((error: unknown) => {
      if (errnoOf(error) !== "EEXIST") throw error;
    }),
  );
  // Setting no attribute fsyncs the file.
  await vfs.setAttributes(record, {});
}

/** Runs `addName`, which renames or links the special file `from` to `to`. If that fails, the file at `to` keeps its owner. */
export async function withOwnerRecordAt(
  vfs: Vfs,
  from: string,
  to: string,
  addName: () => Promise<void>,
): Promise<void> {
  // A file that has only an inode record gets its owner record now, or it could evade the migration's walk.
  await vfs.setAttributes(from, { labels: {} });
  const replaced = await vfs.stat(to, { posix: true });
  const hadRecord = await unless(ErrorCode.OBJECT_NAME_NOT_FOUND, vfs.unlink(ownerRecordOf(to)));
  try {
    await unless(ErrorCode.OBJECT_NAME_NOT_FOUND, vfs.link(ownerRecordOf(from), ownerRecordOf(to)));
    await addName();
  } catch (error) {
    if (replaced?.posix && (await vfs.stat(to, { posix: true }))?.fileId === replaced.fileId) {
      await removeIfThere(vfs, ownerRecordOf(to));
      if (hadRecord) await vfs.setAttributes(to, { labels: replaced.posix });
    }
    throw error;
  }
}

/** Call it when a special file has lost this name. If another has it by now, or the same one in another letter case, the record stays. */
export async function removeOwnerRecord(vfs: Vfs, path: string): Promise<void> {
  const { symlink, fifo, socket } = (await vfs.stat(path, { posix: true, bare: true }))?.posix ?? {};
  if (!symlink && !fifo && !socket) await removeIfThere(vfs, ownerRecordOf(path));
}

/** True for the name of an owner record in its directory. */
export function isOwnerRecord(name: string): boolean {
  return name.startsWith(PREFIX);
}
