import { copyOf } from "../../wire/copy.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { directoryOf } from "../../wire/paths.js";
import { type EffectRecord, NameChangeRow, nameChangeRecord } from "../tables/records.js";
import type { Tx } from "../tx.js";

/** Remembers that what stands at this path changed, so that a caller that looked before has to look again. */
export function noteNameChange(tx: Tx, share: string, path: string, below: boolean): void {
  note(tx, { share, path, below });
}

type Cause = Pick<EffectRecord, "share" | "clientGuid" | "kind" | "targetPath">;

/** The same for a name that a client made, removed or moved: its replay of that request is known by it (semantics.md B7). */
export function noteNameChangeBy(tx: Tx, { r }: { readonly r: Cause }, path: string, below: boolean): void {
  const { share, clientGuid, kind, targetPath } = r;
  const by = clientGuid.length === 0 ? {} : { clientGuid, kind, targetPath, atMs: tx.nowMs };
  note(tx, { share, path, below, ...by });
}

function note(tx: Tx, change: v1.INameChangeRecord): void {
  const { store } = tx;
  const number = store.cluster.r.nextNameChange;
  store.cluster.r.nextNameChange = number + 1;
  const row = new NameChangeRow(nameChangeRecord(copyOf(change, { number, revision: tx.revision })));
  store.names.add(row);
  store.touch(row);
  while (store.names.byNumber.size > limits.nameChangesKeptMax) {
    const oldest = store.names.oldest();
    if (oldest === undefined) return;
    store.cluster.r.nameChangeFloor = oldest.r.revision;
    store.names.remove(oldest);
    store.drop(oldest);
  }
}

/** True when the name may have changed after an observation at this revision. */
export function changedSince(tx: Tx, share: string, path: string, revision: number): boolean {
  if (revision < tx.store.cluster.r.nameChangeFloor) return true;
  const { names } = tx.store;
  return (
    Math.max(names.latestAt(share, path), names.latestMark(share, entriesMark(directoryOf(path)))) > revision
  );
}

/** True when a listing of the directory at this revision may be out of date. */
export function entriesChangedSince(tx: Tx, share: string, directory: string, revision: number): boolean {
  const { names } = tx.store;
  return (
    Math.max(names.latestBelow(share, directory), names.latestMark(share, entriesMark(directory))) > revision
  );
}

/**
 * Any entry of a directory may have changed, in any case variant. Unlike a change of the directory's own name, this hides nothing
 * that a replay is known by.
 */
export function noteEntriesChanged(tx: Tx, share: string, directory: string): void {
  noteNameChange(tx, share, entriesMark(directory), false);
}

function entriesMark(directory: string): string {
  return `\0entries:${directory}`;
}

/** Stands in the ring for the end of a file that anything but an append may have moved. */
export function writeMark(fileId: string): string {
  return `\0written:${fileId}`;
}

/** Stands in the ring of name changes for the end of a file that an append has moved. No path holds a NUL. */
export function appendMark(fileId: string): string {
  return `\0end-of-file:${fileId}`;
}

/** A lease holder has flushed the writes that it cached: the size that a waiting call saw is out of date. */
export function noteFlushed(tx: Tx, share: string, fileId: string): void {
  if (tx.has("flushedSizes")) noteNameChange(tx, share, flushMark(fileId), false);
}

/** True when cached writes may have reached the file after an observation at this revision. */
export function flushedSince(tx: Tx, share: string, fileId: string, revision: number): boolean {
  return tx.store.names.latestAt(share, flushMark(fileId)) > revision;
}

function flushMark(fileId: string): string {
  return `\0flushed:${fileId}`;
}

/** A file has got another name: a node that saw it with one must not open it under a delegation. */
export function noteLinked(tx: Tx, share: string, fileId: string): void {
  if (tx.has("delegations")) noteNameChange(tx, share, linkMark(fileId), false);
}

export function linkedSince(tx: Tx, share: string, fileId: string, revision: number): boolean {
  return tx.store.names.latestMark(share, linkMark(fileId)) > revision;
}

function linkMark(fileId: string): string {
  return `\0linked:${fileId}`;
}
