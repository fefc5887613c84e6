import { levelOf } from "../level.js";
import type { HeldLock, Range } from "../rules/lock-conflict.js";
import type { HandleRow } from "../tables/handle-row.js";
import { LockRow } from "../tables/locks.js";
import type { Tx } from "../tx.js";

/** From cluster level 7 on each lock is a record, so that a change does not write the handle's other locks again. */
function usesRecords(tx: Tx): boolean {
  return levelOf(tx.store.cluster.r) >= 7;
}

/** Gives a handle more locks. */
export function addLocks(tx: Tx, handle: HandleRow, locks: readonly HeldLock[]): void {
  const { store } = tx;
  const isRecord = usesRecords(tx);
  splitRecord(tx, handle);
  for (const lock of locks) {
    const row = new LockRow(
      handle.id,
      isRecord ? store.nextHandleNumber() : handle.locks.lastNumber + 1,
      lock,
    );
    store.handles.addLock(handle, row, isRecord);
    if (isRecord) store.touch(row);
  }
  tx.touchHandle(handle);
}

/** Releases the earliest lock of exactly this range. False: the handle has none. */
export function removeLock(tx: Tx, handle: HandleRow, range: Range): boolean {
  splitRecord(tx, handle);
  const lock = handle.locks.exactly(range);
  if (lock === undefined) return false;
  if (usesRecords(tx)) tx.store.drop(lock);
  tx.store.handles.deleteLock(handle, lock);
  tx.touchHandle(handle);
  return true;
}

/** Releases all locks of a handle, which the caller touches. */
export function removeAllLocks(tx: Tx, handle: HandleRow): void {
  if (handle.held?.areRecords) for (const lock of handle.locks) tx.store.drop(lock);
  tx.store.handles.clearLocks(handle);
}

/** Locks of an earlier level leave their handle's record at its next lock or unlock: raising the level rewrites nothing. */
function splitRecord(tx: Tx, handle: HandleRow): void {
  if (handle.held === null || handle.held.areRecords || !usesRecords(tx)) return;
  const locks = [...handle.locks];
  tx.store.handles.clearLocks(handle);
  addLocks(tx, handle, locks);
}
