/** Reclaims that a node decides under its session's delegation (deferred-commits.md C14). */
import { sequenceAge } from "../../wire/channel-sequence.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { NodeCore } from "../core.js";
import { dropHandle, takeHandle } from "../files/handles.js";
import { idKey } from "../ids.js";
import type { OpenHandle, OwnedSession } from "../sessions/sessions.js";
import type { Delegation } from "./handle-state.js";

/** The first result of a reclaim that was decided here, for a repeat of its call. */
export function repeatedReclaim(
  session: OwnedSession,
  { handleId, request }: v1.IReconnectHandle,
): v1.ICommandResult | null {
  const first = session.handles.get(idKey(handleId))?.commitState.reclaimed;
  if (!first?.request || !request) return null;
  const isSame =
    (first.request.slot ?? 0) === (request.slot ?? 0) && first.request.sequence === request.sequence;
  return isSame ? { open: first.result, repeated: true } : null;
}

/** Null: it has to go through the log, which also gives every rejection. */
export async function reclaimLocally(
  core: NodeCore,
  session: OwnedSession,
  reclaim: v1.IReconnectHandle,
): Promise<v1.ICommandResult | null> {
  const key = idKey(reclaim.handleId);
  const under = core.delegations.forReclaim(session, key);
  reclaim.fence = session.fence();
  if (under === undefined) return null;
  const { preview, revision } = await core.options.coordinator.query({ stale: true, reclaim });
  // From here on nothing is awaited until the reclaim is deferred.
  core.assertOwner(session);
  const open = preview?.open;
  const hasNumber = under.nextNumber < under.id + limits.delegationNumbers;
  if (!open?.handle || (revision ?? 0) < core.revision || !under.isHeld || !hasNumber) return null;
  // The state has yet to hear of its reclaim, or of its close.
  if (session.handles.has(key) || session.closesInFlight.has(key)) return null;
  Object.assign(open.handle, { sessionId: session.id, volatileId: under.nextNumber, replayEligible: false });
  // It is committed with the reclaim. Otherwise the next request on each handle would await a commit of its own (semantics.md B4).
  const channelSequence = reclaim.channelSequence ?? 0;
  if (sequenceAge(open.handle.channelSequence ?? 0, channelSequence) === "newer")
    open.handle.channelSequence = channelSequence;
  takeHandle(core, session, { open, revision: core.revision });
  const handle = session.handles.get(key);
  if (handle === undefined) return null;
  handle.commitState.reclaimed = { request: reclaim.request ?? null, result: open, isCommitted: false };
  record(core, under, handle, channelSequence);
  return { open };
}

/** Reclaims share a command until it is sent. */
function record(core: NodeCore, under: Delegation, handle: OpenHandle, channelSequence: number): void {
  const { session } = handle;
  const last = core.deferred.commandsOf(session.id).at(-1);
  const use = last !== undefined && core.deferred.isUnsent(last) ? last.useDelegation : null;
  const shared = use?.id === under.id && use.channelSequence === channelSequence && use.reclaimed;
  const id = handle.record.id as Uint8Array;
  const number = under.nextNumber++;
  if (shared && shared.length < limits.reclaimsPerCommandMax) return void shared.push(id);
  const useDelegation = { fence: session.fence(), id: under.id, number, channelSequence, reclaimed: [id] };
  void core.deferred.linger(session.id, { useDelegation }, (result) =>
    committed(core, session, useDelegation, result),
  );
}

function committed(
  core: NodeCore,
  session: OwnedSession,
  { number, reclaimed }: { readonly number: number; readonly reclaimed: readonly Uint8Array[] },
  { error, reclaims, revision = 0 }: v1.ICommandResult,
): void {
  // After an error the session has left this node. Its handles are reclaimed again where it goes.
  const closed = new Set((error ? reclaimed : (reclaims?.closed ?? [])).map(idKey));
  // After later events it may be out of date.
  const unleased = new Set((revision ?? 0) < core.revision ? [] : reclaims?.unleased?.map(idKey));
  for (const [i, id] of reclaimed.entries()) {
    const handle = session.handles.get(idKey(id));
    if (handle?.record.volatileId !== number + i || !handle.commitState.reclaimed) continue;
    handle.commitState.reclaimed.isCommitted = true;
    if (unleased.has(handle.key)) handle.openFile.leasesBroken(handle.record);
    if (!closed.has(handle.key)) continue;
    dropHandle(core, handle);
    if (!error) session.notify({ handleClosed: id });
  }
  for (const open of reclaims?.tails ?? [])
    if (session.handles.has(idKey(open.handle?.id))) takeHandle(core, session, { open, revision });
}

/** True while the state takes the handle for disconnected. */
export function awaitsReclaim({ commitState }: OpenHandle): boolean {
  return commitState.reclaimed?.isCommitted === false;
}

/** Until then other clients may get the file without waiting for what this handle does. */
export async function reclaimCommitted(core: NodeCore, handle: OpenHandle): Promise<void> {
  await core.deferred.committed(handle.session.id);
  core.assertOwner(handle.session);
  if (handle.closed)
    throw new HoldfastError(ErrorCode.FILE_CLOSED, `${handle.path}: the handle was closed meanwhile`);
}
