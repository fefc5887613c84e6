import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { type Id, own } from "../ids.js";
import { markDeleted, noteDeleter } from "../steps/changes.js";
import { breakLeases } from "../steps/breaks.js";
import { isGainingName } from "../steps/early.js";
import { unknownHandle } from "../steps/fence.js";
import { waitingText } from "../steps/holders.js";
import { blobIdentity, dispositionIdentity } from "../steps/identity.js";
import { recallNfsForDisposition } from "../steps/nfs-delegations.js";
import { onHandleOnce } from "../steps/on-handle.js";
import { park } from "../steps/parking.js";
import { markUsed } from "../steps/using.js";
import { Access } from "../rules/access.js";
import { effectText } from "../steps/effect-conflicts.js";
import { effectMoving } from "../steps/posix-names.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { PendingRow } from "../tables/records.js";
import type { SessionRow } from "../tables/sessions.js";
import { fail, failed, type Tx } from "../tx.js";
import { bytesProblem } from "../validate.js";

/** Marks a file for deletion at its last close, or takes the mark away (semantics.md F4). */
export function setDisposition(tx: Tx, command: Decoded<v1.ISetDisposition>): v1.ICommandResult {
  return onHandleOnce(
    tx,
    command,
    () => dispositionIdentity(command),
    (session, handle, digest) => {
      if (!handle.isOpen || !handle.isConnected) return failed(unknownHandle(session, handle.id));
      return attemptDisposition(tx, { session, handle, command, digest, parked: null });
    },
  );
}

/** A disposition that is to be set, for the first time or again after it was parked. */
export interface DispositionAttempt {
  readonly session: SessionRow;
  readonly handle: HandleRow;
  readonly command: Decoded<v1.ISetDisposition>;
  readonly digest: Id;
  readonly parked: PendingRow | null;
}

/** Checks and sets; leases with H of others are broken first. */
export function attemptDisposition(tx: Tx, attempt: DispositionAttempt): v1.ICommandResult {
  const { handle, command } = attempt;
  markUsed(tx, handle);
  const where = `${handle.share}:${handle.path}`;
  if ((handle.grantedAccess & Access.delete) === 0)
    return fail(ErrorCode.ACCESS_DENIED, `${where}: the handle has no right to delete`);
  if (!command.delete) {
    for (const other of tx.store.handles.paths.at(handle.share, handle.path)) {
      if (!other.deleteSet || other.fileId !== handle.fileId) continue;
      other.deleteSet = false;
      noteDeleter(tx, other, other.client);
      tx.touchHandle(other);
    }
    tx.wakeHandle(handle);
    return done(handle);
  }
  if (command.observed?.readOnly) return fail(ErrorCode.CANNOT_DELETE, `${where} is read-only`);
  if (handle.directory && (!command.directoryEmpty || isGainingName(tx, handle.share, handle.path)))
    return fail(ErrorCode.DIRECTORY_NOT_EMPTY, `${where} is not empty`);
  const moving = effectMoving(tx, handle);
  if (moving !== undefined) return parkDisposition(tx, attempt, effectText(moving));
  const recall = recallNfsForDisposition(tx, handle);
  if (recall !== null)
    return "refuse" in recall ? recall.refuse : parkDisposition(tx, attempt, recall.waitFor);
  const waiting = breakLeases(tx, handle.share, handle.fileId, "delete", handle);
  if (waiting.length > 0) return parkDisposition(tx, attempt, waitingText(waiting));
  markDeleted(tx, handle, handle.client);
  return done(handle);
}

function done(handle: HandleRow): v1.ICommandResult {
  return { effect: { status: v1.EffectResult.Status.DONE, handle: handle.toRecord() } };
}

function parkDisposition(tx: Tx, attempt: DispositionAttempt, waitsFor: string): v1.ICommandResult {
  const { handle, command } = attempt;
  const pending =
    attempt.parked ??
    park(tx, attempt.session, {
      command: { setDisposition: command },
      request: command.request,
      digest: attempt.digest,
      handleId: handle.id,
      share: handle.share,
      path: handle.path,
      fileId: handle.fileId,
      waitsFor,
    });
  return { effect: { status: v1.EffectResult.Status.PARKED, pendingId: pending.r.id } };
}

/** Replaces what an access protocol keeps with a handle. */
export function setBlob(tx: Tx, command: Decoded<v1.ISetBlob>): v1.ICommandResult {
  return onHandleOnce(
    tx,
    command,
    () => blobIdentity(command),
    (session, handle) => {
      const problem = bytesProblem("blob", command.blob, limits.blobBytesMax);
      if (problem !== null) return problem;
      if (!handle.isOpen) return failed(unknownHandle(session, handle.id));
      handle.more().blob = own(command.blob);
      tx.touchHandle(handle);
      return {};
    },
  );
}
