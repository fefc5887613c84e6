import { decodeCommand, orEmpty } from "../../wire/decoded.js";
import { v1 } from "../../wire/index.js";
import { EventKind } from "../events.js";
import { Access } from "../rules/access.js";
import { overwrites } from "../rules/disposition.js";
import { barrierFrom } from "../rules/write-barrier.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { HandleTraits } from "../tables/handles.js";
import type { EffectRow, PendingRow } from "../tables/records.js";
import type { Tx } from "../tx.js";
import { effectText } from "./effect-conflicts.js";
import { type FileCall, nodesToDrain } from "./exclusion.js";
import { noteNameChange, writeMark } from "./names.js";

/** Why a file has a write barrier, and from where on. */
export interface WriteBarrier {
  readonly from: number;
  /** For people. */
  readonly text: string;
}

/**
 * The part of a file that is closed to plain writes: an append, a cut or an overwrite of it has no outcome yet, or is about
 * to be announced. The node that resolves that effect may cut the file there (semantics.md C4). The whole file is
 * closed while a lease is about to be granted.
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
      if (waiting.r.prepared)
        found = lower(found, awaitsLease(waiting) ? 0 : preparedBarrier(waiting), () =>
          preparingText(waiting),
        );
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

/** Where a parked call closes its file that other nodes were told of already; null: it changes no data. */
function preparedBarrier(waiting: PendingRow): number | null {
  const command = decodeCommand(waiting.r.command);
  if (command.beginEffect) return barrierFrom(orEmpty(command.beginEffect.effect, v1.EffectRecord));
  if (command.openHandle && overwrites(command.openHandle.disposition)) return 0;
  return null;
}

/** True for an open that has raised a write barrier only to be granted a lease. */
function awaitsLease(waiting: PendingRow): boolean {
  const open = waiting.r.prepared ? decodeCommand(waiting.r.command).openHandle : null;
  return !!open && !overwrites(open.disposition);
}

/** True while an effect that changes the file's data is in flight, or raises its write barrier. */
export function isChanging(tx: Tx, { share, fileId }: FileCall): boolean {
  return (
    tx.store.effects.ofFile(share, fileId).some(({ r }) => barrierFrom(r) !== null) ||
    barrierBefore(tx, share, fileId, null) !== null
  );
}

/**
 * The file is about to change, so the opens that wait for a lease go on without one: it would be broken at once. Thus no
 * series of opens can starve a writer.
 */
export function denyAwaitedLeases(tx: Tx, share: string, fileId: string): void {
  if (tx.store.pending.byId.size === 0) return;
  for (const waiting of tx.store.pending.ofFile(share, fileId).filter(awaitsLease)) {
    const command = decodeCommand(waiting.r.command);
    if (command.openHandle?.lease) command.openHandle.lease.state = 0;
    waiting.r.command = v1.Command.encode(command).finish();
    waiting.r.prepared = false;
    tx.store.touch(waiting);
    tx.woken.add(waiting);
  }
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
 * Raises a call's write barrier, and keeps the call parked until the nodes with writers have drained. Returns the interim
 * result of `park`, or null once the call may go on.
 */
export function drainWriters(
  tx: Tx,
  call: FileCall,
  parked: PendingRow | null,
  from: number,
  park: (waitsFor: string) => v1.ICommandResult,
): v1.ICommandResult | null {
  if (parked?.r.preparing.length) return park(parked.r.waitsFor);
  if (parked?.r.prepared || nodesToClose(tx, call, parked !== null).length === 0) return null;
  const interim = park("other nodes, which may write to the file");
  const pending = parked ?? tx.store.pending.byId.get((interim.open ?? interim.effect)?.pendingId ?? 0);
  if (pending !== undefined) raiseBarrier(tx, pending, nodesToClose(tx, call, true), from);
  return interim;
}

/** Nothing runs for a handle whose client is away, and it learns of the barrier when it is resumed. */
function nodesToClose(tx: Tx, call: FileCall, isParked: boolean): v1.INodeIncarnation[] {
  const asksOwnNode = isParked && tx.has("parkedBarrierDrains");
  return nodesToDrain(tx, call, asksOwnNode, (each) => each.holds && each.isConnected && isWriter(tx, each));
}

function isWriter(tx: Tx, handle: HandleTraits): boolean {
  return tx.has("appendWriters") ? mayAppend(handle) : (handle.grantedAccess & Access.writeData) !== 0;
}

/** Tells those nodes; the parked call is tried again when all have answered. */
function raiseBarrier(tx: Tx, waiting: PendingRow, nodes: v1.INodeIncarnation[], from: number): void {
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
  // Responses that are still due must not count for the next barrier, so that one waits for them first.
  if (!tx.has("parkedBarrierDrains")) waiting.r.preparing = [];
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

/**
 * A writer leaves its node, which can then no longer tell how far it wrote. An append has to look at the end again if it
 * comes from another node, or is parked and may have moved here.
 */
export function noteWriterGone(tx: Tx, handle: HandleRow): void {
  if (!handle.isOpen || handle.directory || handle.fileId === "" || !isWriter(tx, handle)) return;
  const here = handle.ownerNode;
  const appender = tx.store.handles
    .among(handle.share, handle.fileId)
    .some((other) => other.holds && other.ownerNode !== here && mayAppend(other));
  const isAwaited =
    tx.has("parkedBarrierDrains") && tx.store.pending.ofFile(handle.share, handle.fileId).length > 0;
  if (appender || isAwaited) noteEndMoved(tx, handle);
}

/** True for a handle that may move the end of the file, by a write or by an append. */
export function mayAppend(handle: Pick<HandleRow, "grantedAccess">): boolean {
  return (handle.grantedAccess & (Access.writeData | Access.appendData)) !== 0;
}

/** A node that looked at the end of the file before now has to look again. */
export function noteEndMoved(tx: Tx, file: { readonly share: string; readonly fileId: string }): void {
  noteNameChange(tx, file.share, writeMark(file.fileId), false);
}
