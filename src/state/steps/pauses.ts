import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { EventKind } from "../events.js";
import {
  NO_LEAD_US,
  type Pause,
  type Phases,
  phasesOf,
  together,
  waitedFor,
  waitedUs,
} from "../rules/pause-phases.js";
import type { FailoverRecord, FailoverRow, OperationRow } from "../tables/records.js";
import type { SessionRow } from "../tables/sessions.js";
import type { Tx } from "../tx.js";
import { fittedMove, fitTakeover } from "../legacy/fitted-pauses.js";
import { noteReturn } from "./ownership.js";

/** Beyond an hour it was no pause; also keeps sums of hostile figures exact. */
const PAUSE_US_MAX = 3_600_000_000;

function bounded(us: number | null | undefined): number {
  return Math.min(PAUSE_US_MAX, us ?? 0);
}

/**
 * Takes in what was measured of a session's latest move. The record of the failover or transfer keeps the phases of the
 * session that waited longest, so that they add up to a pause that a client has seen. Answers the record, or null when
 * it is not kept any more.
 */
export function notePause(tx: Tx, session: SessionRow, given: v1.ISessionPause): FailoverRow | null {
  const row = tx.store.failovers.get(session.r.movedBy);
  if (row === undefined) return null;
  const pause: Pause = {
    reassignUs: bounded(given.reassignUs),
    reclaimUs: bounded(given.reclaimUs),
    leadUs: bounded(given.leadUs),
    clientGapUs: bounded(given.clientGapUs),
  };
  const operation = tx.store.operations.get(row.r.operationId);
  const planned = operation !== undefined && row.r.detectUs + row.r.electUs === 0;
  if (planned) noteMove(tx, row.r, operation, session, pause);
  else noteTakeover(tx, row.r, session, pause);
  row.r.clientGapUs = Math.max(row.r.clientGapUs, pause.clientGapUs);
  tx.store.touch(row);
  return row;
}

function noteMove(
  tx: Tx,
  record: FailoverRecord,
  operation: OperationRow,
  session: SessionRow,
  pause: Pause,
): void {
  const at = operation.r.items.findIndex(
    (item) => namesSession(item, session) && item.epochAfter === session.r.epoch,
  );
  const item = operation.r.items[at];
  // Measured already: a later return of its client to the same owner is another matter.
  if (item === undefined || (pause.reclaimUs > 0 && item.reclaimUs)) return;
  if (pause.reclaimUs > 0) record.sessionsMeasured++;
  const phases = tx.has("measuredPauses") ? moved(item, pause) : fittedMove(item, pause);
  const { fenceUs, reassignUs, reclaimUs, betweenUs } = phases;
  const clientGapUs = item.reclaimUs ? (item.clientGapUs ?? 0) : pause.clientGapUs;
  const measured = { fenceUs, reassignUs, reclaimUs, betweenUs, clientGapUs };
  operation.r.items = operation.r.items.with(at, { ...item, ...measured });
  tx.store.touch(operation);
  if (record.slowestSession !== session.r.id && together(phases) <= together(record)) return;
  record.slowestSession = session.r.id;
  Object.assign(record, { fenceUs, reassignUs, reclaimUs, betweenUs });
}

/** An item for one handle names the session that the handle has left; what moved is the one derived for it. */
function namesSession(item: v1.IOperationItem, session: SessionRow): boolean {
  const { id, derivedFrom } = session.r;
  return item.sessionId === (item.handleId?.length ? derivedFrom : id);
}

/** The former owner's figure may come last: it is a part of what the client has waited, which is known by then. */
function moved(item: v1.IOperationItem, pause: Pause): Phases {
  const before = phasesOf(item);
  const reassignUs = Math.max(pause.reassignUs, before.reassignUs);
  if (item.reclaimUs) return waitedFor({ ...before, reassignUs }, together(before));
  return waitedFor({ ...before, reassignUs, reclaimUs: pause.reclaimUs }, waitedUs(pause));
}

function noteTakeover(tx: Tx, record: FailoverRecord, session: SessionRow, pause: Pause): void {
  const measured = tx.has("measuredPauses");
  if (!measured) fitTakeover(record, session, pause);
  if (pause.reclaimUs === 0) return;
  record.sessionsMeasured++;
  // Its owner has said what there was to say: a repeat of the same command counts for nothing.
  session.r.movedBy = 0;
  tx.store.touch(session);
  if (!measured) return;
  // A client that has not waited for the takeover says nothing of those that have.
  const us = pause.leadUs === NO_LEAD_US ? 0 : waitedUs(pause);
  const phases = waitedFor({ ...phasesOf(record), reclaimUs: pause.reclaimUs }, us);
  if (record.slowestSession !== 0 && together(phases) <= together(record)) return;
  record.slowestSession = session.r.id;
  Object.assign(record, phases);
}

/**
 * An SMB client never resumes its session: it opens another, which names the former one or has its client guid. The client is
 * back with that, and its pause ends with the new session's first answered call.
 */
export function inheritPause(tx: Tx, session: SessionRow, replaced: readonly SessionRow[]): void {
  if (!tx.has("inheritedPauses")) return;
  const awaited = tx.store.sessions
    .ofClient(session.client)
    .filter(({ r }) => r.failoverId !== 0 && r.principal === session.r.principal && isNeverResumed(r));
  for (const former of [...replaced, ...awaited]) {
    noteReturn(tx, former, "back");
    if (tx.store.failovers.get(former.r.movedBy)?.r.operationId !== "") continue;
    session.r.movedBy = Math.max(session.r.movedBy, former.r.movedBy);
    former.r.movedBy = 0;
    tx.touchSession(former);
  }
}

/** A session expires that a takeover waits for. An SMB client without durable handles need not return before its next use. */
export function noteExpiry(tx: Tx, session: SessionRow): void {
  const row = tx.store.failovers.get(session.r.failoverId);
  const isIdle = isNeverResumed(session.r) && session.r.handleTimeoutMaxMs === 0;
  if (row !== undefined && isIdle && tx.has("inheritedPauses")) row.r.sessionsIdle++;
  noteReturn(tx, session, "lost");
}

/** Such a session asks for the shortest timeout: only its handles wait for the client. */
function isNeverResumed({ timeoutMs }: SessionRow["r"]): boolean {
  return timeoutMs === limits.sessionTimeoutMsMin;
}

/** Tells watchers of a record with figures that it did not have before. */
export function emitMeasured(tx: Tx, row: FailoverRow): void {
  const { detectUs, electUs, fenceUs, reassignUs, reclaimUs, betweenUs } = row.r;
  const phases = {
    detect: detectUs,
    elect: electUs,
    fence: fenceUs,
    reassign: reassignUs,
    reclaim: reclaimUs,
    ...(betweenUs === 0 ? {} : { between: betweenUs }),
  };
  const ms = (us: number): string => String(Math.round(us / 1_000));
  const total = Object.values(phases).reduce((sum, us) => sum + us, 0);
  const parts = Object.entries(phases).map(([name, us]) => `${name} ${ms(us)}`);
  const text = `failover ${row.r.id}: longest pause ${ms(total)} ms (${parts.join(", ")})`;
  tx.emit(EventKind.failover, "", text, { failover: { ...row.r } });
}
