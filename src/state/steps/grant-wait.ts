/**
 * After a restore or a recovery, the lost part of the log may have given any lock or key to anybody. So every holding ends, and
 * nothing is granted until the longest timeout and the longest lease have passed (semantics.md F14).
 */
import { ErrorCode } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { EventKind } from "../events.js";
import { grantWaitLeftMs, type Granted, RESUME_GRANTS } from "../rules/grant-wait.js";
import { fail, type Tx } from "../tx.js";
import type { Problem } from "../validate.js";
import { grantNext, removeClaim, takeAway } from "./named-locks.js";

/** The caller ends the incarnations of the servers, and with them their hold on keys. */
export function beginGrantWait(tx: Tx): void {
  const { cluster, namedLocks, keys } = tx.store;
  cluster.r.grantWait = {
    locksUntilMs: tx.nowMs + limits.handleTimeoutMsMax,
    keysUntilMs: tx.nowMs + limits.serverLeaseMsMax,
  };
  // A server that this state does not know must not register the incarnation with which it got its keys.
  cluster.r.forgottenRevision = tx.revision;
  // A holder that the state knows may have had a successor, so not even its renewal is safe.
  for (const claim of [...namedLocks.claims.values()])
    if (claim.r.token === 0) removeClaim(tx, claim);
    else takeAway(tx, claim, "the cluster has lost a part of its history");
  // No server can save an orphan from its timeout meanwhile.
  for (const key of keys.byName.values()) {
    if (key.deadlineMs === 0) continue;
    key.deadlineMs += limits.serverLeaseMsMax;
    tx.store.touch(key);
  }
}

export function endGrantWait(tx: Tx, why: string): void {
  const { cluster, namedLocks } = tx.store;
  cluster.r.grantWait = null;
  tx.emit(EventKind.cluster, "", `named locks are granted again${why}`);
  for (const { r } of [...namedLocks.claims.values()]) grantNext(tx, r);
}

export function endGrantWaitIfOver(tx: Tx): void {
  const { r } = tx.store.cluster;
  if (r.grantWait !== null && grantWaitLeftMs(r, "locks", tx.nowMs) === 0) endGrantWait(tx, "");
}

export function grantWaitProblem(tx: Tx, what: Granted, code = ErrorCode.NOT_READY): Problem {
  const leftMs = grantWaitLeftMs(tx.store.cluster.r, what, tx.nowMs);
  if (leftMs === 0) return null;
  const text = `the cluster was restored or recovered, and grants no ${what} for ${Math.ceil(leftMs / 1_000)} s more`;
  return fail(code, text, { next: RESUME_GRANTS, retryAfterMs: 500 });
}
