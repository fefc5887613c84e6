import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { EventKind } from "../events.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { SessionRow } from "../tables/sessions.js";
import { fail, type Tx } from "../tx.js";
import { deliverBreak, followHandle } from "./lease-rows.js";
import { noteWriterGone } from "./write-barriers.js";
import { releaseSole } from "./sole.js";

/**
 * Puts a disconnected handle into its client's hand again, in whichever of the client's sessions asks: a new volatile id,
 * no deadline, and the break that was stored meanwhile goes out now.
 */
export function resumeHandle(
  tx: Tx,
  session: SessionRow,
  handle: HandleRow,
  options: { readonly keepReplayEligible: boolean; readonly volatileId?: number },
): v1.ICommandResult | null {
  if (handle.session !== session) {
    if (tx.store.effects.ofHandle(handle.id).length > 0)
      return fail(ErrorCode.FILE_NOT_AVAILABLE, "an effect of this handle is still being resolved", {
        retryAfterMs: 100,
      });
    rehome(tx, handle, session);
  }
  handle.connection = session.r.connection;
  // Its new connection has deferred nothing, and may never hear of a recall that was sent before.
  releaseSole(tx, handle);
  handle.forgotten = false;
  handle.volatileId = options.volatileId ?? tx.store.nextHandleNumber();
  if (!options.keepReplayEligible) handle.replayEligible = false;
  tx.touchHandle(handle);
  tx.emitHandle(EventKind.handleResumed, "", handle, `${handle.share}:${handle.path} resumed`);
  const lease = tx.store.leases.of(handle);
  if (lease !== undefined) deliverBreak(tx, lease);
  tx.wakeHandle(handle);
  return null;
}

/** A handle of another session of the client goes on in this one. */
export function rehome(tx: Tx, handle: HandleRow, session: SessionRow): void {
  const from = handle.session;
  noteWriterGone(tx, handle);
  from.handles.delete(handle);
  from.indexed?.delete(handle);
  if (handle.kind !== v1.HandleKind.PERSISTENT) {
    from.fragile--;
    session.fragile++;
  }
  handle.session = session;
  session.handles.add(handle);
  tx.store.handles.traitIndexes.regroup(handle);
  followHandle(tx, handle, session.client);
  session.handleTimeoutMinMs = Math.min(session.handleTimeoutMinMs, handle.timeoutMs);
  if (handle.timeoutMs > session.r.handleTimeoutMaxMs) {
    session.r.handleTimeoutMaxMs = handle.timeoutMs;
    tx.touchSession(session);
  }
}
