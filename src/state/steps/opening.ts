import { copyOf } from "../../wire/copy.js";
import { v1 } from "../../wire/index.js";
import { bytesOf, idOf } from "../ids.js";
import type { DispositionOutcome } from "../rules/disposition.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { PendingRow } from "../tables/records.js";
import type { Tx } from "../tx.js";
import { awaitEnd } from "./app-instance.js";
import { allowEarly } from "./early.js";
import { addEffect } from "./effect-rows.js";
import { startsCaching } from "./lease-grants.js";
import { completeOpen, draftHandle, newHandle, promiseOpen } from "./new-handle.js";
import { withNfsDelegation } from "./nfs-delegations.js";
import { mayOpen, type OpenAttempt, outcomeOf } from "./open-rules.js";
import { park } from "./parking.js";
import { changeMode, handleOfOwner, unitedMode } from "./posix-opens.js";
import { mayBeSole } from "./sole.js";
import { drainWriters, liftBarrier, barrierBefore, barrierBeforeText } from "./write-barriers.js";

/**
 * Executes a create: rejects it, parks it until a lease break or an effect is over, opens at once where nothing outside
 * has to change, or reserves the handle and announces the effect.
 */
export function attemptOpen(tx: Tx, attempt: OpenAttempt): v1.ICommandResult {
  const { command, session } = attempt;
  const reserved = attempt.parked
    ? (tx.store.handles.byId.get(idOf(attempt.parked.r.handleId)) ?? null)
    : null;
  const ending = untilEnded(tx, attempt, reserved);
  if (ending !== null) return ending;
  const outcome = outcomeOf(tx, command);
  const step = mayOpen(tx, attempt, reserved, outcome);
  if (step !== null) {
    if ("refuse" in step) return step.refuse;
    liftBarrier(tx, attempt.parked);
    return parkOpen(tx, attempt, reserved, step.waitFor);
  }
  const own = handleOfOwner(tx, session, command);
  if (own !== undefined)
    return withNfsDelegation(tx, own, command, changeMode(tx, own, unitedMode(own, command)));
  const closing = raiseBarrierFirst(tx, attempt, reserved, outcome);
  if (closing !== null) return closing;
  const handle = reserved ?? newHandle(tx, session, command);
  handle.pendingId = 0;
  handle.connection = session.r.connection;
  // While an existing file is overwritten, it may be opened by another name.
  const replaces = outcome.kind === "effect" && outcome.effect !== v1.EffectKind.EFFECT_CREATE;
  handle.sole = !replaces && mayBeSole(tx, handle, command);
  if (outcome.kind === "effect") return perform(tx, attempt, handle, outcome);
  const observed = command.observed;
  const opened = completeOpen(tx, handle, {
    fileId: observed?.fileId ?? "",
    action: v1.CreateAction.OPENED,
    directory: observed?.directory ?? false,
    lease: command.lease ?? null,
  });
  return withNfsDelegation(tx, handle, command, opened);
}

/** What the handles that it closed have in progress elsewhere ends first; null: nothing can land any more. */
function untilEnded(tx: Tx, attempt: OpenAttempt, reserved: HandleRow | null): v1.ICommandResult | null {
  const { parked, takeover } = attempt;
  if (takeover === null) return parked?.r.ending.length ? parkedResult(parked, reserved) : null;
  const interim = parkOpen(tx, attempt, reserved, takeover.waitFor);
  const pending = parked ?? tx.store.pending.byId.get(interim.open?.pendingId ?? 0);
  if (pending !== undefined && takeover.nodes.length > 0) awaitEnd(tx, pending, takeover.nodes);
  return interim;
}

/** Writers are drained before a file is overwritten, and before a client begins to cache it. Null: the open may go on. */
function raiseBarrierFirst(
  tx: Tx,
  attempt: OpenAttempt,
  reserved: HandleRow | null,
  outcome: DispositionOutcome,
): v1.ICommandResult | null {
  const { command, parked, session } = attempt;
  const call = { share: command.share, fileId: command.observed?.fileId ?? "", ownerNode: session.r.owner };
  const wait = (text: string) => parkOpen(tx, attempt, reserved, text);
  if (outcome.kind !== "effect")
    return needsLeaseBarrier(tx, attempt) ? drainWriters(tx, call, parked, 0, wait) : null;
  if (outcome.effect !== v1.EffectKind.EFFECT_OVERWRITE) return null;
  const before = barrierBefore(tx, call.share, call.fileId, parked);
  return before === null ? drainWriters(tx, call, parked, 0, wait) : wait(barrierBeforeText(before));
}

function needsLeaseBarrier(tx: Tx, { command, session }: OpenAttempt): boolean {
  const { share, lease, observed } = command;
  if (!tx.has("leaseBarriers") || !lease?.state || !observed || observed.directory) return false;
  if (tx.store.handles.ofFile(share, observed.fileId).length === 0) return false;
  const handle = draftHandle(tx, session, command);
  handle.fileId = observed.fileId;
  return startsCaching(tx, handle, lease);
}

function parkOpen(
  tx: Tx,
  attempt: OpenAttempt,
  reserved: HandleRow | null,
  waitsFor: string,
): v1.ICommandResult {
  const { command, session } = attempt;
  if (attempt.parked !== null) {
    attempt.parked.r.waitsFor = waitsFor;
    tx.store.touch(attempt.parked);
    return parkedResult(attempt.parked, reserved);
  }
  const handle = newHandle(tx, session, command);
  const pending = park(tx, session, {
    command: { openHandle: command },
    request: command.request,
    digest: attempt.digest,
    handleId: handle.id,
    share: handle.share,
    path: handle.path,
    fileId: command.observed?.fileId ?? "",
    waitsFor,
  });
  handle.pendingId = pending.r.id;
  return parkedResult(pending, handle);
}

function parkedResult(pending: PendingRow, handle: HandleRow | null): v1.ICommandResult {
  const open: v1.IOpenResult = { status: v1.OpenResult.Status.PARKED, pendingId: pending.r.id };
  if (handle !== null) open.handle = handle.toRecord();
  return { open };
}

function perform(
  tx: Tx,
  attempt: OpenAttempt,
  handle: HandleRow,
  outcome: DispositionOutcome & { kind: "effect" },
): v1.ICommandResult {
  const { command, session } = attempt;
  const observed = command.observed;
  const record: v1.IEffectRecord = {
    kind: outcome.effect,
    sessionId: session.r.id,
    handleId: bytesOf(handle.id),
    owner: session.r.owner,
    ownerIncarnation: session.r.ownerIncarnation,
    share: handle.share,
    path: handle.path,
    fileId: observed?.exists ? observed.fileId : "",
    sizeBefore: observed?.exists ? observed.size : 0,
    directory: command.wantDirectory,
    requestDigest: bytesOf(attempt.digest),
    attributes: command.fileAttributes,
    descriptor: command.descriptor,
  };
  if (session.r.posix) record.posix = true;
  if (session.r.posix && outcome.effect === v1.EffectKind.EFFECT_CREATE)
    record.posixAttributes = command.posixAttributes;
  if (command.labels.length > 0) record.labels = command.labels;
  if (command.request) record.request = { ...command.request };
  const effect = addEffect(tx, record);
  handle.effectId = effect.r.id;
  handle.createAction = outcome.action;
  if (effect.r.fileId !== "") {
    handle.fileId = effect.r.fileId;
    tx.store.handles.indexFile(handle);
  }
  if (command.lease?.key?.length) handle.more().leaseRequest = copyLease(command.lease);
  // A lease key that is in use may be free by the time of the outcome.
  if (command.early && tx.store.leases.get(session.client, idOf(command.lease?.key)) === undefined)
    allowEarly(tx, effect, command.lease?.parentKey);
  const promise = effect.r.early ? { promised: promiseOpen(tx, handle, effect.r.directory) } : {};
  tx.touchHandle(handle);
  return {
    open: {
      status: v1.OpenResult.Status.PERFORM,
      handle: handle.toRecord(),
      effect: { ...effect.r },
      ...promise,
    },
  };
}

function copyLease(lease: v1.ILeaseRequest): v1.ILeaseRequest {
  return copyOf(lease, {
    key: new Uint8Array(lease.key ?? []),
    parentKey: new Uint8Array(lease.parentKey ?? []),
  });
}
