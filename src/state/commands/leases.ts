import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { idOf } from "../ids.js";
import { breakLeases } from "../steps/breaks.js";
import { noteChanged } from "../steps/changes.js";
import { enterSession, enterHandle, unknownHandle } from "../steps/fence.js";
import { waitingText } from "../steps/holders.js";
import { acknowledge, endBreak, storeBreak } from "../steps/lease-rows.js";
import { park } from "../steps/parking.js";
import { barrierOf, noteEndMoved } from "../steps/write-barriers.js";
import { markUsed } from "../steps/using.js";
import { isBreakOperation } from "../rules/lease-break.js";
import { isLeaseState } from "../../wire/lease-state.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { PendingRow } from "../tables/records.js";
import { SessionRow } from "../tables/sessions.js";
import { fail, failed, type Tx } from "../tx.js";
import { printable } from "../validate.js";

/** A lease holder answers a break with any subset of what it may keep (semantics.md F3, Ack). */
export function ackLease(tx: Tx, command: Decoded<v1.IAckLease>): v1.ICommandResult {
  const session = enterSession(tx, command.fence, { whileFrozen: true });
  if (!(session instanceof SessionRow)) return failed(session);
  const client = idOf(command.clientGuid) || session.client;
  const lease = client === session.client ? tx.store.leases.get(client, idOf(command.key)) : undefined;
  if (lease === undefined || lease.r.nfsDelegation)
    return fail(ErrorCode.OBJECT_NAME_NOT_FOUND, "this client has no lease with this key");
  if (!lease.r.breaking || lease.r.stored)
    return fail(ErrorCode.UNSUCCESSFUL, "the lease is not being broken");
  const state = command.state;
  if (!isLeaseState(state) || (state & ~lease.r.breakToRequested) !== 0)
    return fail(
      ErrorCode.REQUEST_NOT_ACCEPTED,
      `state ${state} is not a part of ${lease.r.breakToRequested}, which the break allows`,
    );
  for (const handle of lease.handles) markUsed(tx, handle);
  acknowledge(tx, lease, state);
  return { lease: lease.toRecord() };
}

/** A file node is about to do something on a handle that the leases of others do not allow (semantics.md F3). */
export function breakLeasesCommand(tx: Tx, command: Decoded<v1.IBreakLeases>): v1.ICommandResult {
  const found = enterHandle(tx, command.fence, idOf(command.handleId));
  if (!("handle" in found)) return failed(found);
  const { session, handle } = found;
  if (!handle.isOpen || !handle.isConnected) return failed(unknownHandle(session, handle.id));
  return attemptBreak(tx, session, handle, command, null);
}

/** Breaks, and answers once nothing has to be waited for. */
export function attemptBreak(
  tx: Tx,
  session: SessionRow,
  handle: HandleRow,
  command: Decoded<v1.IBreakLeases>,
  parked: PendingRow | null,
): v1.ICommandResult {
  const operation = command.operation;
  if (!isBreakOperation(operation))
    return fail(ErrorCode.INVALID_ARGUMENT, `"${printable(operation)}" is no operation that breaks leases`);
  markUsed(tx, handle);
  const waiting = breakLeases(tx, handle.share, handle.fileId, operation, handle);
  const end = command.end;
  const barrier = end === 0 ? null : barrierOf(tx, handle.share, handle.fileId);
  const closed = barrier !== null && barrier.from < end ? barrier : null;
  if (waiting.length === 0 && closed === null) {
    // By MS-FSA the directory sees a write at the close.
    if (operation === "write" && !tx.has("fsaDirectoryLeases")) noteChanged(tx, handle);
    // An append that looked at the end before this write, and whose announcement is still on its way.
    if (end > 0) noteEndMoved(tx, handle);
    const { DONE } = v1.EffectResult.Status;
    // Only this write was let go: others may go further.
    if (barrier !== null) return { effect: { status: DONE, tailClosed: true, tailFrom: barrier.from } };
    return { effect: { status: DONE } };
  }
  const pending =
    parked ??
    park(tx, session, {
      command: { breakLeases: command },
      request: null,
      digest: "",
      handleId: handle.id,
      share: handle.share,
      path: handle.path,
      fileId: handle.fileId,
      waitsFor: closed === null ? waitingText(waiting) : closed.text,
    });
  return { effect: { status: v1.EffectResult.Status.PARKED, pendingId: pending.r.id } };
}

/**
 * A break was not acknowledged in time: the lease ends, its waiters go on. A holder that is away under a protected handle
 * has not had its chance: the break is stored until it is back.
 */
export function expireBreak(tx: Tx, command: Decoded<v1.IExpireBreak>): v1.ICommandResult {
  const lease = tx.store.leases.get(idOf(command.clientGuid), idOf(command.key));
  if (lease === undefined) return fail(ErrorCode.OBJECT_NAME_NOT_FOUND, "there is no such lease");
  const r = lease.r;
  if (!r.breaking || r.stored || r.epoch !== command.epoch || tx.nowMs < r.breakDeadlineMs)
    return fail(ErrorCode.NO_CHANGE, "this break is over, or it is not due yet");
  if (lease.reachable() === null && [...lease.handles].some((handle) => handle.isProtected)) {
    storeBreak(tx, lease, r.breakToRequired);
    return {};
  }
  endBreak(tx, lease, 0);
  return {};
}

/** Keeps for the next owner of a session how long its NFS delegations have been recalled (semantics.md P10). */
export function noteRecalls(tx: Tx, command: Decoded<v1.INoteRecalls>): v1.ICommandResult {
  if (!tx.has("nfsRecalls"))
    return fail(ErrorCode.NOT_SUPPORTED, "not every member of the cluster knows the times of recalls yet");
  const session = enterSession(tx, command.fence);
  if (!(session instanceof SessionRow)) return failed(session);
  for (const { handleId, waitedMs } of command.recalls) {
    const lease = tx.store.leases.get(session.client, idOf(handleId));
    if (!lease?.r.nfsDelegation || !lease.r.breaking) continue;
    lease.r.recallWaitedMs = Math.max(lease.r.recallWaitedMs, waitedMs);
    tx.store.touch(lease);
  }
  return {};
}
