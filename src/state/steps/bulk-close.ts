import { v1 } from "../../wire/index.js";
import { LeaseBit } from "../../wire/lease-state.js";
import { limits } from "../../wire/limits.js";
import type { Store } from "../store.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { SessionRow } from "../tables/sessions.js";
import type { Tx } from "../tx.js";

// Too many handles for one entry are not closed where their connection, server or session ends. The session notes that end,
// which makes their close pending: none can be reclaimed, and the leader names them in batches (due.ts). So no member chooses among them.

const { DISCONNECTED, LOST, CLOSED, EXPIRED } = v1.EndNote.Cause;

/** What an end does to the handles that do not outlive it. */
export interface BulkClose {
  readonly cause: v1.EndNote.Cause;
  readonly reason: "disconnect" | "lost" | "expired";
  readonly text: string;
  survives(store: Store, handle: HandleRow): boolean;
}

/** By what has ended. */
export const BULK_CLOSES = {
  disconnected: {
    cause: DISCONNECTED,
    reason: "disconnect",
    text: "its connection ended, which it does not outlive",
    survives: (store, handle) => SURVIVES[handle.kind](store, handle),
  },
  lost: {
    cause: LOST,
    reason: "lost",
    text: "its server is gone, and it was not persistent",
    survives: (_, handle) => handle.kind === v1.HandleKind.PERSISTENT,
  },
  closed: { cause: CLOSED, reason: "disconnect", text: "its session was closed", survives: () => false },
  expired: {
    cause: EXPIRED,
    reason: "expired",
    text: "its client did not come back in time",
    survives: () => false,
  },
} satisfies Record<string, BulkClose>;

const BY_CAUSE = new Map<unknown, BulkClose>(
  Object.values(BULK_CLOSES).map((bulkClose) => [bulkClose.cause, bulkClose]),
);

/** Whether a handle of each kind outlives its connection (semantics.md A5). */
const SURVIVES: Record<v1.HandleKind, (store: Store, handle: HandleRow) => boolean> = {
  [v1.HandleKind.HANDLE_KIND_UNSPECIFIED]: () => false,
  [v1.HandleKind.PLAIN]: () => false,
  [v1.HandleKind.DURABLE]: durableSurvives,
  [v1.HandleKind.RESILIENT]: () => true,
  [v1.HandleKind.PERSISTENT]: () => true,
};

/** Only with H; and with locks only while W keeps others off the data. */
function durableSurvives(store: Store, handle: HandleRow): boolean {
  const lease = store.leases.of(handle);
  if (lease === undefined || lease.r.breaking || (lease.r.state & LeaseBit.handle) === 0) return false;
  return !handle.hasLocks || (lease.r.state & LeaseBit.write) !== 0;
}

const NOTES_KEPT = 8;

function exceedsEntry(tx: Tx, session: SessionRow, handles: number, bulkClose: BulkClose): boolean {
  const { store } = tx;
  if (handles > limits.closesPerEntryMax) return tx.has("batchedCloses");
  if (!tx.has("lockRecords") || store.handles.lockCount <= limits.lockReleasesPerEntryMax) return false;
  let locks = 0;
  for (const handle of session.handles)
    if (handle.isOpen && !bulkClose.survives(store, handle)) locks += handle.locks.size;
  return locks > limits.lockReleasesPerEntryMax;
}

/** Notes the end if it concerns more handles or locks than one entry releases. False: the caller closes them. */
export function closesLater(tx: Tx, session: SessionRow, handles: number, bulkClose: BulkClose): boolean {
  if (!exceedsEntry(tx, session, handles, bulkClose)) return false;
  const { r } = session;
  const { cause } = bulkClose;
  const earlier = r.ends.at(-1)?.cause === cause ? r.ends.slice(0, -1) : r.ends;
  r.ends = [...earlier, { connection: r.connection, cause }];
  // The causes alternate. What the oldest notes were to close falls to a lost server, which closes as much and deletes nothing.
  if (r.ends.length > NOTES_KEPT) r.ends = r.ends.slice(r.ends[1]?.cause === LOST ? 1 : 2);
  session.sweep = "wanted";
  tx.store.deadlines.schedule(session, tx.nowMs);
  tx.touchSession(session);
  return true;
}

/** The first noted end that an open handle does not outlive; null: none. */
export function pendingCloseOf(store: Store, handle: HandleRow): BulkClose | null {
  if (!handle.isOpen) return null;
  for (const { connection, cause } of handle.session.r.ends) {
    const bulkClose = BY_CAUSE.get(cause);
    if (bulkClose && handle.connection <= (connection ?? 0) && !bulkClose.survives(store, handle))
      return bulkClose;
  }
  return null;
}
