import { type Decoded, orEmpty } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { OUTAGE } from "../../wire/stored-texts.js";
import { EventKind } from "../events.js";
import { checkNode } from "../steps/fence.js";
import { movesKeys } from "../rules/key-items.js";
import { noteOutage } from "../steps/history.js";
import { beginFailover } from "../steps/ownership.js";
import { emitMeasured, notePause } from "../steps/pauses.js";
import { thaw } from "../steps/thawing.js";
import { type FailoverRow, operationRecord, OperationRow } from "../tables/records.js";
import { fail, failed, type Tx } from "../tx.js";
import { firstProblem, labelProblem, reasonProblem } from "../validate.js";

/** An operator's transfer or drain begins, with the plan that a dry run printed. The same id again finds the first. */
export function beginOperation(tx: Tx, command: Decoded<v1.IBeginOperation>): v1.ICommandResult {
  const given = orEmpty(command.operation, v1.OperationRecord);
  const problem = firstProblem(
    labelProblem("operation id", given.id),
    labelProblem("operation kind", given.kind),
    reasonProblem(given),
    labelProblem("wall time", given.wallTime, true),
  );
  if (problem !== null) return problem;
  const id = given.id;
  const there = tx.store.operations.get(id);
  if (there !== undefined) {
    if (planOf(there.r) === planOf(given)) return { operation: { ...there.r }, repeated: true };
    return fail(ErrorCode.REQUEST_MISMATCH, `operation ${id} was begun with another plan`);
  }
  const moved = itemProblem(tx, given);
  if (moved !== null) return moved;
  const failover = beginFailover(tx, {
    kind: given.forced ? "forced" : given.kind,
    cause: "operator",
    reason: given.reason,
    operationId: id,
    wallTime: given.wallTime,
    from: given.items?.[0]?.from ?? (tx.has("operationDetails") ? command.drainedNode : ""),
    to: [...new Set(given.items.flatMap((item) => (movesKeys(item) && !item.to ? [] : item.to)))].sort(),
  });
  const row = new OperationRow(
    operationRecord({ ...given, items: given.items.map((item) => waiting(tx, item)) }),
  );
  row.r.state = "running";
  row.r.begunMs = tx.nowMs;
  row.r.failoverId = failover.r.id;
  row.r.revokedOwners = [];
  row.r.listsRevokedOwners = given.forced && tx.has("revokedOwners");
  tx.store.operations.set(id, row);
  tx.store.touch(row);
  forgetOldest(tx);
  tx.emit(EventKind.operationBegun, "", `${row.r.kind} ${id}: ${row.r.items.length} to move`, {
    operation: { ...row.r },
  });
  return { operation: { ...row.r } };
}

function waiting(tx: Tx, item: v1.IOperationItem): v1.IOperationItem {
  const keys = movesKeys(item) && { keysMoved: 0, keysRevision: tx.revision };
  const isCounted = tx.has("operationDetails") && !item.handleId?.length;
  const fragileHandles = isCounted && tx.store.sessions.byId.get(item.sessionId ?? 0)?.fragile;
  return {
    ...item,
    handleId: new Uint8Array(item.handleId ?? []),
    state: "waiting",
    ...keys,
    ...(fragileHandles ? { fragileHandles } : {}),
  };
}

function planOf(operation: v1.IOperationRecord): string {
  const items = (operation.items ?? []).map(
    (item) =>
      `${item.sessionId ?? 0}/${Buffer.from(item.handleId ?? []).toString("hex")}/${item.to ?? ""}/${item.key ?? ""}`,
  );
  return `${operation.kind ?? ""} ${operation.forced ?? false} ${items.join(" ")}`;
}

/** A plan holds only while the world is as it was when it was made. */
function itemProblem(tx: Tx, given: v1.IOperationRecord): v1.ICommandResult | null {
  for (const item of given.items ?? []) {
    if (movesKeys(item) && tx.has("orderedKeys")) {
      if (!item.key || tx.store.keys.byName.get(item.key)?.epoch === item.epochBefore) continue;
      const text = `resume key "${item.key}" has changed hands since the plan was made`;
      return fail(ErrorCode.PRECONDITION_FAILED, text, { next: "make a new plan" });
    }
    const session = tx.store.sessions.byId.get(item.sessionId ?? 0);
    if (session === undefined)
      return fail(ErrorCode.PRECONDITION_FAILED, `session ${item.sessionId ?? 0} does not exist any more`);
    if (item.epochBefore && session.r.epoch !== item.epochBefore)
      return fail(
        ErrorCode.PRECONDITION_FAILED,
        `session ${session.r.id} is at epoch ${session.r.epoch}, the plan says ${item.epochBefore}`,
        { owner: tx.store.address(session.r.owner), epoch: session.r.epoch, next: "make a new plan" },
      );
  }
  return null;
}

function forgetOldest(tx: Tx): void {
  const { operations } = tx.store;
  for (const oldest of [...operations.values()].sort(byBegin)) {
    if (operations.size <= limits.historyKeptMax) return;
    if (oldest.r.state === "running") continue;
    operations.delete(oldest.r.id);
    tx.store.drop(oldest);
  }
}

function byBegin(a: OperationRow, b: OperationRow): number {
  return a.r.begunMs - b.r.begunMs || (a.r.id < b.r.id ? -1 : 1);
}

const ENDS: ReadonlySet<string> = new Set(["done", "failed", "cancelled"]);

/** An operation is over. What it froze and did not move is thawed: nothing stays frozen for an operation that is no more. */
export function endOperation(tx: Tx, command: Decoded<v1.IEndOperation>): v1.ICommandResult {
  const id = command.id;
  const operation = tx.store.operations.get(id);
  if (operation === undefined)
    return fail(ErrorCode.UNKNOWN_OPERATION, `no operation ${id} is known`, { next: "holdfast ops list" });
  const state = command.state;
  if (!ENDS.has(state))
    return fail(
      ErrorCode.INVALID_ARGUMENT,
      `an operation ends as done, failed or cancelled, not as "${state}"`,
    );
  if (operation.r.state !== "running") {
    if (operation.r.state === state) return { operation: { ...operation.r }, repeated: true };
    return fail(ErrorCode.NO_CHANGE, `operation ${id} is ${operation.r.state} already`);
  }
  operation.r.state = state;
  operation.r.error = command.error;
  operation.r.endedMs = tx.nowMs;
  if (state === "done")
    operation.r.items = operation.r.items.map((item) =>
      item.keysMoved ? { ...item, state: "moved" } : item,
    );
  tx.store.touch(operation);
  for (const item of operation.r.items) {
    const session = tx.store.sessions.byId.get(item.sessionId ?? 0);
    if (session !== undefined) thaw(tx, session, id);
  }
  tx.emit(EventKind.operationEnded, "", `operation ${id} ${state}`, { operation: { ...operation.r } });
  return { operation: { ...operation.r } };
}

/** Fills in what was measured about a failover. Counts and ids are the state's own; zero and empty change nothing. */
export function noteFailover(tx: Tx, command: Decoded<v1.INoteFailover>): v1.ICommandResult {
  const given = orEmpty(command.record, v1.FailoverRecord);
  if (given.kind === OUTAGE && tx.has("outages")) return noteOutage(tx, given);
  const row = tx.store.failovers.get(given.id);
  if (row === undefined) return fail(ErrorCode.INVALID_ARGUMENT, `no failover ${given.id} is known`);
  const r = row.r;
  r.detectUs = given.detectUs || r.detectUs;
  r.electUs = given.electUs || r.electUs;
  r.fenceUs = given.fenceUs || r.fenceUs;
  r.reassignUs = given.reassignUs || r.reassignUs;
  r.reclaimUs = given.reclaimUs || r.reclaimUs;
  r.cause = given.cause || r.cause;
  r.reason = given.reason || r.reason;
  r.wallTime = given.wallTime || r.wallTime;
  tx.store.touch(row);
  emitMeasured(tx, row);
  return {};
}

/**
 * An owner's measurements of moves, for the flight recorder. What is out of date by now (the session ended, or moved on)
 * is passed over: figures are no reason to fail.
 */
export function notePauses(tx: Tx, command: Decoded<v1.INotePauses>): v1.ICommandResult {
  const rejected = checkNode(tx, command.node, command.nodeIncarnation);
  if (rejected !== null) return failed(rejected);
  const pauses = command.pauses;
  if (pauses.length > limits.batchCommandsMax)
    return fail(
      ErrorCode.LIMIT_EXCEEDED,
      `${pauses.length} pauses; at most ${limits.batchCommandsMax} are taken at once`,
    );
  const measured = new Set<FailoverRow>();
  for (const pause of pauses) {
    const session = tx.store.sessions.byId.get(pause.sessionId);
    if (session === undefined || session.r.epoch !== pause.epoch) continue;
    // The former owner knows its own release, the present one everything else.
    const { owner, previousOwner } = session.r;
    if (command.node !== owner && command.node !== previousOwner) continue;
    const row = notePause(tx, session, command.node === owner ? pause : released(pause));
    if (row !== null && pause.reclaimUs) measured.add(row);
  }
  for (const row of measured) emitMeasured(tx, row);
  return {};
}

function released(pause: v1.ISessionPause): v1.ISessionPause {
  return { reassignUs: pause.reassignUs ?? 0 };
}
