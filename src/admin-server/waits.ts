import type { RejectedOpen } from "../filenode/files/rejected-opens.js";
import type { SessionRecord, StateView } from "../state/index.js";
import { decodeCommand } from "../wire/decoded.js";
import { domainClientOf } from "../wire/domain-client.js";
import { v1 } from "../wire/index.js";
import { LOCKED_BYTE } from "../wire/named-locks.js";
import { rewordEvent } from "../wire/reword.js";

const HOLDERS_SHOWN = 8;
/** The list has no pages. */
const LOCK_WAITS_SHOWN = 2_000;

/**
 * Blocked clients and the holders that block them: calls blocked in the log, and opens that this node rejected and that are
 * being retried. `nowMs` is of this node's monotonic clock, as are the times of `rejected`.
 */
export function listWaits(
  state: StateView,
  rejected: readonly RejectedOpen[],
  nowMs: number,
  clusterTimeMs: number,
): v1.IListWaitsReply {
  const shares = state.cluster().shares.map(({ name }) => name ?? "");
  const parked = [...state.pending()].map((pending) => {
    const { sessionId, share, path, fileId, waitsFor } = pending;
    const [element] = decodeCommand(pending.command).lock?.elements ?? [];
    // The log has no time for a blocked call, but the handle of a file's lock was opened for this wait.
    const handle = element && state.handle(pending.handleId);
    return {
      ...waiter(state, sessionId),
      ...(element && {
        lock: { offset: element.offset, length: element.length, exclusive: element.exclusive },
        clientName: state.session(sessionId)?.clientName ?? "",
      }),
      ...(handle?.locksOnly && { sinceMs: ageOf(handle, clusterTimeMs) }),
      share,
      path,
      why: rewordEvent(waitsFor, shares),
      holders: holders(state, share, fileId || path || "", sessionId),
    };
  });
  const asking = rejected.map(({ sessionId, share, path, why, firstMs, times }) => ({
    ...waiter(state, sessionId),
    share,
    path,
    why,
    times,
    sinceMs: Math.round(nowMs - firstMs),
    holders: holders(state, share, path, sessionId),
  }));
  // A rejected client without holders has merely not retried yet.
  return {
    waits: [
      ...parked,
      ...lockWaits(state, clusterTimeMs),
      ...asking.filter((wait) => wait.holders.length > 0),
    ],
  };
}

/** The waiters for named locks, in the order of their turns. */
function lockWaits(state: StateView, clusterTimeMs: number): v1.IWait[] {
  const waits: v1.IWait[] = [];
  for (const claim of state.lockClaims()) {
    if (claim.token !== 0 || claim.away) continue;
    const { handle, session } = state.claimAsHandle(claim);
    const { share, path } = handle;
    const held: v1.IWaitHolder[] = [];
    for (const holder of state.lockHolders(claim)) {
      const its = state.claimAsHandle(holder).session;
      if (held.push({ handleId: holder.id, sessionId: its.id, who: nameOf(its) }) === HOLDERS_SHOWN) break;
    }
    const wait = {
      sessionId: session.id,
      who: nameOf(session),
      clientName: session.clientName,
      lock: { ...LOCKED_BYTE, exclusive: !claim.shared },
      share,
      path,
      why: `a lock on ${share}:${path}`,
      sinceMs: ageOf(claim, clusterTimeMs),
      holders: held,
    };
    if (waits.push(wait) === LOCK_WAITS_SHOWN) break;
  }
  return waits;
}

function ageOf({ openedMs }: { readonly openedMs: number }, clusterTimeMs: number): number {
  return Math.max(0, Math.round(clusterTimeMs - openedMs));
}

function waiter(state: StateView, sessionId: number): { sessionId: number; who: string } {
  return { sessionId, who: nameOf(state.session(sessionId)) };
}

/** The session's authenticated user, or else its client name. */
export function nameOf(session: SessionRecord | undefined): string {
  const { principal, clientName, id } = session ?? {};
  const person = principal && principal !== "anonymous" ? principal.replace(/^user:/, "") : "";
  return domainClientOf(session)?.user || person || clientName || `session ${id ?? "?"}`;
}

function holders(state: StateView, share: string, file: string, except: number): v1.IWaitHolder[] {
  const found: v1.IWaitHolder[] = [];
  for (const handle of state.handlesOfFile(share, file)) {
    const sessionId = handle.sessionId;
    if (handle.state === v1.HandleState.HANDLE_CLOSED || handle.pendingId || sessionId === except) continue;
    if (handle.locksOnly && handle.locks.length === 0) continue;
    found.push({ handleId: handle.id, sessionId, who: nameOf(state.session(sessionId)) });
    if (found.length === HOLDERS_SHOWN) break;
  }
  return found;
}
