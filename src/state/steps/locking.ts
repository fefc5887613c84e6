import { decodeCommand, type Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { v1 } from "../../wire/index.js";
import { sameBytes } from "../../wire/same-bytes.js";
import { EventKind } from "../events.js";
import { bytesOf, type Id, idOf } from "../ids.js";
import { type HeldLock, heldLock, isValidRange, keepsOut } from "../rules/lock-conflict.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { LockRow } from "../tables/locks.js";
import type { PendingRow } from "../tables/records.js";
import type { SessionRow } from "../tables/sessions.js";
import { fail, type Tx } from "../tx.js";
import { breakLeases } from "./breaks.js";
import { announceLocks } from "../legacy/lock-lists.js";
import { effectText } from "./effect-conflicts.js";
import { changeInFlight, nodesToDrain } from "./exclusion.js";
import { announcedLocks, isMandatoryFor, rangesOf } from "./file-locks.js";
import { waitingText } from "./holders.js";
import { addLocks, removeLock } from "./lock-rows.js";
import { holdsNfsDelegation, recallNfsForLock } from "./nfs-delegations.js";
import { finishPending, park } from "./parking.js";
import { applyChange, posixChange, posixConflict } from "./posix-locks.js";

/** A lock or unlock request that is to be executed, for the first time or again after it was parked. */
export interface LockAttempt {
  readonly session: SessionRow;
  readonly handle: HandleRow;
  readonly command: Decoded<v1.ILock>;
  readonly digest: Id;
  readonly parked: PendingRow | null;
}

/** Rejections that need nothing but the request (semantics.md B3, F2). */
export function lockProblem(
  handle: HandleRow,
  elements: readonly v1.ILockElement[],
): v1.ICommandResult | null {
  if (handle.directory) return fail(ErrorCode.INVALID_PARAMETER, "directories have no byte-range locks");
  const count = elements.length;
  if (count === 0) return fail(ErrorCode.INVALID_PARAMETER, "the request has no ranges");
  if (count > limits.lockElementsMax)
    return fail(
      ErrorCode.LIMIT_EXCEEDED,
      `${count} ranges; one request has at most ${limits.lockElementsMax}`,
    );
  const unlocks = elements.filter((element) => element.unlock).length;
  if (unlocks !== 0 && unlocks !== count)
    return fail(ErrorCode.INVALID_PARAMETER, "locks and unlocks cannot be mixed in one request");
  if (unlocks === 0 && count > 1 && !elements.every((element) => element.failImmediately))
    return fail(ErrorCode.INVALID_PARAMETER, "several locks in one request must all fail immediately");
  for (const element of elements) {
    if (isValidRange(heldLock(element))) continue;
    return fail(ErrorCode.INVALID_LOCK_RANGE, `range ${element.offset}+${element.length} ends beyond 2^64-1`);
  }
  return null;
}

/**
 * The lock sequence bucket: the same number again is answered with success and nothing is done; another number makes the
 * bucket invalid until the request has succeeded, so that the repeat of a failed one runs (semantics.md B3). True for a repeat.
 */
export function checkLockSequence(tx: Tx, handle: HandleRow, command: Decoded<v1.ILock>): boolean {
  if (!hasBucket(tx, handle, command)) return false;
  const index = command.sequenceIndex;
  const there = handle.buckets.find((bucket) => (bucket.index ?? 0) === index);
  if (there === undefined) return false;
  if ((there.number ?? 0) === bucketNumber(command)) return true;
  handle.buckets = handle.buckets.filter((bucket) => bucket !== there);
  tx.touchHandle(handle);
  return false;
}

function hasBucket(tx: Tx, handle: HandleRow, command: Decoded<v1.ILock>): boolean {
  const index = command.sequenceIndex;
  const has = handle.kind !== v1.HandleKind.PLAIN || tx.has("nonDurableLockSequences");
  return has && index >= 1 && index <= 64;
}

function bucketNumber(command: Decoded<v1.ILock>): number {
  return command.sequenceNumber & 15;
}

/** A repeat with the same bucket takes the place of its original that still waits. */
export function supersedeParked(tx: Tx, handle: HandleRow, command: Decoded<v1.ILock>): void {
  if (tx.store.pending.byId.size === 0 || !hasBucket(tx, handle, command)) return;
  for (const pending of tx.store.pending.ofSession(handle.session.r.id)) {
    const original = decodeCommand(pending.r.command).lock;
    if (!original || !sameBytes(pending.r.handleId, bytesOf(handle.id))) continue;
    if (original.sequenceIndex !== command.sequenceIndex) continue;
    if (bucketNumber(original) !== bucketNumber(command)) continue;
    finishPending(tx, pending, fail(ErrorCode.CANCELLED, "the request was sent again"));
  }
}

/** Releases ranges in order. Each has to match a lock exactly; what was released before a mismatch stays released. */
export function unlock(tx: Tx, handle: HandleRow, command: Decoded<v1.ILock>): v1.ICommandResult {
  if (handle.isPosix) return changePosix(tx, handle, command, () => null);
  const before = handle.locks.size;
  let missing: HeldLock | null = null;
  for (const range of command.elements.map(heldLock)) {
    if (removeLock(tx, handle, range)) continue;
    missing = range;
    break;
  }
  if (handle.locks.size !== before) announceLocks(tx, handle);
  if (missing !== null)
    return fail(
      ErrorCode.RANGE_NOT_LOCKED,
      `range ${missing.offset}+${missing.length} is not locked by this handle`,
    );
  storeBucket(tx, handle, command);
  tx.wakeHandle(handle);
  return lockResult(tx, handle, command);
}

/**
 * Takes locks: all of them or none. Others' leases are broken first; a conflict is rejected or waits; then every other node
 * that has the file open must enforce the ranges before they are granted.
 */
export function attemptLock(tx: Tx, attempt: LockAttempt): v1.ICommandResult {
  const { handle, command } = attempt;
  const elements = command.elements;
  const recall = recallNfsForLock(
    tx,
    handle,
    elements.some(({ exclusive }) => exclusive),
  );
  if (recall !== null) return "refuse" in recall ? recall.refuse : parkLock(tx, attempt, recall.waitFor);
  const waiting = breakLeases(tx, handle.share, handle.fileId, "lock", handle);
  if (waiting.length > 0) return parkLock(tx, attempt, waitingText(waiting));
  const taken: HeldLock[] = [];
  for (const [i, lock] of rangesOf(command).entries()) {
    const failImmediately = elements[i]?.failImmediately;
    if (isLocked(tx, handle, taken, lock)) {
      if (failImmediately)
        return fail(ErrorCode.LOCK_NOT_GRANTED, `range ${lock.offset}+${lock.length} is locked`);
      return queueLock(tx, attempt, `a lock on ${handle.share}:${handle.path}`);
    }
    if (isBehind(tx, attempt, lock)) {
      if (failImmediately)
        return fail(ErrorCode.LOCK_NOT_GRANTED, `others wait for range ${lock.offset}+${lock.length}`);
      return queueLock(tx, attempt, `its turn at ${handle.share}:${handle.path}`);
    }
    taken.push(lock);
  }
  const change = changeInFlight(tx, handle, taken);
  if (change !== undefined) return queueLock(tx, attempt, effectText(change));
  if (handle.isPosix)
    return changePosix(tx, handle, command, () => (isPrepared(tx, attempt) ? null : prepare(tx, attempt)));
  const tooMany = limitProblem(tx, handle, taken.length);
  if (tooMany !== null) return tooMany;
  if (!isPrepared(tx, attempt)) return prepare(tx, attempt);
  addLocks(tx, handle, taken);
  announceLocks(tx, handle);
  storeBucket(tx, handle, command);
  return lockResult(tx, handle, command);
}

/** An unlock can exceed the limit too, by splitting a lock. `interim`: the result while other nodes have to be waited for. */
function changePosix(
  tx: Tx,
  handle: HandleRow,
  command: Decoded<v1.ILock>,
  interim: () => v1.ICommandResult | null,
): v1.ICommandResult {
  const unlocks = command.elements[0]?.unlock ?? false;
  const change = posixChange(tx.store, handle, rangesOf(command)[0] as HeldLock, unlocks);
  const stopped = limitProblem(tx, handle, change.added.length - change.removed.length) ?? interim();
  if (stopped !== null) return stopped;
  applyChange(tx, handle, change);
  return { lock: {} };
}

function limitProblem(tx: Tx, handle: HandleRow, more: number): v1.ICommandResult | null {
  const areRecords = tx.has("lockRecords");
  const perHandle = areRecords ? limits.lockRecordsPerFileMax : limits.locksPerHandleMax;
  if (handle.locks.size + more > perHandle)
    return fail(ErrorCode.LIMIT_EXCEEDED, `a handle has at most ${perHandle} locks`);
  const perFile = areRecords ? limits.lockRecordsPerFileMax : limits.locksPerFileMax;
  if (tx.has("lockLimits") && tx.store.handles.fileLocks.of(handle).size + more > perFile)
    return fail(ErrorCode.LIMIT_EXCEEDED, `a file has at most ${perFile} locks`);
  return null;
}

/** Parks a lock that has to wait for other clients. */
function queueLock(tx: Tx, attempt: LockAttempt, waitsFor: string): v1.ICommandResult {
  const { share, fileId } = attempt.handle;
  const isFull = tx.store.pending.ofFile(share, fileId).length >= limits.waitingLocksPerFileMax;
  if (attempt.parked === null && isFull && tx.has("lockLimits"))
    return fail(ErrorCode.LIMIT_EXCEEDED, `at most ${limits.waitingLocksPerFileMax} calls wait for one file`);
  return parkLock(tx, attempt, waitsFor);
}

/** `taken`: the earlier ranges of the same request. */
function isLocked(tx: Tx, handle: HandleRow, taken: readonly HeldLock[], wanted: HeldLock): boolean {
  if (handle.isPosix) return posixConflict(tx.store, handle.session.r.id, handle, wanted) !== undefined;
  const own = (lock: HeldLock) => keepsOut(lock, true, wanted);
  if (taken.some(own) || handle.locks.against(wanted, own) !== undefined) return true;
  const foreign = (lock: LockRow) => lock.handleId !== handle.id && keepsOut(lock, false, wanted);
  return tx.store.handles.fileLocks.of(handle).against(wanted, foreign) !== undefined;
}

/**
 * True if an earlier waiter's range meets this one: first come, first served. The holder of what that one waits for is
 * exempt, or the two would deadlock. Parked calls are state: their order outlives every owner and leader. POSIX locks
 * pass each other, as in the kernel.
 */
function isBehind(tx: Tx, attempt: LockAttempt, wanted: HeldLock): boolean {
  if (tx.store.pending.byId.size === 0) return false;
  const { handle, parked } = attempt;
  // Its client has had this lock locally since before any waiter came.
  if (holdsNfsDelegation(tx, handle)) return false;
  return tx.store.pending.ofFile(handle.share, handle.fileId).some((other) => {
    if (parked !== null && other.r.id >= parked.r.id) return false;
    if (idOf(other.r.handleId) === handle.id) return false;
    return rangesOf(decodeCommand(other.r.command).lock).some((range) => {
      if (range.owner && wanted.owner) return false;
      const waitsForUs = handle.locks.against(range, (own) => keepsOut(own, false, range)) !== undefined;
      return !waitsForUs && keepsOut(range, false, wanted);
    });
  });
}

function nodesToPrepare(tx: Tx, handle: HandleRow, isParked: boolean): v1.INodeIncarnation[] {
  const asksOwnNode = isParked && tx.has("parkedLockDrains");
  return nodesToDrain(tx, handle, asksOwnNode, (other) => isMandatoryFor(other, handle));
}

function isPrepared(tx: Tx, attempt: LockAttempt): boolean {
  const pending = attempt.parked;
  if (pending?.r.prepared) return pending.r.preparing.length === 0;
  return nodesToPrepare(tx, attempt.handle, pending !== null).length === 0;
}

/** Announces the ranges to the nodes that have to enforce them; the lock waits for their responses. */
function prepare(tx: Tx, attempt: LockAttempt): v1.ICommandResult {
  const { handle } = attempt;
  const interim = parkLock(tx, attempt, "other nodes, which have the file open");
  const pending = attempt.parked ?? tx.store.pending.byId.get(interim.lock?.pendingId ?? 0);
  if (pending === undefined || pending.r.prepared) return interim;
  pending.r.prepared = true;
  pending.r.preparing = nodesToPrepare(tx, handle, true);
  tx.store.touch(pending);
  const lockPrepare: v1.ILockPrepare = {
    pendingId: pending.r.id,
    share: handle.share,
    fileId: handle.fileId,
    ranges: announcedLocks(pending),
  };
  for (const node of pending.r.preparing)
    tx.emit(
      EventKind.lockPrepare,
      node.node ?? "",
      `lock ${pending.r.id} on ${handle.share}:${handle.path}`,
      {
        lockPrepare,
      },
    );
  return interim;
}

function parkLock(tx: Tx, attempt: LockAttempt, waitsFor: string): v1.ICommandResult {
  const { handle, command, parked } = attempt;
  if (parked !== null) {
    parked.r.waitsFor = waitsFor;
    tx.store.touch(parked);
    return { lock: { parked: true, pendingId: parked.r.id } };
  }
  const pending = park(tx, attempt.session, {
    command: { lock: command },
    request: command.request,
    digest: attempt.digest,
    handleId: handle.id,
    share: handle.share,
    path: handle.path,
    fileId: handle.fileId,
    waitsFor,
  });
  return { lock: { parked: true, pendingId: pending.r.id } };
}

function storeBucket(tx: Tx, handle: HandleRow, command: Decoded<v1.ILock>): void {
  if (!hasBucket(tx, handle, command)) return;
  const index = command.sequenceIndex;
  const others = handle.buckets.filter((bucket) => (bucket.index ?? 0) !== index);
  handle.buckets = [...others, { index, number: bucketNumber(command) }];
  tx.touchHandle(handle);
}

/** What the handle holds now, unless the command does without. */
export function lockResult(
  tx: Tx,
  handle: HandleRow,
  command: Decoded<v1.ILock>,
  replayed = false,
): v1.ICommandResult {
  const omitsHeld = command.omitHeld && tx.has("lockRecords");
  return { lock: { held: omitsHeld ? [] : handle.lockRecords(), replayed } };
}

/**
 * A node enforces a parked lock from now on, or runs nothing any more. Calls that have all their responses are tried again.
 */
export function nodePrepared(tx: Tx, pending: PendingRow, node: string, incarnation: number): void {
  for (const list of ["preparing", "ending"] as const) {
    const left = pending.r[list].filter(
      (waiting) => waiting.node !== node || (waiting.incarnation ?? 0) > incarnation,
    );
    if (left.length === pending.r[list].length) continue;
    pending.r[list] = left;
    tx.store.touch(pending);
    if (left.length > 0) continue;
    tx.woken.add(pending);
    if (list === "ending") tx.wake(pending.r.share, pending.r.path, pending.r.fileId);
  }
}

/** A dead node counts as having answered. */
export function nodeGone(tx: Tx, node: string, incarnation: number): void {
  for (const pending of tx.store.pending.byId.values()) {
    if (pending.r.preparing.length > 0 || pending.r.ending.length > 0)
      nodePrepared(tx, pending, node, incarnation);
  }
}
