import { ErrorCode } from "../../wire/errors.js";
import { hex } from "../../wire/format.js";
import { LeaseBit } from "../../wire/lease-state.js";
import { limits } from "../../wire/limits.js";
import { fileOfStream, isRemoved } from "../../wire/paths.js";
import { v1 } from "../../wire/index.js";
import { EventKind } from "../events.js";
import { bytesOf, type Id, idOf, shortHex } from "../ids.js";
import { Access } from "../rules/access.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { EffectRow } from "../tables/records.js";
import type { SessionRow } from "../tables/sessions.js";
import { fail, type Tx } from "../tx.js";
import { leaveLease, startBreak } from "./lease-rows.js";
import { deleterOf, noteChanged, parentKeyOf, passDelete } from "./changes.js";
import { endDelegations } from "./delegation-rows.js";
import { pendingCloseOf } from "./bulk-close.js";
import { byHandleId } from "./order.js";
import { announceLocks } from "../legacy/lock-lists.js";
import { removeAllLocks } from "./lock-rows.js";
import { addEffect, dropEffect, tellOwner } from "./effect-rows.js";
import { placeNumber, sessionCandidates } from "./placement.js";
import { finishPending } from "./parking.js";
import { deferDelete } from "./streams.js";
import { noteWriterGone } from "./write-barriers.js";

/**
 * Why a handle is closed. "client": its client asked. "disconnect": it does not outlive its connection. "lost": it does
 * not outlive its server. "expired": its client did not come back in time. "forced": operator, application takeover.
 * "broken": a conflict that its kind does not protect it from.
 */
export type CloseReason = "client" | "disconnect" | "lost" | "expired" | "forced" | "broken";

/** Whether delete-on-close fires: never because a server died (semantics.md C3). */
const DELETES: Record<CloseReason, boolean> = {
  client: true,
  disconnect: true,
  lost: false,
  expired: true,
  forced: true,
  broken: true,
};

/**
 * Closes a handle: its locks, share mode and lease are free at once, what waits for them is tried again, and it stays
 * as a tombstone. If its file has to be deleted, an effect is announced first and answered, and the handle is CLOSING until
 * that is done. What it may have written has to show in listings: cached ones end, unless it is known to have written nothing.
 */
export function closeHandle(
  tx: Tx,
  handle: HandleRow,
  asked: CloseReason,
  askedText: string,
  unmodified = false,
): EffectRow | null {
  if (!handle.isInPlace) return null;
  // Whatever closes a handle whose close is pending, the reason is the end that it did not outlive.
  const { reason, text } = pendingCloseOf(tx.store, handle) ?? { reason: asked, text: askedText };
  if (handle.pendingId !== 0) {
    const pending = tx.store.pending.byId.get(handle.pendingId);
    if (pending !== undefined)
      finishPending(tx, pending, fail(ErrorCode.CANCELLED, `the open was cancelled: ${text}`));
    return null;
  }
  const wasOpen = handle.isOpen;
  const parentKey = parentKeyOf(tx, handle);
  if (wasOpen && !unmodified && mayHaveWritten(handle)) noteChanged(tx, handle);
  if (tx.store.leases.of(handle)?.r.nfsDelegation) endNfsDelegation(tx, handle, reason);
  letGo(tx, handle);
  const effect =
    wasOpen && (DELETES[reason] || isKept(tx, handle)) ? deleteEffect(tx, handle, reason, parentKey) : null;
  entomb(tx, handle, effect, reason === "client" ? "" : text);
  report(tx, handle, reason, text);
  return effect;
}

function endNfsDelegation(tx: Tx, handle: HandleRow, reason: CloseReason): void {
  const { id, session } = handle;
  // A rename over another link of the file is found by neither this path nor this file id.
  if (tx.store.leases.of(handle)?.r.breaking)
    for (const pending of tx.store.pending.byId.values())
      if (pending.r.targetPath !== "") tx.woken.add(pending);
  if (reason !== "forced") return;
  // Its client makes no call that could fail, so any node has to be able to tell it.
  session.r.revokedNfsDelegations = [...session.r.revokedNfsDelegations, hex(bytesOf(id))];
  tx.touchSession(session);
}

/** Closes a handle ahead of its batch if its close is pending. True: it was. */
export function closeIfPending(tx: Tx, handle: HandleRow): boolean {
  const bulkClose = pendingCloseOf(tx.store, handle);
  if (bulkClose !== null) closeHandle(tx, handle, bulkClose.reason, bulkClose.text);
  return bulkClose !== null;
}

/** The same for those among several. */
export function closeAllPending(tx: Tx, handles: readonly HandleRow[]): void {
  const toClose = handles.filter((handle) => pendingCloseOf(tx.store, handle) !== null);
  for (const handle of toClose.sort(byHandleId).slice(0, limits.closesPerEntryMax))
    closeIfPending(tx, handle);
}

// A client that writes has seen the response of the create, so a handle that may be replayed was not written through. The first
// use of a sole handle may not be committed yet.
function mayHaveWritten(handle: HandleRow): boolean {
  const writes = (handle.grantedAccess & (Access.writeData | Access.appendData)) !== 0;
  return writes && !handle.directory && (handle.sole || !handle.replayEligible);
}

/** Frees what the handle holds. */
function letGo(tx: Tx, handle: HandleRow): void {
  const { store } = tx;
  noteWriterGone(tx, handle);
  const hadLocks = handle.hasLocks;
  removeAllLocks(tx, handle);
  handle.buckets = [];
  if (hadLocks) announceLocks(tx, handle);
  cancelLocksOf(tx, handle);
  leaveLease(tx, handle);
  store.handles.displace(handle);
  tx.wakeHandle(handle);
}

function cancelLocksOf(tx: Tx, handle: HandleRow): void {
  if (tx.store.pending.byId.size === 0) return;
  for (const pending of tx.store.pending.ofSession(handle.session.r.id)) {
    if (idOf(pending.r.handleId) === handle.id)
      finishPending(tx, pending, fail(ErrorCode.CANCELLED, `handle ${shortHex(handle.id)} was closed`));
  }
}

/**
 * A marked file goes with its last handle. While others have it open the mark stays on the file, on the handle with the
 * lowest id: the expiry of one of two marked handles must not lose the mark.
 */
function deleteEffect(tx: Tx, handle: HandleRow, reason: CloseReason, parentKey: Id): EffectRow | null {
  const deletes = handle.extras?.deletes;
  if (!deletes && !handle.deleteInitial && !handle.deleteSet && !isKept(tx, handle)) return null;
  const { share } = handle;
  const path = deletes ? (fileOfStream(handle.path) ?? "") : handle.path;
  const file = {
    fileId: (deletes ?? handle).fileId ?? "",
    directory: (deletes ?? handle).directory ?? false,
  };
  const others = tx.store.handles.paths
    .at(share, path)
    .filter((other) => other !== handle && other.holds && other.fileId === file.fileId);
  const heir = [...others].sort(byHandleId)[0];
  if (heir !== undefined) {
    if (isKept(tx, heir)) return null;
    passDelete(tx, heir, deleterOf(handle), parentKey);
    if (tx.has("deleteBreaksHandles")) recallHandles(tx, handle, file.fileId);
    return null;
  }
  const streams = deferDelete(tx, share, path, file, deleterOf(handle));
  for (const stream of streams) recallHandles(tx, handle, stream.fileId);
  if (streams.length > 0) return null;
  const byClient = reason === "client";
  const owner = byClient ? handle.ownerNode : livingOwner(tx, handle.session, handle.ownerNode);
  const effect = addEffect(tx, {
    kind: v1.EffectKind.EFFECT_DELETE,
    sessionId: handle.session.r.id,
    handleId: bytesOf(handle.id),
    owner,
    ownerIncarnation: tx.store.nodes.get(owner)?.r.incarnation ?? 0,
    share,
    path,
    ...file,
    expiry: !byClient,
    parentKey: bytesOf(parentKey),
  });
  if (!byClient) tellOwner(tx, effect);
  return effect;
}

/** Its file has lost its name, and is kept only for its handles (semantics.md P7). */
function isKept(tx: Tx, handle: HandleRow): boolean {
  return isRemoved(handle.path) && (handle.isPosix || tx.has("sharedDeletion"));
}

/** Clients that only cache a handle of a file that is to be deleted are asked to close it. */
function recallHandles(tx: Tx, closed: HandleRow, fileId: string): void {
  for (const lease of tx.store.leases.ofFile(closed.share, fileId)) {
    const { state, breaking, oplock } = lease.r;
    const isOwn = lease.client === closed.client && lease.key === closed.leaseKey;
    if (isOwn || breaking || (state & LeaseBit.handle) === 0 || lease.reachable() === null) continue;
    startBreak(tx, lease, oplock ? LeaseBit.read : state & ~LeaseBit.handle);
  }
}

/** The owner if it is up, otherwise a node that is. */
function livingOwner(tx: Tx, session: SessionRow, owner: string): string {
  if (tx.store.nodes.get(owner)?.up) return owner;
  return placeNumber(sessionCandidates(tx.store, owner), session.r.id)?.r.name ?? owner;
}

function entomb(tx: Tx, handle: HandleRow, effect: EffectRow | null, text: string): void {
  const extras = handle.more();
  extras.closedMs = tx.nowMs;
  extras.closedNumber = tx.store.nextHandleNumber();
  extras.closeReason = text;
  extras.blob = NOTHING;
  extras.deletes = null;
  handle.deleteInitial = false;
  handle.deleteSet = false;
  handle.replayEligible = false;
  handle.state = effect === null ? v1.HandleState.HANDLE_CLOSED : v1.HandleState.HANDLE_CLOSING;
  handle.effectId = effect?.r.id ?? 0;
  tx.touchHandle(handle);
  if (effect === null) buryTombstone(tx, handle);
}

const NOTHING = new Uint8Array(0);

/** Files a closed handle among its session's tombstones; the oldest go when there are too many. */
export function buryTombstone(tx: Tx, handle: HandleRow): void {
  const { store } = tx;
  store.handles.bury(handle);
  const { session } = handle;
  const { tombstones } = session;
  for (const oldest of tombstones) {
    if (tombstones.size <= limits.tombstonesPerSessionMax) break;
    if (!session.r.tombstonesDropped) {
      session.r.tombstonesDropped = true;
      tx.touchSession(session);
    }
    store.handles.remove(oldest);
    store.drop(oldest);
  }
}

/** Removes a handle that is no longer in place, without a trace. */
function removeHandle(tx: Tx, handle: HandleRow): void {
  tx.store.handles.remove(handle);
  tx.store.drop(handle);
}

function report(tx: Tx, handle: HandleRow, reason: CloseReason, text: string): void {
  const where = `${handle.share}:${handle.path}`;
  if (reason === "client") {
    tx.emitHandle(EventKind.handleClosed, "", handle, `${where} closed`);
  } else if (reason === "expired") {
    tx.emitHandle(EventKind.handleExpired, "", handle, `${where}: ${text}`);
  } else {
    tx.emitHandle(EventKind.handleForcedClosed, handle.ownerNode, handle, `${where}: ${text}`);
  }
}

/** Closes all handles of a session and forgets it with all that belongs to it, tombstones and replies included. */
export function endSession(tx: Tx, session: SessionRow, reason: CloseReason, text: string): void {
  const { store } = tx;
  endDelegations(tx, session, false);
  for (const pending of store.pending.ofSession(session.r.id))
    finishPending(tx, pending, fail(ErrorCode.CANCELLED, text));
  for (const handle of [...session.handles].sort(byHandleId)) closeHandle(tx, handle, reason, text);
  for (const handle of [...session.handles]) {
    if (handle.isInPlace) letGo(tx, handle);
    removeHandle(tx, handle);
  }
  for (const effect of store.effects.ofSession(session.r.id)) orphanEffect(tx, effect);
  for (const slot of session.slots?.values() ?? []) store.drop(slot);
  store.sessions.remove(session);
  store.drop(session);
}

/** A create whose session is gone is finished or undone by its owner like any other; the handle is not handed out. */
function orphanEffect(tx: Tx, effect: EffectRow): void {
  if (effect.r.kind === v1.EffectKind.EFFECT_FOREIGN) {
    dropEffect(tx, effect);
    return;
  }
  effect.r.expiry = true;
  tx.store.touch(effect);
}
