import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { EventKind } from "../events.js";
import { maker } from "../record.js";
import type { SessionRow } from "../tables/sessions.js";
import { fail, type Tx } from "../tx.js";
import { noteEntriesChanged } from "./names.js";

/** A delegation with every field. Events and results share it with the state, so it is replaced and never changed. */
export const delegationOf = maker<v1.IDelegation>(v1.Delegation);

export function addDelegation(tx: Tx, session: SessionRow, delegation: v1.IDelegation): void {
  session.r.delegations = [...session.r.delegations, delegation];
  tx.store.sessions.delegated.add(delegation.share ?? "", delegation.path ?? "", session);
  tx.store.touch(session);
}

export function updateDelegation(
  tx: Tx,
  session: SessionRow,
  delegation: v1.IDelegation,
  change: v1.IDelegation,
): v1.IDelegation {
  const updated = { ...delegationOf(delegation), ...change };
  session.r.delegations = session.r.delegations.map((each) => (each === delegation ? updated : each));
  tx.store.touch(session);
  return updated;
}

/** `isLost`: its owner may not have committed all that it has done. */
export function endDelegation(
  tx: Tx,
  session: SessionRow,
  delegation: v1.IDelegation,
  isLost: boolean,
): void {
  const [share, path] = [delegation.share ?? "", delegation.path ?? ""];
  session.r.delegations = session.r.delegations.filter((each) => each !== delegation);
  tx.store.sessions.delegated.remove(share, path, session);
  tx.store.touch(session);
  if (share === FOR_RECLAIMS) return isLost ? restartTimeouts(tx, session) : undefined;
  if (isLost || delegation.changed) noteEntriesChanged(tx, share, path);
  if (isLost)
    tx.emit(EventKind.delegationLost, "", `the delegation of ${share}:${path} has ended with its owner`, {
      sessionId: session.r.id,
      delegation: delegationOf(delegation),
    });
  tx.wake(share, path, "");
}

/** Asks the owner to commit what it has done under the delegation, and to return it. */
export function recallDelegation(tx: Tx, session: SessionRow, delegation: v1.IDelegation): void {
  if (delegation.recalled) return;
  tx.emit(
    EventKind.delegationRecalled,
    session.r.owner,
    `${delegation.share}:${delegation.path} is recalled`,
    {
      sessionId: session.r.id,
      delegation: updateDelegation(tx, session, delegation, { recalled: true }),
    },
  );
}

/** In place of a share: the delegation is for reclaiming the handles of the session, and of those that it has replaced (deferred-commits.md C14). */
export const FOR_RECLAIMS = "";

/** The session in which the client of this one has gone on; undefined: none that is still there. */
export function successorOf({ store }: Tx, session: SessionRow): SessionRow | undefined {
  let next: SessionRow | undefined = session;
  while (next?.client === session.client && !next.isOver) {
    if (next.r.replacedBy === 0) return next;
    next = store.sessions.byId.get(next.r.replacedBy);
  }
  return undefined;
}

/**
 * Before a disconnected handle of this session ends or goes elsewhere for want of a reclaim. True: it may have been reclaimed
 * under a delegation, which is recalled, and the command has to come again.
 */
export function recallReclaims(tx: Tx, session: SessionRow, unlessOf?: SessionRow): boolean {
  const holder = successorOf(tx, session);
  const delegation = holder?.r.delegations.find(({ share }) => share === FOR_RECLAIMS);
  if (holder === undefined || delegation === undefined || holder === unlessOf) return false;
  recallDelegation(tx, holder, delegation);
  return true;
}

export function reclaimsRecalled(): v1.ICommandResult {
  return fail(ErrorCode.NOT_READY, "reclaims recalled", { retryAfterMs: 20 });
}

/** The client may have had any of these handles in hand until now, and gets its full timeout for each again (semantics.md A7). */
function restartTimeouts(tx: Tx, holder: SessionRow): void {
  for (const session of tx.store.sessions.ofClient(holder.client)) {
    if (successorOf(tx, session) !== holder) continue;
    const { r } = session;
    r.disconnects = r.disconnects.map(({ connection }) => ({ connection: connection ?? 0, atMs: tx.nowMs }));
    if (!r.connected) r.deadlineMs = tx.nowMs + Math.max(r.timeoutMs, r.handleTimeoutMaxMs);
    tx.touchSession(session);
  }
}

/** Delegations end with their session's connection. */
export function endDelegations(tx: Tx, session: SessionRow, isLost: boolean): void {
  for (const delegation of session.r.delegations) endDelegation(tx, session, delegation, isLost);
}
