import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { hex } from "../../wire/format.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { EventKind } from "../events.js";
import { idOf, shortHex } from "../ids.js";
import { mayPassOn } from "../rules/passing.js";
import { isNfsDelegation } from "../steps/nfs-delegations.js";
import { onHandleOnce } from "../steps/on-handle.js";
import { noteChanged } from "../steps/changes.js";
import { closeIfPending, closeHandle, closeHandle as close } from "../steps/closing.js";
import { recallReclaims, reclaimsRecalled } from "../steps/delegation-rows.js";
import { allowEarly } from "../steps/early.js";
import { enterHandle, enterSession, unknownHandle } from "../steps/fence.js";
import { forget, isWanted, NOT_RECLAIMED } from "../steps/forgotten.js";
import { closeIdentity } from "../steps/identity.js";
import { outliveHandle, watchDeadline } from "../steps/new-handle.js";
import { recallClaim, takeAway } from "../steps/named-locks.js";
import { mayRun } from "../steps/ownership.js";
import { openSequenceProblem } from "../steps/posix-opens.js";
import { releaseSole } from "../steps/sole.js";
import { moveIfWaiting } from "../steps/takeover.js";
import { advanceSequence } from "../steps/using.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { ClaimRow } from "../tables/named-locks.js";
import { SessionRow } from "../tables/sessions.js";
import { fail, failed, type Tx } from "../tx.js";
import { bytesProblem, nowProblem, reasonProblem } from "../validate.js";

/** Who closes it, and why, with the words around them: each of the two is a label. */
const FORCED_MAX = 3 * limits.labelBytesMax;

/**
 * A client closes its handle. The response says whether a file has to be deleted first. A close that comes again gets the
 * answer of the first one from the tombstone, with or without a request id (semantics.md B5).
 */
export function closeHandleCommand(tx: Tx, command: Decoded<v1.ICloseHandle>): v1.ICommandResult {
  if (command.orphan && tx.has("orphanedHandles")) return closeOrphan(tx, command);
  if (command.freeRevoked && tx.has("nfsDelegations")) return freeRevoked(tx, command);
  return onHandleOnce(
    tx,
    command,
    () => closeIdentity(command),
    (session, handle) => closeOnce(tx, session, handle, command),
  );
}

/** A client has learned that its NFS delegation was revoked (semantics.md P10). */
function freeRevoked(tx: Tx, command: Decoded<v1.ICloseHandle>): v1.ICommandResult {
  const session = enterSession(tx, command.fence);
  if (!(session instanceof SessionRow)) return failed(session);
  const freed = hex(command.handleId);
  session.r.revokedNfsDelegations = session.r.revokedNfsDelegations.filter((id) => id !== freed);
  tx.touchSession(session);
  return { close: {} };
}

/** A client is back, and its handle of before is in its own way, or may be in another's (semantics.md A9). A resume that was committed first wins. */
function closeOrphan(tx: Tx, command: Decoded<v1.ICloseHandle>): v1.ICommandResult {
  const session = enterSession(tx, command.fence);
  if (!(session instanceof SessionRow)) return failed(session);
  const id = idOf(command.handleId);
  const handle = tx.store.handles.byId.get(id);
  const isOwn = handle?.client === session.client && handle.principal === session.r.principal;
  if (isOwn) moveIfWaiting(tx, handle.session);
  if (!isOwn || !handle.isOpen || handle.isConnected || handle.isPosix)
    return fail(ErrorCode.NO_CHANGE, `handle ${shortHex(id)} is no orphan of this client`);
  const running = tx.store.effects.ofHandle(id)[0];
  if (running !== undefined)
    return fail(ErrorCode.NOT_READY, `effect ${running.r.id} of handle ${shortHex(id)} is under way`, {
      retryAfterMs: 50,
    });
  if (recallReclaims(tx, handle.session)) return reclaimsRecalled();
  // A client may have several sessions, and come back with one after the other.
  if (command.whenWanted && handle.session.r.replacedBy === 0)
    return fail(ErrorCode.NO_CHANGE, `the session of handle ${shortHex(id)} may still come back`);
  if (command.whenWanted && !isWanted(tx, handle)) return forget(tx, handle);
  return closeForced(tx, handle, NOT_RECLAIMED);
}

function closeOnce(
  tx: Tx,
  session: SessionRow,
  handle: HandleRow,
  command: Decoded<v1.ICloseHandle>,
): v1.ICommandResult {
  const problem = bytesProblem("close result", command.closeResult, limits.replyBytesMax);
  if (problem !== null) return problem;
  if (command.forced.length > FORCED_MAX)
    return fail(ErrorCode.LIMIT_EXCEEDED, `the reason is longer than ${FORCED_MAX} characters`);
  if (handle.state === v1.HandleState.HANDLE_CLOSED) return again(session, handle);
  if (handle.state === v1.HandleState.HANDLE_CLOSING) return underWay(tx, handle);
  const isRevocation = command.forced !== "" && tx.has("nfsRecalls") && isNfsDelegation(tx, handle);
  if (handle.state !== v1.HandleState.HANDLE_OPEN || !(handle.isConnected || isRevocation))
    return failed(unknownHandle(session, handle.id));
  const overtaken = openSequenceProblem(handle, command.ifOpenSequence);
  if (overtaken !== null) return overtaken;
  const running = tx.store.effects.ofHandle(handle.id)[0];
  if (running !== undefined)
    return fail(ErrorCode.NOT_READY, `effect ${running.r.id} of handle ${shortHex(handle.id)} is under way`, {
      retryAfterMs: 5,
    });
  if (command.forced) return closeForced(tx, handle, command.forced);
  if (command.notEmpty && tx.has("deletePendingParents")) spareDirectory(tx, handle);
  const effect = close(tx, handle, "client", "closed by its client", command.unmodified);
  const closeResult = new Uint8Array(command.closeResult);
  if (closeResult.length > 0) handle.more().closeResult = closeResult;
  if (effect === null) return { close: { closeResult } };
  effect.r.request = command.request ? { ...command.request } : null;
  if (command.early) allowEarly(tx, effect);
  return { close: { perform: true, effect: { ...effect.r }, closeResult } };
}

/**
 * A directory with entries does not become delete pending (MS-FSA 2.1.5.5): it would take no names while others have it open.
 * Without them the removal is tried, so that the client hears why it fails.
 */
function spareDirectory(tx: Tx, handle: HandleRow): void {
  const others = tx.store.handles.paths.at(handle.share, handle.path);
  if (handle.directory && others.some((other) => other !== handle && other.holds))
    handle.deleteInitial = false;
}

/** By its owner, which was asked to when nothing runs on it any more: the one that asked waits for that. */
function closeForced(tx: Tx, handle: HandleRow, text: string): v1.ICommandResult {
  close(tx, handle, "forced", text);
  return { close: {} };
}

/** Closed by its client: the same response again. Closed for another reason: the client has to learn of it. */
function again(session: SessionRow, handle: HandleRow): v1.ICommandResult {
  const extras = handle.extras;
  if (extras?.closeReason) return failed(unknownHandle(session, handle.id));
  return { close: { repeated: true, closeResult: extras?.closeResult ?? new Uint8Array(0) } };
}

function underWay(tx: Tx, handle: HandleRow): v1.ICommandResult {
  const effect = tx.store.effects.byId.get(handle.effectId);
  if (effect === undefined) return { close: { repeated: true } };
  return { close: { perform: true, repeated: true, effect: { ...effect.r } } };
}

/**
 * The first read or write on a handle proves that its client saw the response of the create: from now on a replay of that
 * create is none (semantics.md A4). A newer channel sequence is remembered over a change of owner.
 */
export function useHandle(tx: Tx, command: Decoded<v1.IUseHandle>): v1.ICommandResult {
  if (command.release && tx.has("earlyResponses")) return release(tx, command);
  if (command.modified && tx.has("unloggedWriteTimes")) return noteModified(tx, command);
  const found = enterHandle(tx, command.fence, idOf(command.handleId));
  if (!("handle" in found)) return failed(found);
  const { handle, session } = found;
  if (!handle.isOpen || !handle.isConnected) return failed(unknownHandle(session, handle.id));
  const age = advanceSequence(tx, handle, command.channelSequence);
  if (age === "stale")
    return fail(ErrorCode.FILE_NOT_AVAILABLE, "the channel sequence is older than the handle's");
  if (handle.replayEligible) {
    handle.replayEligible = false;
    tx.touchHandle(handle);
  }
  return command.change && tx.has("handleChanges") ? changeHandle(tx, handle, command.change) : {};
}

function changeHandle(tx: Tx, handle: HandleRow, change: Decoded<v1.IHandleChange>): v1.ICommandResult {
  handle.createOptions = change.createOptions;
  if (change.resilientMs > 0) makeResilient(tx, handle, change.resilientMs);
  tx.touchHandle(handle);
  return { handle: handle.toRecord() };
}

/** MS-SMB2 3.3.5.15.9. A persistent handle stays persistent, and keeps at least the timeout that it was promised. */
function makeResilient(tx: Tx, handle: HandleRow, askedMs: number): void {
  const isPersistent = handle.kind === v1.HandleKind.PERSISTENT;
  if (!isPersistent) handle.kind = v1.HandleKind.RESILIENT;
  handle.timeoutMs = Math.min(
    Math.max(askedMs, isPersistent ? handle.timeoutMs : 0),
    limits.handleTimeoutMsMax,
  );
  releaseSole(tx, handle);
  outliveHandle(tx, handle);
  watchDeadline(tx, handle);
}

/** What the outcome of an effect would have caused (deferred-commits.md C11). A repeat does that again. */
function noteModified(tx: Tx, command: Decoded<v1.IUseHandle>): v1.ICommandResult {
  const found = enterHandle(tx, command.fence, idOf(command.handleId), { whileFrozen: true });
  if (!("handle" in found)) return failed(found);
  const { handle, session } = found;
  if (!handle.isOpen) return failed(unknownHandle(session, handle.id));
  const { share, path, fileId } = handle;
  noteChanged(tx, handle);
  tx.emit(EventKind.fileModified, "", `${share}:${path} modified`, {
    sessionId: session.r.id,
    effect: { kind: v1.EffectKind.EFFECT_SET_ATTRIBUTES, share, path, fileId },
  });
  return {};
}

/** The response to a recall (deferred-commits.md C8). */
function release(tx: Tx, command: Decoded<v1.IUseHandle>): v1.ICommandResult {
  const handle = tx.store.handles.byId.get(idOf(command.handleId));
  if (!handle?.isOpen) return {};
  // Nothing is deferred for a disconnected handle, and its session may have been replaced since the recall.
  const found = handle.isConnected
    ? enterHandle(tx, command.fence, handle.id, { whileFrozen: true })
    : { handle };
  if (!("handle" in found)) return failed(found);
  releaseSole(tx, handle);
  return {};
}

/**
 * A handle was not resumed in time. Names the connection and the deadline that the leader saw: a resume that was committed
 * first wins, and the promise of at least the timeout is kept (semantics.md A7, A8).
 */
export function expireHandle(tx: Tx, command: Decoded<v1.IExpireHandle>): v1.ICommandResult {
  const id = idOf(command.handleId);
  const handle = tx.store.handles.byId.get(id);
  if (handle === undefined || handle.state !== v1.HandleState.HANDLE_OPEN)
    return fail(ErrorCode.UNKNOWN_HANDLE, `handle ${shortHex(id)} is not open`);
  moveIfWaiting(tx, handle.session);
  if (closeIfPending(tx, handle)) return {};
  const deadline = handle.deadlineMs();
  const same = handle.connection === command.connection && deadline === command.deadlineMs;
  if (handle.isConnected || !same) return fail(ErrorCode.NO_CHANGE, `handle ${shortHex(id)} was resumed`);
  if (deadline === 0 || tx.nowMs < deadline)
    return fail(ErrorCode.NO_CHANGE, `handle ${shortHex(id)} has ${deadline - tx.nowMs} ms left`);
  if (recallReclaims(tx, handle.session)) return reclaimsRecalled();
  closeHandle(tx, handle, "expired", "nobody resumed it in time");
  return {};
}

/**
 * An operator closes a handle. Its client learns of it at its next call, or by a notice of its owner. While its client has
 * it in hand the owner closes it, when what runs on it has ended: a write that lands later would land in the file of
 * the client that was let in.
 */
export function forceClose(tx: Tx, command: Decoded<v1.IForceClose>): v1.ICommandResult {
  const problem = tx.has("groundsToPassOn") ? nowProblem(command) : reasonProblem(command);
  if (problem !== null) return problem;
  const id = idOf(command.handleId);
  const by = command.requestedBy ? ` by ${command.requestedBy}` : "";
  const text = `closed${by}${command.reason ? `: ${command.reason}` : ""}`;
  const claim = tx.store.namedLocks.claims.get(id);
  if (claim !== undefined) return closeClaim(tx, claim, text);
  const handle = tx.store.handles.byId.get(id);
  if (handle === undefined) return fail(ErrorCode.UNKNOWN_HANDLE, `no handle ${shortHex(id)} is known`);
  if (!handle.isInPlace || (!handle.isOpen && handle.pendingId === 0))
    return fail(ErrorCode.NO_CHANGE, `handle ${shortHex(id)} is not open`);
  moveIfWaiting(tx, handle.session);
  if (!handle.isInPlace) return fail(ErrorCode.NO_CHANGE, `handle ${shortHex(id)} ended with its server`);
  const running = tx.store.effects.ofHandle(handle.id)[0];
  if (running !== undefined)
    return fail(ErrorCode.NOT_READY, `effect ${running.r.id} of the handle is under way`, {
      retryAfterMs: 50,
    });
  if (command.whenIdle && handle.isOpen && handle.isConnected && mayRun(tx, handle.session)) {
    tx.emitHandle(EventKind.handleClosing, handle.ownerNode, handle, text);
    return fail(ErrorCode.NOT_READY, `${handle.ownerNode} ends what runs on the handle`, {
      retryAfterMs: 20,
    });
  }
  closeHandle(tx, handle, "forced", text);
  return { handle: handle.toRecord() };
}

function closeClaim(tx: Tx, claim: ClaimRow, text: string): v1.ICommandResult {
  const { token, timeoutMs } = claim.r;
  if (token === 0 || mayPassOn(tx)) return { handle: takeAway(tx, claim, text) };
  recallClaim(tx, claim, true, text);
  return { namedLock: { token, timeoutMs, recalled: true, revoked: true } };
}
