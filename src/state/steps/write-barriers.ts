import { decodeCommand, orEmpty } from "../../wire/decoded.js";
import { v1 } from "../../wire/index.js";
import { EventKind } from "../events.js";
import { Access } from "../rules/access.js";
import { overwrites } from "../rules/disposition.js";
import { barrierFrom } from "../rules/write-barrier.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { EffectRow, PendingRow } from "../tables/records.js";
import type { Tx } from "../tx.js";
import { effectText } from "./effect-conflicts.js";
import { upNodes } from "./file-locks.js";
import { noteNameChange, writeMark } from "./names.js";

/** Why a file has a write barrier, and from where on. */
export interface WriteBarrier {
  readonly from: number;
  /** For people. */
  readonly text: string;
}

/**
 * The part of a file that is closed to plain writes: an append, a cut or an overwrite of it has no outcome yet, or is about
 * to be announced. The node that resolves that effect may cut the file there (semantics.md C4).
 */
export function barrierOf(tx: Tx, share: string, fileId: string): WriteBarrier | null {
  const { effects, pending } = tx.store;
  if (fileId === "") return null;
  let found: WriteBarrier | null = null;
  if (effects.byId.size > 0)
    for (const effect of [...effects.ofFile(share, fileId)].sort(byId))
      found = lower(found, barrierFrom(effect.r), () => effectText(effect));
  if (pending.byId.size > 0)
    for (const waiting of [...pending.ofFile(share, fileId)].sort(byId))
      if (waiting.r.prepared) found = lower(found, preparedBarrier(waiting), () => preparingText(waiting));
  return found;
}

function lower(found: WriteBarrier | null, from: number | null, text: () => string): WriteBarrier | null {
  if (from === null || (found !== null && found.from <= from)) return found;
  return { from, text: text() };
}

// Indexes may hold rows in another order after a load.
function byId(a: EffectRow | PendingRow, b: EffectRow | PendingRow): number {
  return a.r.id - b.r.id;
}

/** Where a parked call closes its file that other nodes were told of already; null: it is a lock, or closes nothing. */
function preparedBarrier(waiting: PendingRow): number | null {
  const command = decodeCommand(waiting.r.command);
  if (command.beginEffect) return barrierFrom(orEmpty(command.beginEffect.effect, v1.EffectRecord));
  if (command.openHandle && overwrites(command.openHandle.disposition)) return 0;
  return null;
}

function preparingText(waiting: PendingRow): string {
  return `call ${waiting.r.id} on ${waiting.r.share}:${waiting.r.path}`;
}

/** Another call that is raising the write barrier just now goes first: nodes keep one barrier a file. Null: there is none. */
export function barrierBefore(
  tx: Tx,
  share: string,
  fileId: string,
  parked: PendingRow | null,
): PendingRow | null {
  if (tx.store.pending.byId.size === 0 || parked?.r.prepared) return null;
  for (const other of [...tx.store.pending.ofFile(share, fileId)].sort(byId))
    if (other !== parked && other.r.prepared && preparedBarrier(other) !== null) return other;
  return null;
}

/** For people. */
export function barrierBeforeText(before: PendingRow): string {
  return preparingText(before);
}

/**
 * Nodes that have to raise the write barrier before the effect may be announced: all that might write to the file for a handle, but
 * not the effect's own, which has closed it before it asked. For a handle whose client is away nothing runs, and it learns
 * of the barrier when it is resumed; a node that is down writes nothing.
 */
export function nodesToClose(tx: Tx, share: string, fileId: string, here: string): v1.INodeIncarnation[] {
  const names = new Set<string>();
  for (const other of tx.store.handles.ofFile(share, fileId))
    if (other.holds && other.isConnected && isWriter(tx, other) && other.ownerNode !== here)
      names.add(other.ownerNode);
  return upNodes(tx, [...names].sort());
}

function isWriter(tx: Tx, handle: HandleRow): boolean {
  return tx.has("appendWriters") ? mayAppend(handle) : (handle.grantedAccess & Access.writeData) !== 0;
}

/** Tells those nodes; the parked call is tried again when all have answered. */
export function raiseBarrier(tx: Tx, waiting: PendingRow, nodes: v1.INodeIncarnation[], from: number): void {
  const r = waiting.r;
  r.prepared = true;
  r.preparing = nodes;
  tx.store.touch(waiting);
  const text = `the tail of ${r.share}:${r.path} from ${from} is closed for call ${r.id}`;
  for (const { node } of nodes)
    tx.emit(EventKind.lockPrepare, node ?? "", text, {
      lockPrepare: { pendingId: r.id, share: r.share, fileId: r.fileId, tail: true, tailFrom: from },
    });
}

/**
 * The call has to wait for something else again, a lease break for instance: the lease holder may have to write before
 * it can answer. The nodes are asked again when that is over.
 */
export function liftBarrier(tx: Tx, waiting: PendingRow | null): void {
  if (!waiting?.r.prepared) return;
  waiting.r.prepared = false;
  waiting.r.preparing = [];
  tx.store.touch(waiting);
  tx.wake(waiting.r.share, waiting.r.path, waiting.r.fileId);
  tx.woken.delete(waiting);
}

/** A node has raised the write barrier: an append goes behind all that the node has written, and nothing is undone to before it. */
export function noteFileSize(tx: Tx, waiting: PendingRow, fileSize: number): void {
  if (!waiting.r.prepared || fileSize === 0) return;
  const command = decodeCommand(waiting.r.command);
  const effect = command.beginEffect?.effect;
  const observed = command.openHandle?.observed;
  if (effect?.kind === v1.EffectKind.EFFECT_APPEND) {
    if (effect.offset >= fileSize) return;
    effect.offset = fileSize;
    effect.sizeBefore = fileSize;
  } else if (!tx.has("flushedSizes")) return;
  else if (effect) effect.sizeBefore = Math.max(effect.sizeBefore, fileSize);
  else if (observed) observed.size = Math.max(observed.size, fileSize);
  waiting.r.command = v1.Command.encode(command).finish();
  tx.store.touch(waiting);
}

/**
 * True when the file may have grown after the appender looked at its end, by a writer that cannot be asked any more: its
 * session has moved since, and only the former owner knows what it wrote. A writer that was closed has left a mark
 * (`noteWriterGone`).
 */
export function writerMovedSince(
  tx: Tx,
  share: string,
  fileId: string,
  own: HandleRow | null,
  revision: number,
): boolean {
  if (revision === 0) return false;
  for (const other of tx.store.handles.ofFile(share, fileId))
    if (other !== own && other.holds && isWriter(tx, other) && other.session.r.changedRevision > revision)
      if (other.session !== own?.session) return true;
  return false;
}

/** A writer leaves its node while another node serves the file too: an appender there has to look at the end again. */
export function noteWriterGone(tx: Tx, handle: HandleRow): void {
  if (!handle.isOpen || handle.directory || handle.fileId === "" || !isWriter(tx, handle)) return;
  const here = handle.ownerNode;
  const appender = tx.store.handles
    .among(handle.share, handle.fileId)
    .some((other) => other.holds && other.ownerNode !== here && mayAppend(other));
  if (appender) noteEndMoved(tx, handle);
}

/** True for a handle that may move the end of the file, by a write or by an append. */
export function mayAppend(handle: Pick<HandleRow, "grantedAccess">): boolean {
  return (handle.grantedAccess & (Access.writeData | Access.appendData)) !== 0;
}

/** A node that looked at the end of the file before now has to look again. */
export function noteEndMoved(tx: Tx, file: { readonly share: string; readonly fileId: string }): void {
  noteNameChange(tx, file.share, writeMark(file.fileId), false);
}
