// Who gets a named lock, and what remains of a holder (semantics.md F11).

import { limits } from "../../wire/limits.js";
import type { LockName } from "../../wire/named-locks.js";
import { EventKind } from "../events.js";
import type { Id } from "../ids.js";
import { mustPassOn } from "../rules/passing.js";
import type { Store } from "../store.js";
import type { HandleRecord } from "../tables/handle-row.js";
import { type ClaimRow, EndedHolderRow, type NamedLock } from "../tables/named-locks.js";
import type { ClusterRecord } from "../tables/records.js";
import type { SessionRow } from "../tables/sessions.js";
import type { Tx } from "../tx.js";
import { supports } from "../versions.js";
import { handleOfClaim, sessionOfClaim } from "./claim-records.js";
import { isLockedByFile } from "./lock-files.js";

/** The claim's timeout begins again, and an expiry that was proposed before is void. */
export function touchClaim(tx: Tx, claim: ClaimRow): void {
  claim.r.changedMs = tx.nowMs;
  claim.r.changedRevision = tx.revision;
  tx.store.touch(claim);
}

/** Grants the lock to the first waiters, as far as it admits them. `asking`: the claim whose caller gets this command's result. */
export function grantNext(tx: Tx, { share, name }: LockName, asking?: ClaimRow): void {
  const { namedLocks, cluster } = tx.store;
  if (cluster.r.grantWait !== null) return;
  const lock = namedLocks.lockOf(share, name);
  const twin = twinOf(tx, share, name);
  if (lock !== undefined && !twin?.holders.size) grantWaiters(tx, lock, asking);
  if (twin !== undefined && !lock?.holders.size) grantWaiters(tx, twin, asking);
}

function grantWaiters(tx: Tx, lock: NamedLock, asking: ClaimRow | undefined): void {
  const { namedLocks, cluster } = tx.store;
  if (nextOf(lock) === undefined || isLockedByFile(tx, lock.share, lock.name)) return;
  for (let claim = nextOf(lock); claim !== undefined; claim = nextOf(lock)) {
    namedLocks.grantFirst(lock, tx.revision + cluster.r.tokenOffset);
    touchClaim(tx, claim);
    tx.changedLocks.push(claim.r);
    if (claim !== asking) tellWaiter(tx, claim, "a waiter has got its named lock");
  }
}

/** Claims from cluster version 14 may still have the former lock share in their name. They and the plain ones exclude each other. */
function twinOf({ store }: Tx, share: string, name: string): NamedLock | undefined {
  const former = formerLockShare(store.cluster.r);
  if (former === "" || (share !== "" && share !== former)) return undefined;
  return store.namedLocks.lockOf(share === "" ? former : "", name);
}

/** The share whose named locks are those with plain names, as they were at cluster version 13. Empty: there is none. */
export function formerLockShare(cluster: ClusterRecord): string {
  return supports(cluster, "formerLockShare") ? cluster.lockShare : "";
}

/** The first waiter, if the holders admit it. */
function nextOf({ holders, queue }: NamedLock): ClaimRow | undefined {
  const [first] = queue;
  const [holder] = holders;
  return holder === undefined || (holder.r.shared && first?.r.shared) ? first : undefined;
}

export function grantAfterLockFiles(tx: Tx): void {
  for (let file = tx.lockFiles.shift(); file !== undefined; file = tx.lockFiles.shift()) {
    grantNext(tx, file);
    grantNext(tx, { share: "", name: file.name });
  }
}

export function tellWaiter(tx: Tx, { r }: ClaimRow, text: string): void {
  tx.emit(EventKind.lockWaitEnded, r.node, text, { handleId: r.id });
}

export function removeClaim(tx: Tx, claim: ClaimRow): void {
  if (claim.r.token !== 0) mustPassOn(tx);
  tx.store.namedLocks.remove(claim);
  tx.store.drop(claim);
  if (claim.r.token !== 0) tx.changedLocks.push(claim.r);
  grantNext(tx, claim.r);
}

/** A late or repeated request of this holder finds this record instead of a free lock. */
export function rememberEnd({ store, nowMs }: Tx, id: Id): void {
  const row = new EndedHolderRow(store.nextHandleNumber(), id, nowMs + limits.endedHolderMs);
  store.namedLocks.ended.set(id, row);
  store.touch(row);
}

/** Ends a claim that its holder has not released, and returns it as operators see it. */
export function takeAway(
  tx: Tx,
  claim: ClaimRow,
  why: string,
  kind: EventKind = EventKind.lockClosed,
): HandleRecord {
  const handle = tellOperators(tx, claim, kind, `was lost: ${why}`);
  rememberEnd(tx, claim.id);
  removeClaim(tx, claim);
  return handle;
}

/** Asks a holder to release its lock. With `force` it is renewed no more, and keeps the lock until it releases it or times out. */
export function recallClaim(tx: Tx, claim: ClaimRow, force: boolean, how: string): void {
  if (force ? claim.r.revoked : claim.r.recalled) return;
  claim.r.recalled = true;
  claim.r.revoked = force;
  tx.store.touch(claim);
  tellOperators(tx, claim, EventKind.lockRecalled, `was ${how}`);
}

function tellOperators(tx: Tx, { r }: ClaimRow, kind: EventKind, what: string): HandleRecord {
  const handle = handleOfClaim(r, sessionOfClaim(tx.store, r));
  const { sessionId, id: handleId, share, path } = handle;
  tx.emit(kind, "", `lock ${share}:/${path} ${what}`, { sessionId, handleId, handle });
  return handle;
}

export function hasNoFiles({ effects }: Store, { r, liveHandles }: SessionRow): boolean {
  return liveHandles === 0 && r.delegations.length === 0 && r.frozenBy === "" && !effects.sessionHasAny(r.id);
}
