import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { isLateResume } from "../../wire/late-resume.js";
import { EventKind } from "../events.js";
import { idOf } from "../ids.js";
import { endSession } from "../steps/closing.js";
import { closeFragile } from "../steps/disconnecting.js";
import { closesLater, type BulkClose, BULK_CLOSES } from "../steps/bulk-close.js";
import { enterSession, checkNode } from "../steps/fence.js";
import { endLockWaits } from "../steps/lock-files.js";
import { markDisconnected, mayRun, moveSession, noteReturn } from "../steps/ownership.js";
import { inheritPause, noteExpiry } from "../steps/pauses.js";
import { finishPending } from "../steps/parking.js";
import { sessionResult } from "../steps/reply.js";
import { moveIfWaiting } from "../steps/takeover.js";
import { sessionRecord, SessionRow } from "../tables/sessions.js";
import { fail, failed, type Tx } from "../tx.js";
import { bytesProblem, firstProblem, guidProblem, labelProblem } from "../validate.js";
import { recallReclaims, reclaimsRecalled } from "../steps/delegation-rows.js";

/**
 * A client opens a session at a node. The same guid and resume token again get the same session: the response of the first
 * was lost. Naming a previous session of the same client and principal replaces that one; its handles wait for the client
 * (semantics.md A5).
 */
export function openSession(tx: Tx, command: Decoded<v1.IOpenSession>): v1.ICommandResult {
  const problem = firstProblem(
    guidProblem("client guid", command.clientGuid),
    guidProblem("resume token", command.resumeToken),
    labelProblem("principal", command.principal, true),
    labelProblem("client name", command.clientName, true),
    labelProblem("client address", addressOf(tx, command), true),
    bytesProblem("login", Buffer.from(loginOf(tx, command)), limits.loginBytesMax),
  );
  if (problem !== null) return problem;
  const node = command.node;
  const rejected = checkNode(tx, node, command.nodeIncarnation);
  if (rejected !== null) return failed(rejected);
  const client = idOf(command.clientGuid);
  const token = idOf(command.resumeToken);
  const same = tx.store.sessions
    .ofClient(client)
    .find(({ r }) => idOf(r.resumeToken) === token && r.replacedBy === 0 && r.derivedFrom === 0);
  if (same !== undefined) {
    if (same.r.principal !== command.principal) return denied();
    return { ...sessionResult(same), repeated: true };
  }
  const record = tx.store.nodes.get(node)?.r;
  const hasNoChoice = command.oneAddress && tx.has("oneAddressSessions");
  if ((record?.cordoned || record?.draining) && !hasNoChoice)
    return fail(
      ErrorCode.NOT_READY,
      `node ${node} is ${record.draining ? "draining" : "cordoned"} and takes no new sessions`,
      {
        next: "open the session at another node",
      },
    );
  if (record?.foreign)
    return fail(ErrorCode.INVALID_ARGUMENT, `node ${node} does not serve sessions of this cluster`);
  if (tx.store.sessions.byId.size >= limits.sessionsMax)
    return fail(
      ErrorCode.LIMIT_EXCEEDED,
      `the cluster has ${limits.sessionsMax} sessions, which is the limit`,
    );
  const taken = idProblem(tx, proposedId(tx, command));
  if (taken !== null) return taken;
  const replaced = lineage(tx, command);
  const rebooted = beforeReboot(tx, command);
  if (isLate(tx, command, rebooted))
    return fail(
      tx.has("lateAttaches") ? ErrorCode.PRECONDITION_FAILED : ErrorCode.NOT_READY,
      "the client has connected since this request came",
      { retryAfterMs: 20 },
    );
  const ending =
    endFirst(tx, rebooted, null) ??
    (command.previousEndsFirst ? endFirst(tx, replaced, command.previousSessionId) : null);
  if (ending !== null) return ending;
  for (const previous of rebooted) endRebooted(tx, previous);
  const session = create(tx, command);
  inheritPause(tx, session, replaced);
  for (const previous of replaced) replace(tx, session, previous);
  tx.emitSession(EventKind.sessionOpened, "", session, `session ${session.r.id} opened at ${node}`);
  return sessionResult(session);
}

function proposedId(tx: Tx, command: Decoded<v1.IOpenSession>): number {
  return tx.has("chosenSessionIds") ? command.sessionId : 0;
}

function loginOf(tx: Tx, command: Decoded<v1.IOpenSession>): string {
  return tx.has("sessionLogins") ? command.login : "";
}

function addressOf(tx: Tx, command: Decoded<v1.IOpenSession>): string {
  return tx.has("clientAddresses") ? command.clientAddress : "";
}

function idProblem(tx: Tx, id: number): v1.ICommandResult | null {
  if (id === 0) return null;
  if (id < limits.proposedSessionIdMin)
    return fail(ErrorCode.INVALID_ARGUMENT, `session id ${id} is below 2^48: the cluster gives such numbers`);
  if (!tx.store.sessions.byId.has(id)) return null;
  return fail(ErrorCode.INVALID_ARGUMENT, `session id ${id} is in use`, { next: "draw another one" });
}

function create(tx: Tx, command: Decoded<v1.IOpenSession>): SessionRow {
  const asked = command.timeoutMs || limits.sessionTimeoutMsDefault;
  const session = new SessionRow(
    sessionRecord({
      id: proposedId(tx, command) || tx.store.nextSessionId(),
      clientGuid: command.clientGuid,
      principal: command.principal,
      clientName: command.clientName,
      clientAddress: addressOf(tx, command),
      owner: command.node,
      ownerIncarnation: command.nodeIncarnation,
      epoch: 1,
      timeoutMs: Math.min(Math.max(asked, limits.sessionTimeoutMsMin), limits.sessionTimeoutMsMax),
      connected: true,
      connection: 1,
      createdMs: tx.nowMs,
      resumeToken: command.resumeToken,
      login: loginOf(tx, command),
      singleCalls: tx.has("unarySessions") && command.singleCalls === true,
      posix: tx.has("posix") && command.posix,
      oneLock: tx.has("namedLocks") && command.oneLock,
    }),
  );
  tx.store.sessions.add(session);
  noteConnected(tx, session);
  return session;
}

/**
 * The session that the new one replaces, behind those that its handles moved into. None unless it is another session of the
 * same principal, and of the same client guid where a principal is not one person: any client could name any number.
 */
function lineage(tx: Tx, command: Decoded<v1.IOpenSession>): SessionRow[] {
  const client = idOf(command.clientGuid);
  const anyClient = command.previousOfPrincipal === true && tx.has("previousSessionOfPrincipal");
  const from = (id: number): SessionRow[] => {
    const previous = tx.store.sessions.byId.get(id);
    if (previous === undefined || previous.r.replacedBy !== 0) return [];
    if (previous.r.posix || (tx.has("posix") && command.posix)) return [];
    if (!anyClient && previous.client !== client) return [];
    if (previous.r.principal !== command.principal) return [];
    const derived = [...tx.store.sessions.ofClient(previous.client)].filter(({ r }) => r.derivedFrom === id);
    return [...derived.sort((a, b) => a.r.id - b.r.id).flatMap(({ r }) => from(r.id)), previous];
  };
  return from(command.previousSessionId);
}

/** A POSIX client has one session: with a new one it has forgotten all that it had (semantics.md P1). */
function beforeReboot(tx: Tx, { posix, clientGuid, principal }: Decoded<v1.IOpenSession>): SessionRow[] {
  if (!posix || !tx.has("posix")) return [];
  return tx.store.sessions
    .ofClient(idOf(clientGuid))
    .filter(({ r, isOver }) => r.posix && r.principal === principal && !isOver);
}

/**
 * An open that its client has given up can be committed after the next one, and must not pass for a reboot. A client that really
 * has rebooted, and has asked at a node that lags, still waits for the response and asks again.
 */
function isLate(tx: Tx, { connectedBy }: Decoded<v1.IOpenSession>, sessions: readonly SessionRow[]): boolean {
  return (
    tx.has("lateSessionOpens") && sessions.some(({ r }) => r.connectedRevision > (connectedBy ?? Infinity))
  );
}

function endRebooted(tx: Tx, session: SessionRow): void {
  noteReturn(tx, session, "back");
  end(tx, session, BULK_CLOSES.closed);
  tx.emitSession(
    EventKind.sessionClosed,
    "",
    session,
    `session ${session.r.id} closed: its client has restarted`,
  );
}

/**
 * An owner that has not noticed that the client is gone may have its writes in the kernel: they would land over what the
 * client writes next, in the new session. So it is asked to end them, and nothing is replaced before it has said so or is
 * down (semantics.md D2). Null: nothing has to be waited for. `named`: the session as the caller knows it, if it does.
 */
function endFirst(tx: Tx, replaced: readonly SessionRow[], named: number | null): v1.ICommandResult | null {
  for (const previous of replaced) moveIfWaiting(tx, previous);
  const mayWrite = (previous: SessionRow) => previous.liveHandles > 0 || previous.r.delegations.length > 0;
  const running = replaced.filter((previous) => mayWrite(previous) && mayRun(tx, previous));
  for (const previous of running)
    tx.emitSession(
      EventKind.sessionEnding,
      previous.r.owner,
      previous,
      `session ${previous.r.id} is to be replaced by another of its client`,
    );
  const first = running[0];
  if (first === undefined) return null;
  const sessionId = named ?? first.r.id;
  return fail(ErrorCode.NOT_READY, `${first.r.owner} ends what runs of session ${first.r.id}`, {
    sessionId,
    retryAfterMs: 20,
  });
}

function replace(tx: Tx, session: SessionRow, previous: SessionRow): void {
  moveIfWaiting(tx, previous);
  markDisconnected(tx, previous);
  closeFragile(tx, previous, BULK_CLOSES.disconnected);
  for (const pending of tx.store.pending.ofSession(previous.r.id))
    finishPending(tx, pending, fail(ErrorCode.CANCELLED, `session ${previous.r.id} was replaced`));
  noteReturn(tx, previous, "back");
  previous.r.replacedBy = session.r.id;
  previous.r.frozenBy = "";
  tx.touchSession(previous);
  tx.emitSession(
    EventKind.sessionReplaced,
    previous.r.owner,
    previous,
    `session ${previous.r.id} was replaced by session ${session.r.id}`,
  );
  if (previous.liveHandles === 0 && !tx.store.effects.sessionHasAny(previous.r.id))
    endSession(tx, previous, "disconnect", "replaced by another session of its client");
}

function denied(): v1.ICommandResult {
  return fail(ErrorCode.ACCESS_DENIED, "the session belongs to another principal");
}

/**
 * A client is back. At the owner it goes on there; at another node its session moves to it, provided that nothing can be
 * running at the old one: it is down, or it said so (DisconnectSession). The connection number grows, so that an expiry or
 * a disconnect that meant the earlier one changes nothing; handles are resumed one by one.
 */
export function connectSession(tx: Tx, command: Decoded<v1.IConnectSession>): v1.ICommandResult {
  const session = tx.store.sessions.byId.get(command.sessionId);
  const byId = command.byId && tx.has("posix");
  if (session === undefined || session.isOver || (!byId && session.client !== idOf(command.clientGuid)))
    return fail(ErrorCode.UNKNOWN_SESSION, `session ${command.sessionId} is unknown, expired or closed`, {
      next: "open a new session",
    });
  const r = session.r;
  const isProved = byId
    ? r.posix
    : (r.oneLock && command.oneLock) || idOf(r.resumeToken) === idOf(command.resumeToken);
  const isClient = r.principal === command.principal && isProved;
  if (!isClient)
    return fail(ErrorCode.ACCESS_DENIED, `session ${r.id} belongs to another principal or client`);
  if (r.replacedBy !== 0)
    return fail(ErrorCode.USER_SESSION_DELETED, `session ${r.id} was replaced by session ${r.replacedBy}`);
  if (r.posix && r.connectedRevision > (command.connectedBy ?? Infinity))
    return fail(ErrorCode.PRECONDITION_FAILED, `the client of session ${r.id} has connected again since`);
  const node = command.node;
  if (tx.has("lateAttaches") && isLateResume(r, command.round, node))
    return fail(ErrorCode.NOT_READY, `the client of session ${r.id} has resumed it since`);
  const incarnation = command.nodeIncarnation;
  const rejected = checkNode(tx, node, incarnation);
  if (rejected !== null) return failed(rejected);
  moveIfWaiting(tx, session);
  if (r.frozenBy !== "" && r.posix)
    return fail(ErrorCode.NOT_READY, `session ${r.id} is being transferred (operation ${r.frozenBy})`, {
      sessionId: r.id,
      retryAfterMs: 50,
    });
  if (r.frozenBy !== "")
    return fail(ErrorCode.FROZEN, `session ${r.id} is being transferred (operation ${r.frozenBy})`, {
      owner: tx.store.address(r.owner),
      epoch: r.epoch,
      retryAfterMs: 50,
    });
  const here = r.owner === node && r.ownerIncarnation === incarnation;
  if (!here) {
    const stays = moveProblem(tx, session, node);
    if (stays !== null) return stays;
    moveSession(tx, session, node, incarnation, "its client went there");
  }
  connect(tx, session, command);
  return sessionResult(session);
}

function moveProblem(tx: Tx, session: SessionRow, node: string): v1.ICommandResult | null {
  const r = session.r;
  const details = { owner: tx.store.address(r.owner), epoch: r.epoch };
  const ownerUp = tx.store.nodes.get(r.owner)?.up ?? false;
  if (!ownerUp) return null;
  if (r.posix || r.oneLock) return releaseFirst(tx, session);
  if (r.connected)
    return fail(ErrorCode.NOT_OWNER, `session ${r.id} is owned by ${r.owner}, which is up`, details);
  // The owner may be in the middle of one: it alone knows how far it came.
  if (tx.store.effects.sessionHasAny(r.id))
    return fail(ErrorCode.NOT_OWNER, `${r.owner} still has work to finish for session ${r.id}`, details);
  const target = tx.store.nodes.get(node)?.r;
  if (target?.cordoned || target?.draining)
    return fail(ErrorCode.NOT_OWNER, `node ${node} takes no sessions now`, details);
  return null;
}

/**
 * A POSIX client cannot be sent to another node, nor can a holder of the Locks service. So its session comes to it once the owner has ended what runs (semantics.md P1).
 * The session's id in the rejection says that the wait is short.
 */
function releaseFirst(tx: Tx, session: SessionRow): v1.ICommandResult | null {
  const { id, owner, connected } = session.r;
  if (connected)
    tx.emitSession(EventKind.sessionEnding, owner, session, `the client of session ${id} is at another node`);
  else if (!tx.store.effects.sessionHasAny(id)) return null;
  return fail(ErrorCode.NOT_READY, `${owner} ends what runs of session ${id}`, {
    sessionId: id,
    // An event tells of a disconnect, but none of the last effect.
    retryAfterMs: connected ? 200 : 20,
  });
}

function connect(tx: Tx, session: SessionRow, command: Decoded<v1.IConnectSession>): void {
  const r = session.r;
  if (r.connected) {
    // The owner has not noticed that the earlier connection broke.
    markDisconnected(tx, session);
  }
  closeFragile(tx, session, BULK_CLOSES.disconnected);
  r.connected = true;
  r.connection++;
  if (tx.has("lateAttaches") && command.round > 0) r.resumeRound = command.round;
  r.deadlineMs = 0;
  r.channelSequence = command.channelSequence & 0xffff;
  r.singleCalls = tx.has("unarySessions") && command.singleCalls === true;
  noteReturn(tx, session, "back");
  noteConnected(tx, session);
  tx.emitSession(EventKind.sessionConnected, "", session, `session ${r.id} connected at ${r.owner}`);
}

/**
 * A POSIX client repeats its requests on each new connection. A node that reads an older connection late must not take the session
 * for it: it would write over what the client has written since (semantics.md P1).
 */
function noteConnected(tx: Tx, session: SessionRow): void {
  if (session.r.posix) session.r.connectedRevision = tx.revision;
  tx.touchSession(session);
}

export function noteConnection(tx: Tx, command: Decoded<v1.INoteConnection>): v1.ICommandResult {
  const session = enterSession(tx, command.fence, { whileTakenOver: true });
  if (!(session instanceof SessionRow)) return failed(session);
  noteConnected(tx, session);
  return {};
}

/** What the protocol of a POSIX session needs to know of its client at the next node (semantics.md P1). */
export function setClientRecord(tx: Tx, command: Decoded<v1.ISetClientRecord>): v1.ICommandResult {
  if (!tx.has("clientRecords"))
    return fail(ErrorCode.NOT_SUPPORTED, "not every member of the cluster knows client records yet");
  const session = enterSession(tx, command.fence);
  if (!(session instanceof SessionRow)) return failed(session);
  const bytesMax = tx.has("nfsDelegations") ? limits.largeClientRecordBytesMax : limits.clientRecordBytesMax;
  const problem = bytesProblem("client record", command.record, bytesMax);
  if (problem !== null) return problem;
  session.r.clientRecord = new Uint8Array(command.record);
  tx.touchSession(session);
  return {};
}

/** The owner has lost the client and runs nothing of the session any more. Names the connection: a later one lives. */
export function disconnectSession(tx: Tx, command: Decoded<v1.IDisconnectSession>): v1.ICommandResult {
  const session = enterSession(tx, command.fence, { whileFrozen: true, whileTakenOver: true });
  if (!(session instanceof SessionRow)) return failed(session);
  if (!session.r.connected || session.r.connection !== command.connection)
    return fail(
      ErrorCode.NO_CHANGE,
      `connection ${command.connection} of session ${session.r.id} is not the present one`,
    );
  markDisconnected(tx, session, tx.has("silentClients") ? command.silentMs : 0);
  closeFragile(tx, session, BULK_CLOSES.disconnected);
  endLockWaits(tx, session);
  tx.emitSession(EventKind.sessionDisconnected, "", session, `session ${session.r.id} lost its client`);
  return sessionResult(session);
}

/**
 * The client is done: all its handles are closed. A repeat finds the session unknown, which is the response that it wants:
 * nothing of the session is left, not even stored replies.
 */
export function closeSession(tx: Tx, command: Decoded<v1.ICloseSession>): v1.ICommandResult {
  const session = enterSession(tx, command.fence);
  if (!(session instanceof SessionRow)) return failed(session);
  const result = sessionResult(session);
  noteReturn(tx, session, "back");
  end(tx, session, BULK_CLOSES.closed);
  tx.emitSession(EventKind.sessionClosed, "", session, `session ${session.r.id} closed`);
  return result;
}

/**
 * A client did not come back in time. The command names connection and epoch as they were when the leader looked: a
 * client that came back first wins.
 */
export function expireSession(tx: Tx, command: Decoded<v1.IExpireSession>): v1.ICommandResult {
  const session = tx.store.sessions.byId.get(command.sessionId);
  if (session === undefined)
    return fail(ErrorCode.UNKNOWN_SESSION, `session ${command.sessionId} is unknown`);
  moveIfWaiting(tx, session);
  const r = session.r;
  const same = r.connection === command.connection && r.epoch === command.epoch;
  if (r.connected || !same) return fail(ErrorCode.NO_CHANGE, `session ${r.id} was taken up again`);
  if (tx.nowMs < r.deadlineMs)
    return fail(ErrorCode.NO_CHANGE, `session ${r.id} has ${r.deadlineMs - tx.nowMs} ms left`);
  if (recallReclaims(tx, session)) return reclaimsRecalled();
  const { isOver } = session;
  noteExpiry(tx, session);
  end(tx, session, BULK_CLOSES.expired);
  if (!isOver) tx.emitSession(EventKind.sessionExpired, "", session, `session ${r.id} expired`);
  return {};
}

/** With too many handles for one entry the session stays, unknown to its client, and expires when few are left. */
function end(tx: Tx, session: SessionRow, bulkClose: BulkClose): void {
  if (!closesLater(tx, session, session.liveHandles, bulkClose)) {
    endSession(tx, session, bulkClose.reason, bulkClose.text);
    return;
  }
  const { r } = session;
  markDisconnected(tx, session);
  r.replacedBy = r.id;
  r.frozenBy = "";
  r.deadlineMs = tx.nowMs;
  tx.store.touch(session);
  for (const pending of tx.store.pending.ofSession(r.id))
    finishPending(tx, pending, fail(ErrorCode.CANCELLED, bulkClose.text));
}
