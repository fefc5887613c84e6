import { v1 } from "../wire/index.js";
import { keyEndMs } from "../wire/key-end.js";
import { limits } from "../wire/limits.js";
import { bytesOf } from "./ids.js";
import type { Store, TimedRow } from "./store.js";
import { pendingCloseOf } from "./steps/bulk-close.js";
import { keyTakeoverCommands } from "./steps/key-takeover.js";
import { takeoverCommands } from "./steps/takeover.js";
import type { HandleRow } from "./tables/handle-row.js";
import { EntryRow } from "./tables/key-entries.js";
import { LeaseRow } from "./tables/leases.js";
import { KeyRow } from "./tables/resume-keys.js";
import type { SessionRow } from "./tables/sessions.js";

/**
 * Handles looked at in one call. After a load, and one timeout after a takeover, every session is due for a look: a million
 * handles in one go would hold a leader for a tenth of a second and more. What is left is due at the next tick.
 */
const LOOKS_MAX = 20_000;
const EFFECTS_WAIT_MS = 1_000;

/**
 * Commands that time makes due, up to `limit`. The same again until they are applied: a proposal may be lost with its
 * leader. Rows stay in the queue for that, and for their next deadline.
 */
export function dueCommands(store: Store, nowMs: number, limit: number): v1.ICommand[] {
  const commands: v1.ICommand[] = [...takeoverCommands(store.takeovers), ...keyTakeoverCommands(store)];
  const seen: [row: TimedRow, nextMs: number][] = [];
  let looks = 0;
  while (commands.length < limit && looks < LOOKS_MAX) {
    const row = store.deadlines.take(nowMs);
    if (row === null) break;
    if (row.gone) continue;
    looks += "handles" in row ? row.handles.size : 1;
    seen.push([row, collect(store, row, nowMs, limit, commands)]);
  }
  for (const [row, nextMs] of seen) store.deadlines.schedule(row, nextMs);
  return commands;
}

/** Adds what is due for the row; answers when to look at it again. */
function collect(store: Store, row: TimedRow, nowMs: number, limit: number, commands: v1.ICommand[]): number {
  if (row instanceof LeaseRow) return collectBreak(row, nowMs, commands);
  if (row instanceof KeyRow) return collectKey(row, nowMs, commands);
  if (row instanceof EntryRow) return collectEntry(row, nowMs, commands);
  if (collectPendingCloses(store, row, limit, commands)) return nowMs;
  if (!row.isOver || row.liveHandles <= limits.closesPerEntryMax)
    return collectSession(row, nowMs, limit, commands);
  // What is left of it waits for effects.
  row.sweep = "wanted";
  return nowMs + EFFECTS_WAIT_MS;
}

/**
 * The next handles with a pending close. Goes on where the last call stopped, and round again until a whole round finds none: a proposal
 * may be lost. False when there is nothing more to look for.
 */
function collectPendingCloses(
  store: Store,
  session: SessionRow,
  limit: number,
  commands: v1.ICommand[],
): boolean {
  if (session.r.ends.length === 0 || session.sweep === "done") return false;
  if (session.sweep === "wanted") session.sweep = { rest: session.handles.values(), found: false };
  const { sweep } = session;
  let locks = 0;
  for (let looks = 0; looks < LOOKS_MAX && hasCapacity(commands, limit, locks); looks++) {
    const next = sweep.rest.next();
    if (next.done) {
      session.sweep = sweep.found ? "wanted" : "done";
      return sweep.found;
    }
    if (pendingCloseOf(store, next.value) === null) continue;
    sweep.found = true;
    commands.push(expiryOf(next.value));
    locks += next.value.locks.size;
  }
  return true;
}

/** `locks`: of the handles that one session has among the commands. */
function hasCapacity(commands: readonly v1.ICommand[], limit: number, locks: number): boolean {
  return commands.length < limit && locks < limits.lockReleasesPerEntryMax;
}

function expiryOf(handle: HandleRow): v1.ICommand {
  const { id, connection } = handle;
  return { expireHandle: { handleId: bytesOf(id), connection, deadlineMs: handle.deadlineMs() } };
}

function collectBreak(lease: LeaseRow, nowMs: number, commands: v1.ICommand[]): number {
  const r = lease.r;
  if (!r.breaking || r.stored || r.breakDeadlineMs === 0) return Number.POSITIVE_INFINITY;
  if (r.breakDeadlineMs <= nowMs)
    commands.push({ expireBreak: { clientGuid: r.clientGuid, key: r.key, epoch: r.epoch } });
  return r.breakDeadlineMs;
}

function collectKey(key: KeyRow, nowMs: number, commands: v1.ICommand[]): number {
  const deadlineMs = keyEndMs(key);
  if (deadlineMs <= nowMs) commands.push({ expireKey: { key: key.key, epoch: key.epoch, deadlineMs } });
  return deadlineMs;
}

function collectEntry({ of, name, expiresMs }: EntryRow, nowMs: number, commands: v1.ICommand[]): number {
  if (expiresMs !== 0 && expiresMs <= nowMs) commands.push({ expireEntry: { key: of.key, name, expiresMs } });
  return expiresMs || Number.POSITIVE_INFINITY;
}

/** The session itself, or those of its handles whose own deadline has passed. */
function collectSession(session: SessionRow, nowMs: number, limit: number, commands: v1.ICommand[]): number {
  const r = session.r;
  if (!r.connected && r.deadlineMs !== 0 && r.deadlineMs <= nowMs) {
    commands.push({ expireSession: { sessionId: r.id, connection: r.connection, epoch: r.epoch } });
    return r.deadlineMs;
  }
  let nextMs = r.connected || r.deadlineMs === 0 ? Number.POSITIVE_INFINITY : r.deadlineMs;
  let locks = 0;
  for (const handle of session.handles) {
    if (!handle.isOpen) continue;
    const deadlineMs = handle.deadlineMs();
    if (deadlineMs === 0) continue;
    nextMs = Math.min(nextMs, deadlineMs);
    if (deadlineMs > nowMs || !hasCapacity(commands, limit, locks)) continue;
    commands.push(expiryOf(handle));
    locks += handle.locks.size;
  }
  return nextMs;
}

/** When to look at a row that was loaded from disk: soon enough for whatever it waits for. */
export function firstLookMs(row: TimedRow): number {
  if (row instanceof LeaseRow)
    return row.r.breaking && !row.r.stored ? row.r.breakDeadlineMs : Number.POSITIVE_INFINITY;
  if (row instanceof KeyRow) return keyEndMs(row);
  if (row instanceof EntryRow) return row.expiresMs || Number.POSITIVE_INFINITY;
  return row.handles.size === 0 && row.r.connected ? Number.POSITIVE_INFINITY : 0;
}
