/** A node that catches up by a Raft snapshot gets no events for the entries in it. It learns from the state what they would have said. */
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { isUnrecorded } from "../commit/local.js";
import { releaseSole } from "../commit/sole.js";
import type { NodeCore } from "../core.js";
import { dropHandle, modeChanged } from "../files/handles.js";
import { idKey } from "../ids.js";
import type { OpenHandle, OwnedSession } from "./sessions.js";

/**
 * Handles of the session may have been closed, and other clients may have their files by now. Leases may have been
 * granted too, so the next write asks the state, and sole handles and delegations may have been recalled.
 */
export async function resyncSession(core: NodeCore, session: OwnedSession): Promise<void> {
  if (session.handles.size === 0 && session.channels.size === 0) return;
  const unrecorded = new Set([...session.handles.values()].filter((handle) => isUnrecorded(core, handle)));
  const result = await core.options.coordinator.query({ stale: true, sessionId: session.id });
  for (const delegation of result.sessions?.[0]?.delegations ?? [])
    core.delegations.recalled(session.id, delegation);
  const open = (result.handles ?? []).filter(({ state }) => IN_PLACE.has(state ?? 0));
  for (const record of open) {
    if (record.recalled) void releaseSole(core, record);
    if (record.state === v1.HandleState.HANDLE_OPEN)
      modeChanged(session.handles.get(idKey(record.id)), record);
  }
  const keys = new Set(open.map(({ id }) => idKey(id)));
  for (const handle of session.handles.values()) {
    handle.openFile.leaseGrants += 1;
    if (!keys.has(handle.key) && !unrecorded.has(handle) && !isUnrecorded(core, handle))
      void loseHandle(core, handle);
  }
  for (const lease of result.leases ?? []) repeatBreak(session, lease);
}

/** A client that caches makes no call that could fail, so it is told of a close. It finds a handle that has moved by itself. */
async function loseHandle(core: NodeCore, handle: OpenHandle): Promise<void> {
  const isOwnClose = handle.closing > 0 && !handle.forced;
  dropHandle(core, handle);
  if (isOwnClose) return;
  const handleId = handle.record.id ?? null;
  const { handles, error } = await core.options.coordinator.query({ stale: true, handleId });
  const isClosed = error ? error.code === ErrorCode.UNKNOWN_HANDLE : !IN_PLACE.has(handles?.[0]?.state ?? 0);
  if (isClosed) handle.session.notify({ handleClosed: handleId });
}

/**
 * Sends a lease's latest break again, since its event may have been lost. A break that needs no acknowledgment has left only a
 * lease without caching. Both protocols drop a break whose epoch they have seen.
 */
function repeatBreak(session: OwnedSession, lease: v1.ILeaseRecord): void {
  const { clientGuid = null, key = null, state = 0, epoch = 0, version = 0, breaking, stored } = lease;
  if (breaking ? stored : state) return;
  const breakTo = breaking ? (lease.breakToRequested ?? 0) : 0;
  const ackRequired = Boolean(breaking);
  session.notify({ leaseBreak: { clientGuid, key, current: state, breakTo, epoch, ackRequired, version } });
}

/** The client has a pending handle whose create was acknowledged early. */
const IN_PLACE: ReadonlySet<v1.HandleState> = new Set([
  v1.HandleState.HANDLE_OPEN,
  v1.HandleState.HANDLE_PENDING,
]);
