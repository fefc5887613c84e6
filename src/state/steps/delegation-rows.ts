import { v1 } from "../../wire/index.js";
import { EventKind } from "../events.js";
import { maker } from "../record.js";
import type { SessionRow } from "../tables/sessions.js";
import type { Tx } from "../tx.js";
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
  if (isLost || delegation.changed) noteEntriesChanged(tx, share, path);
  if (isLost)
    tx.emit(EventKind.delegationLost, "", `the delegation of ${share}:${path} has ended with its owner`, {
      sessionId: session.r.id,
      delegation: delegationOf(delegation),
    });
  tx.wake(share, path, "");
}

/** Delegations end with their session's connection. */
export function endDelegations(tx: Tx, session: SessionRow, isLost: boolean): void {
  for (const delegation of session.r.delegations) endDelegation(tx, session, delegation, isLost);
}
