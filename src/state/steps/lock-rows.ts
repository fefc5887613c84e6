import type { HeldLock, Range } from "../rules/lock-conflict.js";
import type { HandleRow } from "../tables/handle-row.js";
import { LockRow } from "../tables/locks.js";
import type { Tx } from "../tx.js";

/** Gives a handle more locks. Each is a record, so that a change does not write the handle's other locks again. */
export function addLocks(tx: Tx, handle: HandleRow, locks: readonly HeldLock[]): void {
  const { store } = tx;
  const isRecord = tx.has("lockRecords");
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
  dropLock(tx, handle, lock);
  return true;
}

/** Releases one lock of the handle. */
export function dropLock(tx: Tx, handle: HandleRow, lock: LockRow): void {
  if (tx.has("lockRecords")) tx.store.drop(lock);
  tx.store.handles.deleteLock(handle, lock);
  tx.touchHandle(handle);
}

/** Releases all locks of a handle, which the caller touches. */
export function removeAllLocks(tx: Tx, handle: HandleRow): void {
  if (handle.held?.areRecords) for (const lock of handle.locks) tx.store.drop(lock);
  tx.store.handles.clearLocks(handle);
}

/** Locks of an earlier version leave their handle's record at its next lock or unlock: raising the version rewrites nothing. */
function splitRecord(tx: Tx, handle: HandleRow): void {
  if (handle.held === null || handle.held.areRecords || !tx.has("lockRecords")) return;
  const locks = [...handle.locks];
  tx.store.handles.clearLocks(handle);
  addLocks(tx, handle, locks);
}
