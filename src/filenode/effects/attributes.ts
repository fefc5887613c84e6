import { Attribute, KEPT_ATTRIBUTES } from "../../wire/attributes.js";
import { v1 } from "../../wire/index.js";
import type { FileAttributes, Vfs, VfsAttributes, VfsStat } from "../../vfs/api.js";
import { crashPoint } from "../crash-points.js";
import { expectIdentity, OPEN_FILE_REPLACED } from "../../vfs/names.js";
import { type Effect, type EffectOutcome, outcomeClassOf, outcomeOpen } from "./outcome.js";
import { changedDescriptor } from "./descriptors.js";

/** Hidden, system. */
const HIDDEN_OR_SYSTEM = Attribute.HIDDEN | Attribute.SYSTEM;

/** DOS attributes as the storage keeps them. */
export function attributesOf(attributes: number): VfsAttributes {
  return { readOnly: (attributes & Attribute.READ_ONLY) !== 0, marks: attributes & HIDDEN_OR_SYSTEM };
}

/**
 * Windows makes a directory read-only to say that it has an icon of its own, and goes on filling it. So that is a DOS attribute: in the mode it would
 * keep out the node itself, unless that is root.
 */
export function directoryAttributesOf(attributes: number): VfsAttributes {
  const dosAttributes = attributes & KEPT_ATTRIBUTES;
  return (dosAttributes & Attribute.READ_ONLY) === 0
    ? { readOnly: false, marks: dosAttributes }
    : { marks: dosAttributes };
}

/** The mode, uid, gid and creation time that an effect sets; empty: it names none. The node's labels override the client's. */
export function labelsOf({ posixAttributes, labels }: Effect): VfsAttributes {
  if (posixAttributes.length + labels.length === 0) return {};
  const asked = v1.SetAttributesRequest.decode(posixAttributes).posix ?? {};
  const { mode, uid, gid } = labels.length > 0 ? v1.PosixAttributes.decode(labels) : asked;
  return {
    labels: { mode: mode ?? undefined, uid: uid ?? undefined, gid: gid ?? undefined },
    ...creationTimeOf(asked.created),
    ...(labels.length > 0 && { needsOwner: true }),
  };
}

/** Null: a new file needs nothing beyond what the storage gives it. */
export function attributesOfNew(effect: Effect, directory: boolean): VfsAttributes | null {
  if ((effect.attributes & KEPT_ATTRIBUTES) === 0)
    return effect.posixAttributes.length + effect.labels.length > 0 ? labelsOf(effect) : null;
  return { ...(directory ? directoryAttributesOf : attributesOf)(effect.attributes), ...labelsOf(effect) };
}

/** Sets attributes or times of the file that the intent named. */
export async function setAttributes(vfs: Vfs, effect: Effect): Promise<EffectOutcome> {
  const stat = await expectIdentity(vfs, effect.path, effect.fileId, OPEN_FILE_REPLACED);
  const change = v1.SetInfoRequest.decode(effect.description);
  const wanted = change.security
    ? { descriptor: await changedDescriptor(vfs, effect, change.security) }
    : keepingMode(effect, wantedOf(change, stat), stat);
  try {
    await vfs.setAttributes(effect.path, wanted);
  } catch (error) {
    if (outcomeClassOf(error) !== "recorded") throw error;
    await restore(vfs, effect.path, wanted, stat);
    throw error;
  }
  crashPoint("attributes.set");
  return { fileId: stat.fileId, size: stat.size, directory: stat.directory };
}

/** On a share with modes, a file is read-only by its DOS attributes alone. So a change of those must not drop that one. */
function keepingMode({ labels }: Effect, wanted: VfsAttributes, stat: VfsStat): VfsAttributes {
  const { readOnly = stat.readOnly, ...rest } = wanted;
  if (labels.length === 0 || stat.directory || !readOnly || wanted.marks === undefined) return wanted;
  return { ...rest, marks: wanted.marks | Attribute.READ_ONLY };
}

function wantedOf(change: v1.SetInfoRequest, { directory, marks = 0 }: VfsStat): VfsAttributes {
  const { SPARSE_FILE } = Attribute;
  if (change.change === "sparse")
    return { marks: change.sparse ? marks | SPARSE_FILE : marks & ~SPARSE_FILE };
  // Only a change of its own sets or clears the sparse attribute.
  const ofFile = (attributes: number): VfsAttributes => ({
    ...attributesOf(attributes),
    marks: (attributes & HIDDEN_OR_SYSTEM) | (marks & SPARSE_FILE),
  });
  if (change.change === "attributes") return ofFile(change.attributes ?? 0);
  const { created, attributes = 0, archived, readOnly } = change.basic ?? {};
  const kept = directory ? directoryAttributesOf : ofFile;
  return {
    ...(typeof readOnly === "boolean" ? ofFile(withReadOnly(marks, readOnly)) : {}),
    ...(attributes ? kept(attributes) : {}),
    ...(attributes && !directory ? { archived: archived === true } : {}),
    ...timesOf(change),
    ...creationTimeOf(created),
  };
}

/** The attributes of a file with these DOS attributes, once it is read-only or not. */
export function withReadOnly(marks: number, readOnly: boolean): number {
  return (marks & HIDDEN_OR_SYSTEM) | (readOnly ? Attribute.READ_ONLY : 0);
}

function creationTimeOf(created: v1.IFileTime | null | undefined): VfsAttributes {
  return created ? { createdMs: msOf(created), createdTicks: created.ticks ?? 0 } : {};
}

/** The times of a change that the storage itself keeps. */
export function timesOf({ modifiedMs, basic }: v1.ISetInfoRequest): FileAttributes {
  if (modifiedMs !== null && modifiedMs !== undefined) return { modifiedMs };
  const { modified, accessed } = basic ?? {};
  return {
    ...(modified ? { modifiedMs: msOf(modified), modifiedTicks: modified.ticks ?? 0 } : {}),
    ...(accessed ? { accessedMs: msOf(accessed), accessedTicks: accessed.ticks ?? 0 } : {}),
  };
}

/** Below zero before 1970. */
export function msOf({ ms, beforeEpochMs }: v1.IFileTime): number {
  return (ms ?? 0) - (beforeEpochMs ?? 0);
}

// What was set and could not be fsynced goes back to what it was; if that fails too, the outcome is unknown.
async function restore(vfs: Vfs, path: string, wanted: VfsAttributes, stat: VfsStat): Promise<void> {
  const before = { marks: 0, archived: false, ...stat };
  // The time of its last use may be lost.
  const names = (Object.keys(wanted) as (keyof VfsAttributes)[]).filter(
    (name) => name in before,
  ) as (keyof VfsAttributes & keyof VfsStat)[];
  try {
    const now = await vfs.stat(path);
    if (now === null || names.every((name) => Number(now[name] ?? 0) === Number(before[name]))) return;
    await vfs.setAttributes(path, Object.fromEntries(names.map((name) => [name, before[name]])));
  } catch (error) {
    throw outcomeOpen(path, error);
  }
}
