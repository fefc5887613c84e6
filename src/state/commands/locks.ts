import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { enterSession, checkNode, unknownHandle } from "../steps/fence.js";
import { cancelIdentity, lockIdentity } from "../steps/identity.js";
import {
  attemptLock,
  checkLockSequence,
  lockProblem,
  lockResult,
  nodePrepared,
  supersedeParked,
  unlock,
} from "../steps/locking.js";
import { grantWaitProblem } from "../steps/grant-wait.js";
import { lockFileProblem } from "../steps/lock-files.js";
import { onHandleOnce } from "../steps/on-handle.js";
import { finishPending } from "../steps/parking.js";
import { posixLockProblem } from "../steps/posix-locks.js";
import { onceOnly } from "../steps/reply-cache.js";
import { noteFileSize } from "../steps/write-barriers.js";
import { advanceSequence, markUsed } from "../steps/using.js";
import type { HandleRow } from "../tables/handle-row.js";
import { SessionRow } from "../tables/sessions.js";
import { fail, failed, type Tx } from "../tx.js";

/** Locks or unlocks byte ranges; the lock and its sequence bucket are stored in one entry (semantics.md B3, F2). */
export function lock(tx: Tx, command: Decoded<v1.ILock>): v1.ICommandResult {
  return onHandleOnce(
    tx,
    command,
    () => lockIdentity(command),
    (session, handle, digest) => lockOnce(tx, session, handle, command, digest),
  );
}

function lockOnce(
  tx: Tx,
  session: SessionRow,
  handle: HandleRow,
  command: Decoded<v1.ILock>,
  digest: string,
): v1.ICommandResult {
  if (!handle.isOpen || !handle.isConnected) return failed(unknownHandle(session, handle.id));
  // Not one of the operations that a stale sequence stops; a newer one still counts.
  advanceSequence(tx, handle, command.channelSequence);
  markUsed(tx, handle);
  const elements = command.elements;
  const problem = lockProblem(handle, elements) ?? posixLockProblem(tx, handle, command);
  if (problem !== null) return problem;
  if (checkLockSequence(tx, handle, command)) return lockResult(tx, handle, command, true);
  const outdated = lockFileProblem(tx, handle, elements);
  if (outdated !== null) return outdated;
  const early = handle.locksOnly && !elements[0]?.unlock ? grantWaitProblem(tx, "locks") : null;
  if (early !== null) return early;
  supersedeParked(tx, handle, command);
  if (elements[0]?.unlock) return unlock(tx, handle, command);
  return attemptLock(tx, { session, handle, command, digest, parked: null });
}

/** A node enforces an announced lock: one answer fewer to wait for. */
export function lockPrepared(tx: Tx, command: Decoded<v1.ILockPrepared>): v1.ICommandResult {
  const node = command.node;
  const incarnation = command.nodeIncarnation;
  const rejected = checkNode(tx, node, incarnation);
  if (rejected !== null) return failed(rejected);
  const pending = tx.store.pending.byId.get(command.pendingId);
  if (pending === undefined)
    return fail(ErrorCode.NO_CHANGE, `lock ${command.pendingId} is not waiting any more`);
  noteFileSize(tx, pending, command.fileSize);
  nodePrepared(tx, pending, node, incarnation);
  return {};
}

/**
 * Cancels a parked call of this session: its response is CANCELLED, for good. One whose caller has only gone may be asked for
 * again under its request id. A call that is done already is not changed. Without a parked call, the command only uses up its
 * request id, also that of a call that was set back.
 */
export function cancelPending(tx: Tx, command: Decoded<v1.ICancelPending>): v1.ICommandResult {
  const session = enterSession(tx, command.fence, { whileFrozen: true, whileTakenOver: true });
  if (!(session instanceof SessionRow)) return failed(session);
  return onceOnly(
    tx,
    session,
    command,
    () => cancelIdentity(command),
    () => {
      const id = command.pendingId;
      const pending = tx.store.pending.byId.get(id);
      if (pending === undefined || pending.r.sessionId !== session.r.id)
        return fail(ErrorCode.NO_CHANGE, `session ${session.r.id} has no parked call ${id}`);
      const gone = command.callerGone === true && tx.has("abandonedCalls");
      const response = gone
        ? fail(ErrorCode.NOT_READY, `the caller of call ${id} has gone; it may be sent again`)
        : fail(ErrorCode.CANCELLED, `call ${id} was cancelled`);
      finishPending(tx, pending, response);
      return {};
    },
    session.r.posix || tx.has("usedUpIds"),
  );
}
