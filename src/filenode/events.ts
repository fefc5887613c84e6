import { EventKind } from "../coordinator/api.js";
import { v1 } from "../wire/index.js";
import type { NodeCore } from "./core.js";
import { endEffect } from "./effects/runs.js";
import { handleClosing, sessionEnding } from "./sessions/endings.js";
import { effectFinished, leaseGranted, prepare } from "./files/file-events.js";
import { dropHandle, modeChanged } from "./files/handles.js";
import { idKey } from "./ids.js";
import { dropSession } from "./sessions/load-session.js";
import { handleMoved, movesSoon, sessionMoved } from "./sessions/moves.js";
import { releaseSole } from "./commit/sole.js";
import { sessionFrozen } from "./sessions/release.js";
import type { OpenHandle } from "./sessions/sessions.js";
import { sweep } from "./effects/sweep.js";

/** How long an effect that no call here waits for is left to a replay of its call. */
const ABANDONED_MS = 1000;

type OnEvent = (core: NodeCore, event: v1.IEvent) => void;

/** What each kind of event changes here; all others mean nothing to a file node. */
const ON: Partial<Record<EventKind, OnEvent>> = {
  [EventKind.pendingDone]: pendingDone,
  [EventKind.lockPrepare]: (core, { lockPrepare }) => void prepare(core, lockPrepare ?? {}),
  [EventKind.leaseBreak]: leaseBreak,
  [EventKind.effectNeeded]: (core, { effect }) => void endEffect(core, effect ?? {}),
  [EventKind.effectFinished]: (core, { effect }) => {
    core.caseIndex.changed(effect ?? {});
    core.changes.ended(effect ?? {});
    effectFinished(core, effect ?? {});
  },
  [EventKind.fileModified]: (core, { effect }) => core.changes.ended(effect ?? {}),
  [EventKind.delegationRecalled]: (core, { sessionId, delegation }) =>
    core.delegations.recalled(sessionId ?? 0, delegation ?? {}),
  [EventKind.delegationUsed]: (core, { effect }) => {
    core.caseIndex.changed(effect ?? {});
    core.changes.ended(effect ?? {});
  },
  [EventKind.delegationLost]: (core) => {
    core.caseIndex.forget();
    core.changes.lost();
    core.pageCache.forget();
  },
  [EventKind.nodeDown]: sweep,
  [EventKind.failover]: (core, { failover }) => {
    if (!failover?.operationId) core.pauses.takeover(failover?.id ?? 0);
  },
  [EventKind.operationBegun]: (core, { operation }) => void movesSoon(core, operation ?? {}),
  [EventKind.sessionFrozen]: (core, { session }) => sessionFrozen(core, session ?? {}),
  [EventKind.sessionDisconnected]: (core, { session }) => core.sessionWaits.wake(session ?? {}),
  [EventKind.sessionMoved]: (core, { session }) => {
    core.sessionWaits.wake(session ?? {});
    sessionMoved(core, session ?? {});
  },
  [EventKind.sessionEnding]: (core, event) => void sessionEnding(core, event),
  [EventKind.sessionClosed]: sessionEnded,
  [EventKind.sessionExpired]: sessionEnded,
  [EventKind.sessionReplaced]: sessionEnded,
  [EventKind.handleOpened]: (core, event) => {
    leaseGranted(core, event);
    core.nfsRecalls.watch(core.sessions.get(event.sessionId ?? 0));
  },
  [EventKind.handleResumed]: (core, event) => {
    // After a reclaim under a delegation: the former owner was told of a rename meanwhile.
    handleRenamed(core, event);
    leaseGranted(core, event);
  },
  [EventKind.handleRecalled]: (core, { handle }) => void releaseSole(core, handle ?? {}),
  [EventKind.handleRenamed]: handleRenamed,
  [EventKind.handleChanged]: (core, event) => modeChanged(handleOf(core, event), event.handle ?? {}),
  [EventKind.folderGoes]: (core, { handle }) => core.changes.goes(handle ?? {}),
  [EventKind.handleMoved]: (core, event) => void handleMoved(core, event),
  [EventKind.handleClosing]: (core, event) => void handleClosing(core, event),
  [EventKind.handleClosed]: (core, event) => {
    if (!core.sessions.has(event.sessionId ?? 0)) core.changes.closedElsewhere(event.handle ?? {});
    // A POSIX client may learn the outcome of its close by `resolve`, and never repeat it.
    const handle = event.handle?.openSequence ? handleOf(core, event) : undefined;
    if (handle !== undefined) dropHandle(core, handle);
  },
  [EventKind.handleForcedClosed]: handleClosed,
  [EventKind.handleExpired]: handleClosed,
};

/** Applies the state's events for this node, in order. */
export function onEvent(core: NodeCore, event: v1.IEvent): void {
  core.noteRevision(event.revision);
  ON[event.kind as EventKind]?.(core, event);
}

/** The handle that an event names, if its client has it here. */
function handleOf(core: NodeCore, event: v1.IEvent): OpenHandle | undefined {
  return core.sessions.get(event.sessionId ?? 0)?.handles.get(idKey(event.handleId));
}

function pendingDone(core: NodeCore, event: v1.IEvent): void {
  const { pendingId, result } = event.pendingDone ?? {};
  if (core.pending.done(pendingId ?? 0, result ?? {})) return;
  const effect = effectToPerform(result);
  if (effect === null) return;
  // Its call was lost with a former owner or connection. Other calls wait behind it, so it is not left to a
  // replay that may never come.
  core.options.runtime.scheduler.after(ABANDONED_MS, () => void endEffect(core, effect));
}

function effectToPerform(result: v1.ICommandResult | null | undefined): v1.IEffectRecord | null {
  if (result?.open?.status === v1.OpenResult.Status.PERFORM) return result.open.effect ?? null;
  return result?.effect?.status === v1.EffectResult.Status.PERFORM ? (result.effect.effect ?? null) : null;
}

function leaseBreak(core: NodeCore, { leaseBreak: notice, sessionId }: v1.IEvent): void {
  if (sessionId) return core.sessions.get(sessionId)?.notify({ leaseBreak: notice ?? {} });
  const guid = idKey(notice?.clientGuid);
  for (const session of core.sessions.values())
    if (idKey(session.record.clientGuid) === guid) session.notify({ leaseBreak: notice ?? {} });
}

/** Another open renamed the file, here or at another node: what this handle does next has to find it. */
function handleRenamed(core: NodeCore, event: v1.IEvent): void {
  const { path, changedRevision, volatileId } = event.handle ?? {};
  const handle = handleOf(core, event);
  if (handle === undefined || volatileId !== handle.record.volatileId) return;
  handle.record = { ...handle.record, path: path ?? "", changedRevision: changedRevision ?? 0 };
}

function handleClosed(core: NodeCore, event: v1.IEvent): void {
  const handle = handleOf(core, event);
  if (handle === undefined) return;
  dropHandle(core, handle);
  handle.session.notify({ handleClosed: event.handleId ?? null });
}

function sessionEnded(core: NodeCore, event: v1.IEvent): void {
  core.sessionWaits.wake(event.session ?? {});
  const session = core.sessions.get(event.sessionId ?? event.session?.id ?? 0);
  if (session === undefined) return;
  dropSession(core, session);
  session.notify({ closing: event.text ?? "the session ended" });
  void endOrphans(core, session.id).then(async () => {
    // What cannot be removed now goes with the next sweep.
    await core.staging.sessionEnded(session).catch(() => undefined);
  });
}

// Effects that were in flight when their session ended have no call any more, but still block their names.
async function endOrphans(core: NodeCore, sessionId: number): Promise<void> {
  const { effects } = await core.options.coordinator.query({ stale: true, effects: { sessionId } });
  // An older coordinator responds with all effects.
  for (const effect of effects ?? [])
    if (effect.sessionId === sessionId && core.owns(effect)) await endEffect(core, effect);
}
