import { type Decoded, orEmpty } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { sameBytes } from "../../wire/same-bytes.js";
import { EventKind } from "../events.js";
import { EMPTY, idOf } from "../ids.js";
import { grantWaitProblem } from "../steps/grant-wait.js";
import { outsiderProblem } from "../steps/groups.js";
import {
  formerLockShare,
  grantNext,
  hasNoFiles,
  recallClaim,
  rememberEnd,
  removeClaim,
  takeAway,
  tellWaiter,
  touchClaim,
} from "../steps/named-locks.js";
import { reownSessions } from "../steps/ownership.js";
import { type ClaimRecord, ClaimRow } from "../tables/named-locks.js";
import { fail, type Tx } from "../tx.js";
import { guidProblem, printable, type Problem, reasonProblem, shareProblem } from "../validate.js";

/** Takes a named lock, or a place in its queue (semantics.md F11). */
export function acquireLock(tx: Tx, command: Decoded<v1.IAcquireLock>): v1.ICommandResult {
  const asked = orEmpty(command.claim, v1.LockClaimRecord);
  const { namedLocks } = tx.store;
  const problem =
    versionProblem(tx) ??
    guidProblem("holder id", asked.id) ??
    (command.outsider ? outsiderProblem(tx, asked.name) : null);
  if (problem !== null) return problem;
  const id = idOf(asked.id);
  const known = namedLocks.claims.get(id);
  if (namedLocks.ended.has(id) || namedLocks.ended.has(idOf(asked.processId)) || known?.r.revoked)
    return fail(
      ErrorCode.PRECONDITION_FAILED,
      `this holder has released or lost lock ${printable(asked.name)}`,
      {
        next: "acquire it as a new holder",
      },
    );
  const claim = known ?? addClaim(tx, asked);
  if (!(claim instanceof ClaimRow)) return claim;
  const { r } = claim;
  if (r.shared !== asked.shared || r.value !== asked.value)
    return fail(
      ErrorCode.REQUEST_MISMATCH,
      `this holder has asked for lock ${printable(r.name)} in the other mode, or with another value`,
      {
        next: "draw a new holder",
      },
    );
  namedLocks.setAway(claim, false);
  r.node = asked.node;
  touchClaim(tx, claim);
  if (command.endsOrphans) endOrphans(tx, r);
  grantNext(tx, r, claim);
  if (r.token !== 0 || command.waits)
    return { namedLock: { token: r.token, timeoutMs: r.timeoutMs, waits: r.token === 0 } };
  removeClaim(tx, claim);
  return (
    grantWaitProblem(tx, "locks", ErrorCode.LOCK_NOT_GRANTED) ??
    fail(ErrorCode.LOCK_NOT_GRANTED, `lock ${printable(r.name)} is held by another client`, {
      next: "holdfast locks shows the holder",
    })
  );
}

function versionProblem(tx: Tx): Problem {
  if (tx.has("locksByName")) return null;
  return fail(ErrorCode.UNSUPPORTED_VERSION, "named locks are files below cluster version 14");
}

function addClaim(tx: Tx, asked: ClaimRecord): ClaimRow | v1.ICommandResult {
  const { store } = tx;
  const problem =
    (asked.share === "" ? null : shareProblem(store.share(asked.share), asked.share)) ?? fullProblem(tx);
  if (problem !== null) return problem;
  if ((store.namedLocks.lockOf(asked.share, asked.name)?.queue.length ?? 0) >= limits.waitersPerNameMax)
    return fail(
      ErrorCode.LIMIT_EXCEEDED,
      `at most ${limits.waitersPerNameMax} callers wait for one named lock`,
      {
        next: "try again later",
      },
    );
  const claim = new ClaimRow(asked);
  const { r } = claim;
  if (r.share === formerLockShare(store.cluster.r)) r.share = "";
  r.number = store.nextHandleNumber();
  r.token = 0;
  r.away = false;
  r.recalled = false;
  r.revoked = false;
  r.openedMs = tx.nowMs;
  const session = store.sessions.byId.get(r.sessionId)?.r;
  if (session?.principal !== r.principal || !sameBytes(session.clientGuid, r.clientGuid)) {
    r.sessionId = 0;
    r.clientGuid = EMPTY;
  } else if (tx.has("claimNames")) r.clientName ||= session.clientName;
  store.namedLocks.add(claim);
  return claim;
}

function fullProblem({ store }: Tx): Problem {
  const { claims, ended } = store.namedLocks;
  if (claims.size + ended.size < limits.lockHoldersMax) return null;
  return fail(
    ErrorCode.LIMIT_EXCEEDED,
    `named locks have ${limits.lockHoldersMax} holders, waiters and holders of the last minute, which is the limit`,
    { next: "release locks, or take them less often" },
  );
}

/** A program with an identity has started again, and need not wait for the timeout of its former run (semantics.md A9). */
function endOrphans(tx: Tx, own: ClaimRecord): void {
  const { namedLocks, sessions } = tx.store;
  if (own.sessionId === 0) return;
  const isOrphan = ({ r }: ClaimRow) =>
    r.sessionId !== own.sessionId &&
    r.principal === own.principal &&
    sameBytes(r.clientGuid, own.clientGuid) &&
    !sessions.byId.get(r.sessionId)?.r.connected;
  const orphans = [...(namedLocks.lockOf(own.share, own.name)?.holders ?? [])].filter(isOrphan);
  for (const orphan of orphans.sort((a, b) => a.r.number - b.r.number))
    takeAway(tx, orphan, "its program has started again");
}

/** Ends a holder, whether it has the lock, waits for it, or has a request that is still on its way. */
export function releaseLock(tx: Tx, command: Decoded<v1.IReleaseLock>): v1.ICommandResult {
  const { claims, ended } = tx.store.namedLocks;
  const id = idOf(command.id);
  const claim = claims.get(id);
  if (ended.has(id)) return {};
  const problem =
    versionProblem(tx) ?? guidProblem("holder id", command.id) ?? (claim ? null : fullProblem(tx));
  if (problem !== null) return problem;
  if (!command.settled) rememberEnd(tx, id);
  if (claim === undefined) return {};
  if (claim.r.token === 0) tellWaiter(tx, claim, "a waiter for a named lock was released");
  removeClaim(tx, claim);
  return {};
}

/** The caller of a waiter has gone. If it has died, a lock that it got now would be lost to all others for its timeout. */
export function leaveLockQueue(tx: Tx, command: Decoded<v1.ILeaveLockQueue>): v1.ICommandResult {
  const claim = unchangedClaim(tx, command);
  if (claim === undefined || claim.r.token !== 0) return changedMeanwhile();
  tx.store.namedLocks.setAway(claim, true);
  touchClaim(tx, claim);
  // The caller may have been a late copy of a call that still waits.
  tellWaiter(tx, claim, "a waiter for a named lock has gone");
  grantNext(tx, claim.r);
  return {};
}

/** The leader has heard of no renewal for the claim's timeout. A waiter loses only its place, and may ask again. */
export function expireLockClaim(tx: Tx, command: Decoded<v1.IExpireLockClaim>): v1.ICommandResult {
  const claim = unchangedClaim(tx, command);
  if (claim === undefined) return changedMeanwhile();
  const { token, away, timeoutMs } = claim.r;
  if (token === 0 && !away) tellWaiter(tx, claim, "a waiter for a named lock has timed out");
  if (token === 0) removeClaim(tx, claim);
  else takeAway(tx, claim, `its holder was silent for ${timeoutMs} ms`, EventKind.lockExpired);
  return {};
}

function unchangedClaim(tx: Tx, { id, changedRevision }: Decoded<v1.IExpireLockClaim>): ClaimRow | undefined {
  const claim = tx.store.namedLocks.claims.get(idOf(id));
  return claim?.r.changedRevision === changedRevision ? claim : undefined;
}

function changedMeanwhile(): v1.ICommandResult {
  return fail(ErrorCode.NO_CHANGE, "the claim has changed or ended meanwhile");
}

/** The record of the process keeps its late requests from taking a lock that nobody would release. */
export function endLockProcess(tx: Tx, { processId }: Decoded<v1.IEndLockProcess>): v1.ICommandResult {
  const { byProcess, ended } = tx.store.namedLocks;
  const id = idOf(processId);
  const claims = [...(byProcess.get(id) ?? [])].slice(0, limits.claimsEndedPerEntry);
  const problem =
    versionProblem(tx) ?? guidProblem("process id", processId) ?? (claims[0] ? null : fullProblem(tx));
  if (problem !== null) return problem;
  if (!ended.has(id)) rememberEnd(tx, id);
  // The latest first: a waiter may stand behind a holder of its own process.
  for (const claim of claims.reverse())
    if (claim.r.token === 0) removeClaim(tx, claim);
    else takeAway(tx, claim, "its holder's process has ended", EventKind.lockExpired);
  return {};
}

/** A revoked holder keeps the lock until it releases it or times out, so its successor never overlaps with it. */
export function recallLock(tx: Tx, command: Decoded<v1.IRecallLock>): v1.ICommandResult {
  const { share, name, token, force, reason, requestedBy } = command;
  const problem = versionProblem(tx) ?? reasonProblem(command);
  if (problem !== null) return problem;
  const lock = tx.store.namedLocks.lockOf(share, name);
  const holders = [...(lock?.holders ?? [])].filter(({ r }) => r.token <= token);
  if (holders.length === 0)
    return fail(ErrorCode.NO_CHANGE, `that holder no longer has lock ${printable(name)}`);
  if (lock?.queue.length === 0) return fail(ErrorCode.NO_CHANGE, `lock ${printable(name)} has no waiter`);
  const how = `${force ? "revoked" : "recalled"}${requestedBy && ` by ${requestedBy}`}${reason && `: ${reason}`}`;
  for (const claim of holders.sort((a, b) => a.r.number - b.r.number)) recallClaim(tx, claim, force, how);
  return {};
}

export function forgetLockHolders({ store, nowMs }: Tx): v1.ICommandResult {
  const { ended } = store.namedLocks;
  let left = limits.holdersForgottenPerEntry;
  for (const holder of ended.values()) {
    if (holder.untilMs > nowMs || left-- === 0) break;
    ended.delete(holder.id);
    store.drop(holder);
  }
  return {};
}

/** A fence keeps a node's late writes from the storage. A session without files has none to fear. */
export function moveLockSessions(tx: Tx, command: Decoded<v1.IMoveLockSessions>): v1.ICommandResult {
  const { nodes, sessions } = tx.store;
  const node = nodes.get(command.node);
  if (!node?.up || node.r.incarnation !== command.incarnation || !tx.has("locksByName"))
    return fail(ErrorCode.NO_CHANGE, `that run of ${printable(command.node)} is over`);
  const movable = [...new Set(command.sessionIds)]
    .flatMap((id) => sessions.byId.get(id) ?? [])
    .filter((session) => session.r.owner === node.r.name && hasNoFiles(tx.store, session));
  reownSessions(tx, node, null, `${node.r.name} has lost its lease`, movable);
  return {};
}
