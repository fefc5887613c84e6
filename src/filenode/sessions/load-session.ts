import { sleep } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { resolve } from "../effects/runs.js";
import { fenceTakenOver } from "./fence-takeover.js";
import { dropHandle, dropHandles, modeChanged } from "../files/handles.js";
import { idKey } from "../ids.js";
import { OwnedSession } from "./sessions.js";
import { releaseSole } from "../commit/sole.js";
import { isUnrecorded } from "../commit/local.js";

const TAKEOVER_RETRY_MS = 200;

/**
 * Loads a session that this node owns into its tables. Handles are added one by one when the client
 * reconnects them. If it was inherited, what its former owner left pending is resolved before the session can
 * be used.
 */
export function loadSession(core: NodeCore, record: v1.ISessionRecord): OwnedSession {
  const id = record.id ?? 0;
  const present = core.sessions.get(id);
  if (present !== undefined && present.epoch === (record.epoch ?? 0) && !present.gone) {
    dropHandles(core, present);
    core.delegations.forget(present);
    present.record = record;
    present.connection = record.connection ?? 0;
    return present;
  }
  if (present !== undefined) dropSession(core, present);
  const session = new OwnedSession(record, core.node, core.options.lease.incarnation);
  core.sessions.set(id, session);
  if (record.previousOwner && !record.connected) core.pauses.arrived(id, session.epoch);
  if (inherited(core, record)) {
    session.ready = untilTakenOver(core, session);
  }
  return session;
}

/** The session that the log has connected for a client; throws NOT_READY when that connection is over already. */
export function connectedSession(core: NodeCore, id: number, connection: number): OwnedSession {
  const session = core.sessions.get(id);
  if (session?.connection === connection) return session;
  throw new HoldfastError(ErrorCode.NOT_READY, `session ${id} has ended this connection meanwhile`, {
    node: core.node,
    retryAfterMs: 100,
  });
}

/**
 * Events were lost: handles of the session may have been closed, and other clients may have their files by
 * now. Leases may have been granted too, so the next write asks the state, and sole handles and delegations may have been
 * recalled.
 */
export async function dropClosed(core: NodeCore, session: OwnedSession): Promise<void> {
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
      dropHandle(core, handle);
  }
  for (const lease of result.leases ?? []) repeatBreak(session, lease);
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

/** Forgets a session: it is owned elsewhere, or ended. What runs on it fails at its next lease check. */
export function dropSession(core: NodeCore, session: OwnedSession): void {
  session.gone = true;
  core.pending.sessionLeft(session.id);
  core.delegations.forget(session);
  dropHandles(core, session);
  if (core.sessions.get(session.id) !== session) return;
  core.sessions.delete(session.id);
  core.pauses.left(session.id);
}

// A session without effects is ready at once in the state; only a fence may still be wanted.
function inherited(core: NodeCore, record: v1.ISessionRecord): boolean {
  return record.takenOver === true || (core.options.fence === "copy-on-takeover" && !!record.previousOwner);
}

// Hung storage or a leaderless log recovers eventually; until then the session stays closed.
async function untilTakenOver(core: NodeCore, session: OwnedSession): Promise<void> {
  while (!session.gone) {
    try {
      return await takeOver(core, session);
    } catch (error) {
      core.options.runtime.log.warn(
        { session: session.id, error: String(error) },
        "takeover is not possible yet",
      );
      await sleep(core.options.runtime.scheduler, TAKEOVER_RETRY_MS);
    }
  }
}

async function takeOver(core: NodeCore, session: OwnedSession): Promise<void> {
  if (session.record.takenOver) await resolveInherited(core, session);
  await fenceTakenOver(core, session);
  if (session.record.takenOver) await sayDone(core, session);
}

async function sayDone(core: NodeCore, session: OwnedSession): Promise<void> {
  await core.execute({ takeoverDone: { fence: session.fence() } });
  session.record = { ...session.record, takenOver: false };
}

async function resolveInherited(core: NodeCore, session: OwnedSession): Promise<void> {
  const result = await core.options.coordinator.query({ sessionId: session.id });
  if (result.error) throw HoldfastError.fromDetail(result.error);
  core.noteRevision(result.revision);
  for (const effect of result.effects ?? []) await resolve(core, effect, session);
}
