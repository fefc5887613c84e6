import { copyOf } from "../../wire/copy.js";
import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { BUILT_IN_SHARE } from "../../wire/named-locks.js";
import { EventKind } from "../events.js";
import { type Id, idOf, shortHex } from "../ids.js";
import { isNamedLock, settleLockShare } from "../legacy/lock-share.js";
import { takeOverApplication } from "../steps/app-instance.js";
import { closeIfPending } from "../steps/closing.js";
import { recallReclaims, reclaimsRecalled } from "../steps/delegation-rows.js";
import { enterSession } from "../steps/fence.js";
import { openIdentity, reconnectIdentity } from "../steps/identity.js";
import { askedKey, clientsKey } from "../steps/lease-rows.js";
import { openResult } from "../steps/new-handle.js";
import { attemptOpen } from "../steps/opening.js";
import { mayRun } from "../steps/ownership.js";
import { handleOfOwner, posixOpenProblem } from "../steps/posix-opens.js";
import { respondToReplay } from "../steps/replaying.js";
import { onceOnly } from "../steps/reply-cache.js";
import { resumeHandle } from "../steps/resuming.js";
import { leftBySplit, movedTo } from "../steps/splitting.js";
import { moveIfWaiting } from "../steps/takeover.js";
import { mayNameDirectory } from "../rules/disposition.js";
import { LeaseBit } from "../../wire/lease-state.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { LeaseRow } from "../tables/leases.js";
import { SessionRow } from "../tables/sessions.js";
import { fail, failed, type Tx } from "../tx.js";
import {
  bytesProblem,
  firstProblem,
  guidProblem,
  optionalGuidProblem,
  pathProblem,
  type Problem,
  shareProblem,
} from "../validate.js";

/**
 * A create. Order (semantics.md B2, D3): the stored reply of the same request; the application instance; the create guid;
 * then the table of opens.
 */
export function openHandle(tx: Tx, command: Decoded<v1.IOpenHandle>): v1.ICommandResult {
  const session = enterSession(tx, command.fence);
  if (!(session instanceof SessionRow)) return failed(session);
  const result = onceOnly(
    tx,
    session,
    command,
    () => openIdentity(command),
    (digest) => open(tx, session, command, digest),
  );
  return result.repeated && !session.r.posix ? resumeRepeated(tx, session, result) : result;
}

/**
 * The response of a create was lost with its connection, and the client asks for it on the next one: it could not resume a
 * handle whose id it never learned. So the handle is resumed with the response, as for a replay by guid (semantics.md B2).
 */
function resumeRepeated(tx: Tx, session: SessionRow, result: v1.ICommandResult): v1.ICommandResult {
  const open = result.open;
  const handle = tx.store.handles.byId.get(idOf(open?.handle?.id));
  if (!open || open.status !== v1.OpenResult.Status.DONE || !handle?.isOpen || handle.session !== session)
    return result;
  if (!handle.isConnected) {
    if (!handle.replayEligible || closeIfPending(tx, handle)) return result;
    resumeHandle(tx, session, handle, { keepReplayEligible: true });
  }
  // What it says of the file is of now, and so must its revision be: news from between would take back the end of its write barrier.
  return { ...result, revision: tx.revision, open: openResult(tx, handle, open.replayed ?? false) };
}

function open(tx: Tx, session: SessionRow, command: Decoded<v1.IOpenHandle>, digest: Id): v1.ICommandResult {
  const problem = openProblem(tx, session, command) ?? settleLockShare(tx, command);
  if (problem !== null) return problem;
  const takeover = takeOverApplication(tx, session, command);
  if (takeover !== null && "refuse" in takeover) return takeover.refuse;
  const replay = respondToReplay(tx, session, command);
  if (replay !== null) return replay;
  // Not before: the repeat of a create may propose the id that the first one got.
  const id = idOf(command.handleId);
  if (tx.store.handles.byId.has(id))
    return fail(ErrorCode.INVALID_ARGUMENT, `handle id ${shortHex(id)} was used before`);
  return attemptOpen(tx, { session, command, digest, parked: null, takeover });
}

/** What is wrong with a create by itself, without a look at the file or its handles. */
export function openProblem(tx: Tx, session: SessionRow, command: Decoded<v1.IOpenHandle>): Problem {
  const isBuiltIn = command.share === BUILT_IN_SHARE && isNamedLock(tx, command);
  return firstProblem(
    guidProblem("handle id", command.handleId),
    optionalGuidProblem("create guid", command.createGuid),
    isBuiltIn ? null : shareProblem(tx.store.share(command.share), command.share),
    pathProblem("path", command.path),
    optionalGuidProblem("lease key", command.lease?.key),
    optionalGuidProblem("parent lease key", command.lease?.parentKey),
    optionalGuidProblem("application instance", command.appInstance?.id),
    bytesProblem("blob", command.blob, limits.blobBytesMax),
    kindProblem(command.kind),
    posixOpenProblem(tx, session, command),
    directoryProblem(command),
    observedProblem(command.observed),
    limitProblem(tx, session, command),
  );
}

function kindProblem(kind: v1.HandleKind): Problem {
  if (v1.HandleKind[kind] !== undefined) return null;
  return fail(ErrorCode.INVALID_ARGUMENT, `handle kind ${kind} is unknown`);
}

function directoryProblem(command: Decoded<v1.IOpenHandle>): Problem {
  if (!command.wantDirectory) return null;
  const where = `${command.share}:${command.path}`;
  if (command.wantFile)
    return fail(ErrorCode.INVALID_PARAMETER, `${where}: a file and a directory were asked for at once`);
  const disposition = command.disposition;
  if (mayNameDirectory(disposition)) return null;
  return fail(
    ErrorCode.INVALID_PARAMETER,
    `${where}: a directory cannot be opened with ${v1.Disposition[disposition]}, it has no content to replace`,
    { next: "use OPEN, OPEN_IF or CREATE for a directory" },
  );
}

function observedProblem(observed: v1.IObservedFile | null | undefined): Problem {
  if (observed?.exists && !observed.fileId)
    return fail(
      ErrorCode.INVALID_ARGUMENT,
      "the observation says that the file exists, but not which file it is",
    );
  return null;
}

function limitProblem(tx: Tx, session: SessionRow, command: Decoded<v1.IOpenHandle>): Problem {
  if (handleOfOwner(tx, session, command) !== undefined) return null;
  const { handles } = tx.store;
  if (session.liveHandles >= limits.handlesPerSessionMax)
    return fail(
      ErrorCode.TOO_MANY_OPENED_FILES,
      `a session has at most ${limits.handlesPerSessionMax} handles`,
    );
  if (handles.byId.size >= limits.handlesMax)
    return fail(ErrorCode.LIMIT_EXCEEDED, `the cluster has ${limits.handlesMax} handles, which is the limit`);
  return null;
}

/**
 * A client resumes a handle (semantics.md A6). What the handle was opened with stays: the request's access, share mode and
 * disposition do not count. A rejection changes nothing about the handle.
 */
export function reconnectHandle(tx: Tx, command: Decoded<v1.IReconnectHandle>): v1.ICommandResult {
  const session = enterSession(tx, command.fence);
  if (!(session instanceof SessionRow)) return failed(session);
  const result = onceOnly(
    tx,
    session,
    command,
    () => reconnectIdentity(command),
    () => reconnect(tx, session, command),
  );
  return result.repeated ? resumedNow(tx, session, command, result) : result;
}

/**
 * The response was lost with its connection, and the client asks for it on the next one: there the handle is not in its hand
 * yet, and of the break of its lease it may not have heard. So it is resumed again.
 */
function resumedNow(
  tx: Tx,
  session: SessionRow,
  command: Decoded<v1.IReconnectHandle>,
  result: v1.ICommandResult,
): v1.ICommandResult {
  const handle = tx.store.handles.byId.get(idOf(result.open?.handle?.id));
  if (!handle?.isOpen || handle.session !== session || closeIfPending(tx, handle)) return result;
  const resumed = handle.isConnected ? null : reconnect(tx, session, command);
  if (resumed?.error) return resumed;
  // What it says of the file is of now, and so must its revision be.
  const open = copyOf(openResult(tx, handle, false), { reconnected: true });
  return { ...result, revision: tx.revision, open };
}

function reconnect(tx: Tx, session: SessionRow, command: Decoded<v1.IReconnectHandle>): v1.ICommandResult {
  const handle = find(tx, command);
  if (handle === null) return notFound("no such handle");
  moveIfWaiting(tx, handle.session);
  if (closeIfPending(tx, handle)) return notFound("no such handle");
  // The client may have the response already. It would take FILE_NOT_AVAILABLE for the loss of its handle.
  if (tx.store.effects.ofHandle(handle.id).some(({ r }) => r.early))
    return fail(ErrorCode.NOT_READY, "an outcome of this handle is not committed yet", { retryAfterMs: 20 });
  if (handle.state === v1.HandleState.HANDLE_PENDING)
    return fail(ErrorCode.FILE_NOT_AVAILABLE, "the create of this handle is still under way", {
      retryAfterMs: 200,
    });
  const problem = reconnectProblem(tx, session, command, handle);
  if (problem !== null) return problem;
  if (!handle.isConnected && recallReclaims(tx, handle.session, session)) return reclaimsRecalled();
  if (isElsewhere(tx, session, handle)) return endFirst(tx, handle.session);
  const rejected = resumeHandle(tx, session, handle, { keepReplayEligible: false });
  return rejected ?? { open: copyOf(openResult(tx, handle, false), { reconnected: true }) };
}

/** Why this request may not have the handle (semantics.md A6). */
export function reconnectProblem(
  tx: Tx,
  session: SessionRow,
  command: Decoded<v1.IReconnectHandle>,
  handle: HandleRow,
): Problem {
  if (session.r.posix || handle.isPosix) return notFound("handles neither leave nor join a POSIX session");
  // An operator sent it elsewhere; its client goes there instead of fetching it back.
  if (leftBySplit(tx, session, handle)) return failed(movedTo(tx, handle));
  const mismatch = mismatchOf(tx, session, command, handle);
  if (mismatch !== null) return notFound(mismatch);
  const invalid = invalidOf(tx, command, handle);
  if (invalid !== null) return fail(ErrorCode.INVALID_PARAMETER, invalid);
  if (handle.principal !== session.r.principal)
    return fail(ErrorCode.ACCESS_DENIED, "the handle belongs to another principal");
  return null;
}

/** By the persistent id; a persistent one also by its guid, when the id was never learned. */
function find(tx: Tx, command: Decoded<v1.IReconnectHandle>): HandleRow | null {
  const byId = tx.store.handles.byId.get(idOf(command.handleId));
  if (byId !== undefined) return byId.isInPlace ? byId : null;
  const guid = idOf(command.createGuid);
  if (!command.persistent || guid === "") return null;
  const byGuid = tx.store.handles
    .withGuid(guid)
    .find(
      (handle) =>
        handle.isInPlace &&
        handle.kind === v1.HandleKind.PERSISTENT &&
        (handle.putsOnly || tx.store.share(handle.share)?.continuouslyAvailable),
    );
  return byGuid ?? null;
}

/** What makes it another handle than the one that was asked for; all of these are OBJECT_NAME_NOT_FOUND. */
function mismatchOf(
  tx: Tx,
  session: SessionRow,
  command: Decoded<v1.IReconnectHandle>,
  handle: HandleRow,
): string | null {
  const persistent = handle.kind === v1.HandleKind.PERSISTENT;
  const held = clientsKey(tx, handle);
  // A front end may name an oplock by the key that it drew.
  const named = idOf(command.lease?.key);
  const key = named === handle.leaseKey ? held : askedKey(command.lease);
  if (held !== "" && handle.client !== session.client) return "its lease belongs to another client";
  if (persistent && !command.persistent) return "it is persistent, which the request does not say";
  if (!isSameCreate(tx, command, handle)) return "the create guid differs";
  if (handle.kind === v1.HandleKind.PLAIN) return "it does not outlive its connection";
  const mayLeave = isRepeat(session, command, handle) || isElsewhere(tx, session, handle);
  if (handle.isConnected && !mayLeave) return "it is connected";
  if ((key !== "") !== (held !== "")) return "only one side has a lease";
  if (key !== held) return "the lease key differs";
  if (key !== "" && (command.lease?.version || 2) !== handle.leaseVersion) return "the lease version differs";
  const state = tx.store.leases.of(handle)?.r.state ?? 0;
  if (handle.kind === v1.HandleKind.DURABLE && (state & LeaseBit.handle) === 0)
    return "it is durable, and its lease has lost the right to be";
  return null;
}

/** Whether the request may mean the create of this handle. A guid of zeros is none, as the handle's own may be. */
function isSameCreate(tx: Tx, command: Decoded<v1.IReconnectHandle>, handle: HandleRow): boolean {
  const guid = idOf(command.createGuid);
  if (handle.createGuid === guid) return true;
  if (!tx.has("reconnectById") || handle.kind === v1.HandleKind.PERSISTENT) return false;
  return command.byId === true || (handle.createGuid === "" && guid === NO_GUID);
}

const NO_GUID = "\0".repeat(limits.guidBytes);

/**
 * The client has not heard that it has the handle already: it was resumed in this session, on the present connection, and
 * the response was lost or left that open. Rejected, the repeat would cost the client a handle that is its own. A client that
 * resumes what it has in hand names the present volatile id, and is told so.
 */
function isRepeat(session: SessionRow, command: Decoded<v1.IReconnectHandle>, handle: HandleRow): boolean {
  const known = command.volatileId;
  return handle.session === session && known !== 0 && known !== handle.volatileId;
}

/**
 * Its client has it in a session of before, at another node, and is here now: it has lost that node, or will not go back.
 * That was not noticed so far, and told that the handle is connected the client would give it up.
 * A node also misses the end of a connection that another host has reset, while that had the virtual IP for a moment.
 */
function isElsewhere(tx: Tx, session: SessionRow, handle: HandleRow): boolean {
  const isInFormerSession =
    tx.has("reconnectAtSameNode") && handle.kind === v1.HandleKind.PERSISTENT && handle.session !== session;
  return (
    tx.has("reconnectElsewhere") &&
    handle.isConnected &&
    handle.client === session.client &&
    (handle.ownerNode !== session.r.owner || isInFormerSession) &&
    mayRun(tx, handle.session)
  );
}

/** The other node ends what runs there first, or is declared down (semantics.md D2); the client asks again meanwhile. */
function endFirst(tx: Tx, previous: SessionRow): v1.ICommandResult {
  const { id, owner } = previous.r;
  tx.emitSession(EventKind.sessionEnding, owner, previous, `the client of session ${id} is at another node`);
  return fail(ErrorCode.NOT_READY, `${owner} ends what runs of session ${id}`, { retryAfterMs: 20 });
}

function invalidOf(tx: Tx, command: Decoded<v1.IReconnectHandle>, handle: HandleRow): string | null {
  if (command.otherContexts) return "the request carries other create contexts";
  const marked = handle.deleteInitial || handle.deleteSet;
  const lease = tx.store.leases.of(handle);
  if (lease !== undefined && !lease.r.oplock && !marked && !namesFile(tx, command.path, lease))
    return `the path "${command.path}" is not that of the lease`;
  if (command.persistent && handle.kind !== v1.HandleKind.PERSISTENT) return "the handle is not persistent";
  return null;
}

/** The name before a rename does too: the client may never have got the response. */
function namesFile(tx: Tx, path: string, { r }: LeaseRow): boolean {
  return !path || path === r.path || tx.store.names.hasRename(r.share, path, r.path);
}

function notFound(why: string): v1.ICommandResult {
  return fail(ErrorCode.OBJECT_NAME_NOT_FOUND, `the handle cannot be resumed: ${why}`, {
    next: "open the file again",
  });
}
