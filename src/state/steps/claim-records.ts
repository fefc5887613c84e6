// Operators list, move and close a claim to a named lock as they do a handle.

import { v1 } from "../../wire/index.js";
import { BUILT_IN_SHARE, LOCKED_BYTE, lockPath } from "../../wire/named-locks.js";
import { maker } from "../record.js";
import type { Store } from "../store.js";
import type { HandleRecord } from "../tables/handle-row.js";
import type { ClaimRecord } from "../tables/named-locks.js";
import { type SessionRecord, sessionRecord } from "../tables/sessions.js";

const handleRecord = maker<v1.IHandleRecord>(v1.HandleRecord);

/** The cluster gives no session such an id, and a protocol that chooses one draws it at random. */
const FIRST_STAND_IN_ID = 2 ** 52;

/** A holder of the Locks service has no session, and a program's may have ended. Such a claim gets a record that stands in. */
export function sessionOfClaim(store: Store, claim: ClaimRecord): SessionRecord {
  const { sessionId, number, principal, clientName, clientAddress, node, away } = claim;
  return (
    store.sessions.byId.get(sessionId)?.r ??
    sessionRecord({
      id: FIRST_STAND_IN_ID + number,
      principal,
      clientName,
      clientAddress,
      owner: node,
      connected: !away,
    })
  );
}

export function handleOfClaim(claim: ClaimRecord, session: SessionRecord): HandleRecord {
  const { id, principal, timeoutMs, openedMs, changedRevision } = claim;
  return handleRecord({
    id,
    sessionId: session.id,
    principal,
    share: claim.share || BUILT_IN_SHARE,
    path: lockPath(claim.name),
    state: claim.token === 0 ? v1.HandleState.HANDLE_PENDING : v1.HandleState.HANDLE_OPEN,
    kind: v1.HandleKind.PERSISTENT,
    locksOnly: true,
    connected: session.connected,
    locks: claim.token === 0 ? [] : [{ ...LOCKED_BYTE, exclusive: !claim.shared }],
    timeoutMs,
    openedMs,
    changedRevision,
  });
}
