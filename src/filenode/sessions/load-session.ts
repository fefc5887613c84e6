import { sleep } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { resolve } from "../effects/runs.js";
import { fenceTakenOver } from "./fence-takeover.js";
import { dropHandles } from "../files/handles.js";
import { OwnedSession } from "./sessions.js";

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
  core.nfsRecalls.watch(session);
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
