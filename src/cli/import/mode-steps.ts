/**
 * The steps that move the owner, group and mode of one file from the storage into Holdfast's POSIX attributes, or back. After each
 * step `examine` finds the same three values, so a run that was interrupted can be repeated.
 */
import { isUtf8 } from "node:buffer";
import { chmodSync, chownSync, lchownSync, lstatSync, unlinkSync } from "node:fs";
import type { PosixLabels } from "../../vfs/api.js";
import type { ExtendedAttributes } from "../../vfs/extended-attributes.js";
import { type InodeMetadata, withDosInfo } from "../../vfs/metadata.js";
import { unless } from "../../vfs/names.js";
import { withoutSetId } from "../../vfs/ownership.js";
import {
  decodeLabels,
  encodeLabels,
  isReadOnlyMode,
  LABELS,
  shownMode,
  storedMode,
} from "../../vfs/posix-labels.js";
import { toVfsStat } from "../../vfs/posix-stat.js";
import { readInodeRecord, removeInodeRecord, writeInodeRecord } from "../../vfs/inode-records.js";
import { type NamedVfs, ownerRecordOf, readOwnerRecord, writeOwnerRecord } from "../../vfs/owner-records.js";
import { ErrorCode } from "../../wire/errors.js";
import {
  aclOfMode,
  hasAcl,
  hasSameAcls,
  modeWithinAcl,
  modeWithinDefaultAcl,
  type Ownership,
  readOwnership,
  removeAcls,
  type UnixUser,
  writeAcls,
} from "./posix-acl.js";
import { type Entry, hasUtf8Name, shown as textOf } from "./walk.js";
import type { UndoRecord } from "./undo-file.js";

export interface StepParts {
  readonly system: ExtendedAttributes;
  readonly metadata: InodeMetadata;
  /** Absolute, and without symbolic links. */
  readonly root: string;
  /** The tree as a share, for the records of links, FIFOs and sockets. */
  readonly vfs: NamedVfs;
  readonly node: UnixUser;
}

export interface Examined {
  readonly entry: Entry;
  readonly isRoot: boolean;
  /** What it has on the storage. */
  readonly stored: Ownership;
  readonly labels: PosixLabels;
  readonly hasOwnerRecord: boolean;
  /** What its users see. */
  readonly shown: { readonly mode: number; readonly uid: number; readonly gid: number };
}

export type Step = () => Promise<void> | void;

const MODE_BITS = 0o7777;
const SPECIAL_BITS = 0o7000;
const OWNER_BITS = 0o700;
/** A local user who may write a file may also write its attributes. This mode of the root keeps all of them out. */
const ROOT_MODE = 0o700;

export async function examine(parts: StepParts, entry: Entry, isRoot: boolean): Promise<Examined> {
  const { system, metadata, vfs, node } = parts;
  const stored = await readOwnership(system, entry.name, entry.stats);
  const stat = toVfsStat(entry.stats);
  const own =
    recordBeside(entry) === null ? null : await readOwnerRecord(textOf(entry.inDirectory), node.uid);
  const labels = hasRecord(entry)
    ? (own ?? (await readInodeRecord(vfs, stat.fileId)))
    : decodeLabels(await system.get(entry.name, LABELS));
  const found = (mode: number, { uid = stored.uid, gid = stored.gid }: PosixLabels) => ({
    entry,
    isRoot,
    stored,
    labels,
    hasOwnerRecord: own !== null,
    shown: { mode: withoutSetId(mode, stat.directory), uid, gid },
  });
  if (hasRecord(entry)) return found(labels.mode ?? stat.mode, labels);
  if (stored.uid === node.uid) {
    // Between two steps the read-only attribute may not fit the mode yet.
    if (labels.mode === stat.mode) return found(stat.mode, labels);
    return found(
      shownMode(withDosInfo(stat, await metadata.readLater(entry.name, "pinned")), labels.mode, isRoot),
      labels,
    );
  }
  // Clients of the old server could write the attribute. So it is believed only in the owner's bits, which a step may have added to.
  const { mode = stat.mode } = labels;
  const fits = labels.uid === stored.uid && storedMode(mode, stat.directory) === (stat.mode & ~SPECIAL_BITS);
  return found(fits ? (stat.mode & ~OWNER_BITS) | (mode & OWNER_BITS) : stat.mode, {});
}

/** The mode that an import gives. */
export function importedMode({ stored, shown }: Examined): number {
  return modeWithinDefaultAcl(modeWithinAcl(shown.mode, stored.acl), stored.defaultAcl);
}

/** Empty: it was imported before, or a node has made it. `records`: by inode, an owner record of each file with several names. */
export function importSteps(parts: StepParts, file: Examined, records: Map<bigint, string>): Step[] {
  const { system, vfs, node } = parts;
  const { entry, stored, isRoot } = file;
  const { name, stats } = entry;
  const labels = { ...file.shown, mode: importedMode(file) };
  const acls = hasAcl(stored) ? [() => removeAcls(system, name, stored, labels.mode)] : [];
  const isNodes = stored.uid === node.uid && !hasAcl(stored);
  const chown = () => chownSync(name, node.uid, node.gids[0] ?? -1);
  if (hasRecord(entry)) {
    const record = ownerRecordSteps(parts, entry, labels, records);
    // The inode record serves the file's other names until the walk has come to them.
    if (isNodes) return file.hasOwnerRecord || file.labels.uid === undefined ? [] : record;
    return [() => writeInodeRecord(vfs, stats, labels), ...record, ...acls, chown];
  }
  const mode = isRoot ? ROOT_MODE : storedMode(labels.mode, stats.isDirectory());
  if (isNodes && (stored.mode & MODE_BITS) === mode) return [];
  return [
    ...labelSteps(parts, entry, labels),
    ...acls,
    () => chmodSync(name, modeDuringChown(file, labels.mode)),
    chown,
    () => chmodSync(name, mode),
  ];
}

/** Empty: it has its owner back, or never had one besides the nodes' user. */
export function reverseSteps(parts: StepParts, file: Examined): Step[] {
  const { system, metadata, vfs, node } = parts;
  const { entry, stored, labels, shown } = file;
  const { name, stats } = entry;
  const chown = () => chownSync(name, shown.uid, shown.gid);
  const chmod = () => chmodSync(name, shown.mode);
  const hasLabels = (labels.mode ?? labels.uid ?? labels.gid) !== undefined;
  if (hasRecord(entry)) {
    const remove = () => removeInodeRecord(vfs, toVfsStat(stats).fileId);
    return hasLabels
      ? [chown, ...(entry.kind === "link" ? [] : [chmod]), remove, () => removeRecordBeside(entry)]
      : [];
  }
  const isDone =
    stored.uid === node.uid
      ? !hasLabels && shown.mode === (stored.mode & MODE_BITS)
      : labels.uid !== stored.uid;
  if (isDone) return [];
  return [
    ...labelSteps(parts, entry, shown),
    () => chmodSync(name, modeDuringChown(file, shown.mode)),
    chown,
    chmod,
    ...(stats.isFile() ? [() => metadata.markReadOnly(name, false)] : []),
    () => system.remove(name, LABELS),
  ];
}

/** Follows `reverseSteps`. Null: it is not the recorded file, or no longer has the permissions that the import gave it. */
export function aclSteps(
  { system }: StepParts,
  { entry, stored, shown }: Examined,
  record: UndoRecord,
): Step[] | null {
  if (hasSameAcls(stored, record)) return [];
  const { fileId, defaultAcl } = record;
  const isSameFile =
    entry.kind !== "link" &&
    (defaultAcl.length === 0 || entry.kind === "directory") &&
    (fileId === undefined || fileId === toVfsStat(entry.stats).fileId);
  // The import of 0.3.0 gave the first of these modes.
  const withinAcl = modeWithinAcl(record.mode, record.acl);
  const hasSameMode = [withinAcl, modeWithinDefaultAcl(withinAcl, defaultAcl)].includes(shown.mode);
  // An interrupted run may have restored the default ACL alone.
  const hasNewAcl = hasAcl(stored) && !hasSameAcls(stored, { ...record, acl: aclOfMode(stored.mode) });
  const isUnchanged = hasSameMode && !hasNewAcl && shown.uid === record.uid && shown.gid === record.gid;
  return isSameFile && isUnchanged ? [() => writeAcls(system, entry.name, record)] : null;
}

/** For a file that keeps its owner on the storage. The nodes would believe its attribute, and take its ACL's mask for the group's bits. */
export async function leaveToOwner({ system }: StepParts, file: Examined): Promise<void> {
  const { entry, stored } = file;
  await system.remove(entry.name, LABELS);
  if (hasAcl(stored)) await removeAcls(system, entry.name, stored, importedMode(file));
}

function hasRecord({ kind }: Entry): boolean {
  return kind === "link" || kind === "special";
}

/** Null: no node can have written an owner record for it. */
function recordBeside(entry: Entry): string | null {
  return hasRecord(entry) && hasUtf8Name(entry) ? ownerRecordOf(textOf(entry.inDirectory)) : null;
}

function removeRecordBeside(entry: Entry): void {
  const record = recordBeside(entry);
  if (record !== null && lstatSync(record, { throwIfNoEntry: false })?.isFile()) unlinkSync(record);
}

/** A file whose path no client can name keeps its inode record alone. */
function ownerRecordSteps(
  { root, vfs, node }: StepParts,
  entry: Entry,
  labels: PosixLabels,
  records: Map<bigint, string>,
): Step[] {
  const remove = () => removeRecordBeside(entry);
  if (!isUtf8(Buffer.from(entry.path, "latin1"))) return entry.stats.uid === BigInt(node.uid) ? [] : [remove];
  const path = textOf(entry.path).slice(root.length + 1);
  const record = ownerRecordOf(path);
  const write = async () => {
    // A user of the old server may have made a directory of that name.
    if (lstatSync(ownerRecordOf(textOf(entry.inDirectory)), { throwIfNoEntry: false })) return;
    const first = records.get(entry.stats.ino);
    // No link crosses a quota.
    if (first !== undefined && (await unless(ErrorCode.NOT_SAME_DEVICE, vfs.link(first, record)))) return;
    await writeOwnerRecord(vfs, path, labels);
    await vfs.at(record, record, async (name) => lchownSync(name, node.uid, node.gids[0] ?? -1));
    if (entry.stats.nlink > 1n) records.set(entry.stats.ino, record);
  };
  return [remove, () => unless(ErrorCode.OBJECT_NAME_INVALID, write()).then(() => undefined)];
}

function labelSteps(
  { system, metadata }: StepParts,
  { name, stats }: Entry,
  labels: Examined["shown"],
): Step[] {
  return [
    () => system.set(name, LABELS, encodeLabels(labels)),
    ...(stats.isFile() ? [() => metadata.markReadOnly(name, isReadOnlyMode(labels.mode))] : []),
  ];
}

/** A mode on the storage from which `examine` gets `mode` under either owner. */
function modeDuringChown({ entry }: Examined, mode: number): number {
  return storedMode(mode, entry.kind === "directory") | (mode & SPECIAL_BITS);
}
