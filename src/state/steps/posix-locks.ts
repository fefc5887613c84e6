// A POSIX lock belongs to an owner in a session, and is kept by the handle through which it was taken (semantics.md P3).

import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { type Id, idOf } from "../ids.js";
import { accessGroups, Group } from "../rules/access.js";
import { END, endOf, type HeldLock, keepsOut, lockRecord, rangesMeet } from "../rules/lock-conflict.js";
import { merged, posixLock, remainder } from "../rules/posix-locks.js";
import type { Store } from "../store.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { LockRow } from "../tables/locks.js";
import { fail, type Tx } from "../tx.js";
import { bytesProblem, type Problem } from "../validate.js";
import { addLocks, dropLock } from "./lock-rows.js";

/** Each kind of session has its own kind of lock. */
export function posixLockProblem(tx: Tx, handle: HandleRow, { owner, elements }: Decoded<v1.ILock>): Problem {
  if (!handle.isPosix)
    return owner.length > 0 && tx.has("posix")
      ? fail(ErrorCode.NOT_SUPPORTED, "only a POSIX session has lock owners")
      : null;
  if (owner.length === 0 || elements.length !== 1)
    return fail(ErrorCode.INVALID_PARAMETER, "a lock of a POSIX session has an owner and one range");
  const [element] = elements;
  const needs = element?.exclusive ? Group.write : Group.read | Group.write;
  if (!element?.unlock && (accessGroups(handle.grantedAccess) & needs) === 0)
    return fail(ErrorCode.ACCESS_DENIED, `lock ${handle.path}: the handle is not open for that`, {
      next: "open the file for writing to lock it exclusively",
    });
  return bytesProblem("lock owner", owner, limits.ownerBytesMax);
}

function holderOf(store: Store, lock: LockRow): HandleRow {
  return store.handles.byId.get(lock.handleId) as HandleRow;
}

function isOwn(store: Store, sessionId: number, wanted: HeldLock, lock: LockRow): boolean {
  return lock.owner === wanted.owner && holderOf(store, lock).session.r.id === sessionId;
}

/** A lock of another owner, of whatever protocol, that keeps this one out. */
export function posixConflict(
  store: Store,
  sessionId: number,
  file: Pick<HandleRow, "share" | "fileId">,
  wanted: HeldLock,
): LockRow | undefined {
  return store.handles.fileLocks
    .of(file)
    .against(wanted, (lock) => keepsOut(lock, false, wanted) && !isOwn(store, sessionId, wanted, lock));
}

/** As F_GETLK. With a handle, it finds a lock that the query's owner has taken through that handle instead. */
export function testLock(store: Store, query: v1.ILockQuery): v1.ILockRecord | null {
  if (query.handleId?.length) return ownLock(store, query.handleId, idOf(query.lock?.owner));
  const sessionId = query.sessionId ?? 0;
  const file = { share: query.share ?? "", fileId: query.fileId ?? "" };
  const lock = posixConflict(store, sessionId, file, posixLock(query.lock ?? {}, idOf(query.lock?.owner)));
  if (lock === undefined) return null;
  const owner = holderOf(store, lock).session.r.id === sessionId ? lock.owner : "";
  // An empty range of SMB lies between two bytes, and length zero has another meaning here.
  const length = endOf(lock) === END ? 0 : lock.length || 1;
  return lockRecord({ offset: lock.offset, length, exclusive: lock.exclusive, owner });
}

function ownLock(store: Store, handleId: Uint8Array, owner: Id): v1.ILockRecord | null {
  for (const lock of store.handles.byId.get(idOf(handleId))?.locks ?? [])
    if (lock.owner === owner) return lock.toRecord();
  return null;
}

/** What a lock or an unlock does to the locks of its owner. */
export interface LockChange {
  readonly removed: readonly LockRow[];
  readonly added: readonly (readonly [HandleRow, HeldLock])[];
}

/** The range replaces what its owner has there. Only locks of one handle merge: each goes with the close of its own. */
export function posixChange(store: Store, handle: HandleRow, wanted: HeldLock, unlocks: boolean): LockChange {
  const removed: LockRow[] = [];
  const added: [HandleRow, HeldLock][] = [];
  let taken = wanted;
  const isOwners = (lock: LockRow) => isOwn(store, handle.session.r.id, wanted, lock);
  for (const lock of store.handles.fileLocks.of(handle).around(wanted, isOwners)) {
    const merges = !unlocks && lock.handleId === handle.id && lock.exclusive === wanted.exclusive;
    if (!merges && !rangesMeet(lock, wanted)) continue;
    removed.push(lock);
    if (merges) taken = merged(taken, lock);
    else for (const piece of remainder(lock, wanted)) added.push([holderOf(store, lock), piece]);
  }
  if (!unlocks) added.push([handle, taken]);
  return { removed, added };
}

export function applyChange(tx: Tx, handle: HandleRow, { removed, added }: LockChange): void {
  for (const lock of removed) dropLock(tx, holderOf(tx.store, lock), lock);
  for (const [holder, lock] of added) addLocks(tx, holder, [lock]);
  // An exclusive lock may also have become a shared one.
  if (removed.length > 0) tx.wakeHandle(handle);
}
