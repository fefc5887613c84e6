/**
 * Mode, uid and gid as POSIX sessions see them. A file belongs to the node's user, who has to be able to open it again at any node.
 * So what the storage cannot be told is a label in the extended attribute `user.holdfast.posix`: three numbers of 32 bits,
 * little-endian. The server never enforces them, but a client's kernel does.
 */
import { type BigIntStats, constants } from "node:fs";
import { chmod } from "node:fs/promises";
import { errnoOf } from "../wire/errno.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { PosixLabels, VfsAttributes, VfsStat } from "./api.js";
import { type ExtendedAttributes, isUnsupported } from "./extended-attributes.js";
import { storeAttribute, UNREADABLE } from "./metadata.js";
import { withoutSetId } from "./ownership.js";
import { isGone } from "./posix-errors.js";
import { allocatedBytes, floorOf, ticksOf, typeOf } from "./posix-stat.js";

export const LABELS = "user.holdfast.posix";
const FIELDS = ["mode", "uid", "gid"] as const;
const BYTES = 4 * FIELDS.length;
/** As for chown(2). */
const NO_LABEL = 0xffff_ffff;

const PERMISSIONS = 0o777;
const WRITE_BITS = 0o222;
const OWNER_WRITES = 0o200;
const STICKY = 0o1000;
const SET_GROUP_ID = 0o2000;

/** The permission bits that the storage gets for a mode. */
export function storedMode(mode: number, directory: boolean): number {
  return (mode & PERMISSIONS) | (directory ? 0o700 : 0o600);
}

/** A file with this mode has the read-only attribute. */
export function isReadOnlyMode(mode: number): boolean {
  return (mode & OWNER_WRITES) === 0;
}

/**
 * A mode that was set counts only while it fits: another protocol or a local program may have changed the file since. That of a
 * share's root always counts, since the storage never gets it.
 */
export function shownMode(
  { mode, directory, readOnly }: Pick<VfsStat, "mode" | "directory" | "readOnly">,
  label?: number,
  isRoot = false,
): number {
  if (isRoot) return label ?? mode;
  const fits =
    label !== undefined &&
    storedMode(label, directory) === (mode & PERMISSIONS) &&
    (directory || isReadOnlyMode(label) === readOnly);
  // These are only in the label, and must hold during a chmod, which stores the label first.
  const kept = directory ? (label ?? 0) & (SET_GROUP_ID | STICKY) : 0;
  return withoutSetId(fits ? label : (readOnly ? mode & ~WRITE_BITS : mode) | kept, directory);
}

/** `stat` is of `stats`, with its DOS attributes. It is changed, and returned. */
export function withPosix(stat: VfsStat, stats: BigIntStats, labels: PosixLabels, isRoot = false): VfsStat {
  const type = typeOf(stats);
  const posix = {
    mode: shownMode(stat, labels.mode, isRoot),
    uid: labels.uid ?? Number(stats.uid),
    gid: labels.gid ?? Number(stats.gid),
    inode: BigInt.asUintN(64, stats.ino),
    changedNs: stats.ctimeNs,
    accessedMs: Number(floorOf(stats.atimeNs, 1_000_000n)),
    accessedTicks: ticksOf(stats.atimeNs),
    usedBytes: allocatedBytes(stats),
    symlink: type === constants.S_IFLNK,
    fifo: type === constants.S_IFIFO,
    socket: type === constants.S_IFSOCK,
  };
  return Object.assign(stat, { posix });
}

/** Of the file that is pinned under this name. Throws if it is gone. */
export function readLabels(system: ExtendedAttributes | null, name: string): Promise<PosixLabels> {
  return system?.get(name, LABELS, BYTES).then(decodeLabels, orNone) ?? Promise.resolve({});
}

/** The same for a worker thread; none if they cannot be read. */
export function readLabelsSync(system: ExtendedAttributes | null, name: string): PosixLabels {
  try {
    return decodeLabels(system?.getSync(name, LABELS, BYTES));
  } catch (error) {
    if (isGone(error)) throw error;
    return {};
  }
}

/**
 * Changes the POSIX attributes of the file or directory that is open under this name. The caller sets the read-only attribute. A
 * share's root keeps its mode on the storage: that decides which of the hosts' local users reach the share. Returns the labels
 * that the file has now.
 */
export async function setLabels(
  system: ExtendedAttributes | null,
  name: string,
  stats: BigIntStats,
  { labels: asked = {}, needsOwner }: VfsAttributes,
  isRoot = false,
  isNew = false,
): Promise<PosixLabels> {
  const directory = stats.isDirectory();
  // Not stored either: a node of an earlier release would show the bits.
  const wanted = { ...asked, mode: asked.mode && withoutSetId(asked.mode, directory) };
  // A directory goes on handing down its group.
  const kept = directory ? Number(stats.mode) & SET_GROUP_ID : 0;
  const mode = wanted.mode === undefined || isRoot ? undefined : storedMode(wanted.mode, directory) | kept;
  const readOnly = !directory && isReadOnlyMode(wanted.mode ?? OWNER_WRITES);
  const unlabelled = {
    mode: mode === undefined ? undefined : shownMode({ mode, directory, readOnly }),
    uid: Number(stats.uid),
    gid: Number(stats.gid),
  };
  const before: PosixLabels = isNew ? {} : await readLabels(system, name);
  const after = { ...before };
  for (const field of FIELDS)
    if (wanted[field] !== undefined)
      after[field] = wanted[field] === unlabelled[field] ? undefined : wanted[field];
  const isKept =
    FIELDS.every((field) => after[field] === before[field]) || (await store(system, name, after));
  if (!isKept && needsOwner && (after.uid ?? after.gid) !== undefined)
    throw new HoldfastError(
      ErrorCode.NOT_SUPPORTED,
      "another owner is kept in an extended attribute, and this share has none",
    );
  // Otherwise even a chmod to the same mode has to raise the ctime.
  const hasMode = isNew && mode === Number(stats.mode & 0o7777n);
  if (mode !== undefined && !hasMode) await changeMode(name, stats, mode);
  return isKept ? after : before;
}

/** Labels a share's root with the mode that clients see now, unless it has a label. A chmod on the storage then leaves them alone. */
export async function keepRootMode(
  system: ExtendedAttributes | null,
  root: string,
  mode: number,
): Promise<void> {
  const stored = await system?.get(root, LABELS, BYTES);
  const labels = decodeLabels(stored);
  if (labels.mode !== undefined) return;
  // A first label that a client or another node sets meanwhile wins.
  await system
    ?.set(root, LABELS, encodeLabels({ ...labels, mode }), stored === null)
    .catch((error: unknown) => {
      if (errnoOf(error) !== "EEXIST") throw error;
    });
}

/** False: the storage has no extended attributes. */
async function store(system: ExtendedAttributes | null, name: string, labels: PosixLabels): Promise<boolean> {
  if (system === null) return false;
  try {
    await storeAttribute(system, name, LABELS, encodeLabels(labels));
    return true;
  } catch (error) {
    if (isUnsupported(error)) return false;
    throw error;
  }
}

async function changeMode(name: string, stats: BigIntStats, mode: number): Promise<void> {
  try {
    await chmod(name, mode);
  } catch (error) {
    if (errnoOf(error) !== "EPERM") throw error;
    // Only the owner may chmod, even to the same mode; and a service may be forbidden to name the bit (RestrictSUIDSGID).
    if (mode !== Number(stats.mode & 0o7777n)) await chmod(name, mode & ~SET_GROUP_ID);
  }
}

function orNone(error: unknown): PosixLabels {
  if (UNREADABLE.has(errnoOf(error)) && !isGone(error)) return {};
  throw error;
}

export function decodeLabels(value: Buffer | null | undefined): PosixLabels {
  if (value?.length !== BYTES) return {};
  const mode = labelAt(value, 0);
  return { mode: mode && mode & 0o7777, uid: labelAt(value, 4), gid: labelAt(value, 8) };
}

function labelAt(value: Buffer, offset: number): number | undefined {
  const label = value.readUInt32LE(offset);
  return label === NO_LABEL ? undefined : label;
}

export function encodeLabels(labels: PosixLabels): Buffer {
  const value = Buffer.alloc(BYTES);
  FIELDS.forEach((field, i) => value.writeUInt32LE(labels[field] ?? NO_LABEL, 4 * i));
  return value;
}
