import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { isSamePath } from "../../wire/folded.js";
import { v1 } from "../../wire/index.js";
import { sameBytes } from "../../wire/same-bytes.js";
import { isInterim, isSameCall } from "../../wire/stored-responses.js";
import { ABSENT } from "../../vfs/names.js";
import type { NodeCore } from "../core.js";
import { resolve, resolveShare } from "../resolve.js";
import { effectReply } from "../effects/outcome.js";
import { endEffect } from "../effects/runs.js";
import { type CallInFlight, isSameId, type OwnedSession } from "../sessions/sessions.js";
import type { Call, Reply } from "./call.js";
import { openReply } from "./open-reply.js";
import { LeaseBit } from "../../wire/lease-state.js";

/** Reports what became of a mutating call whose response was lost: it was never seen, is in flight, or has a response. */
export async function resolveCall(core: NodeCore, call: Call, request: v1.IResolveRequest): Promise<Reply> {
  const asked = request.request;
  if (!asked && request.path) {
    resolveShare(core, core.identityOf(call.session), request.share ?? "", "write");
    // In this order, since a pending delete becomes a change of the name at the file's last close.
    const change =
      (await pendingDeleteOf(core, call, request.share ?? "", request.path)) ??
      (await lastChangeOf(core, call.session, request.share ?? "", request.path));
    return { resolve: { known: change !== null, change } };
  }
  if (!asked) throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "resolve names no request id");
  if (request.abandon && (await abandon(core, call, asked))) return { resolve: { known: false } };
  const slot = await slotOf(core, call, asked);
  if (slot.result === null || slot.isUsedUp) return { resolve: { known: false } };
  const response = await responseIn(core, call, slot);
  return { resolve: response ? { known: true, response } : { known: true, underWay: true } };
}

/** What the log has under a request id. */
interface Slot {
  readonly request: v1.IRequestId;
  /** Null: the call has not reached the log, or was set back by a transient rejection. */
  readonly result: v1.ICommandResult | null;
  readonly callHash: number;
  /** The result is that of `useUp`, and not of a call. */
  readonly isUsedUp: boolean;
}

export async function slotOf(
  core: NodeCore,
  { session, deadlineMs }: Call,
  request: v1.IRequestId,
): Promise<Slot> {
  const query = { slot: { sessionId: session.id, slot: request.slot ?? 0 } };
  const { error, slots } = await core.options.coordinator.query(query, deadlineMs);
  if (error) throw HoldfastError.fromDetail(error);
  const slot = slots?.find(({ sequence }) => sequence === request.sequence);
  const result = slot?.result?.length ? v1.CommandResult.decode(slot.result) : null;
  return {
    request,
    result,
    callHash: slot?.callHash ?? 0,
    isUsedUp: result?.error?.code === ErrorCode.NO_CHANGE,
  };
}

/** The response that another copy of this call has got. Null: that copy is still in flight. */
export async function storedResponse(core: NodeCore, call: Call, slot: Slot): Promise<Reply | null> {
  if (!isSameCall(slot.callHash, call.hash))
    throw new HoldfastError(
      ErrorCode.REQUEST_MISMATCH,
      "the request id is that of another call with other arguments",
      {
        next: "use a new sequence number for a new call",
      },
    );
  const response = await responseIn(core, call, slot);
  if (response?.error) throw HoldfastError.fromDetail(response.error);
  return response;
}

async function responseIn(core: NodeCore, call: Call, { request, result }: Slot): Promise<Reply | null> {
  if (result === null) return null;
  if (isInterim(result)) {
    // The round of `endUnclaimed` would take a second, for which the client would wait.
    const effect = (result.open ?? result.effect ?? result.close)?.effect;
    if (effect && otherCopiesOf(call, request).length === 0)
      await endIfPending(core, call.session, effect.id);
    return null;
  }
  await grantHolds(core, call.session, result);
  return responseOf(core, result);
}

async function endIfPending(core: NodeCore, session: OwnedSession, id?: number | null): Promise<void> {
  const query = { stale: true, effects: { sessionId: session.id } };
  const { effects } = await core.options.coordinator.query(query);
  for (const pending of effects ?? []) if (pending.id === id) void endEffect(core, pending);
}

/** The other calls with this request id that run at this node. */
export function otherCopiesOf(call: Call, request: v1.IRequestId): CallInFlight[] {
  return [...call.session.calls].filter((other) => other !== call && isSameId(other.request, request));
}

/** True: the call was not done, and no copy of it that is still in flight can do it. */
async function abandon(core: NodeCore, call: Call, request: v1.IRequestId): Promise<boolean> {
  try {
    return await useUp(core, call, request);
  } catch (error) {
    // Another call has the slot.
    if (HoldfastError.from(error).code === ErrorCode.SEQUENCE_MISORDERED) return false;
    throw error;
  }
}

/** Uses a request id up, with a command that needs no free space. False: a call has used it before. */
async function useUp(core: NodeCore, call: Call, request: v1.IRequestId): Promise<boolean> {
  const cancelPending = { fence: call.session.fence(), request, pendingId: 0 };
  const { error, repeated } = await core.options.coordinator.execute({ cancelPending }, call.deadlineMs);
  if (!error || error.code === ErrorCode.NO_CHANGE) return true;
  if (repeated || error.code === ErrorCode.REQUEST_MISMATCH) return false;
  throw HoldfastError.fromDetail(error);
}

/** Waits for the I/O at this node that the grant's own response waits for (lock.ts, open.ts). */
async function grantHolds(
  core: NodeCore,
  session: OwnedSession,
  { lock, open }: v1.ICommandResult,
): Promise<void> {
  // The result of a lock does not name its handle.
  if (lock)
    for (const file of new Set([...session.handles.values()].map(({ openFile }) => openFile)))
      await file.settled();
  if (open?.lease?.state && !(open.lease.state & LeaseBit.write))
    await core.files.find(open.handle?.share ?? "", open.handle?.fileId ?? "")?.presentWritesEnded();
}

/** Whether the first attempt of a replayed open is in the log, by its request id or its create guid (semantics.md B2). */
export async function hasFirstAttempt(
  core: NodeCore,
  call: Call,
  { share = null, createGuid, handleId }: v1.IOpenRequest,
  path: string,
): Promise<boolean> {
  if (!call.replay) return false;
  const slot = call.request?.sequence ? await slotOf(core, call, call.request) : null;
  if (slot?.result && !slot.result.error) return true;
  const isFirst = (handle: v1.IHandleRecord) =>
    (!!handleId?.length && sameBytes(handle.id, handleId)) ||
    (!!createGuid?.length && !!handle.replayEligible && sameBytes(handle.createGuid, createGuid));
  if ([...call.session.handles.values()].some(({ record }) => isFirst(record))) return true;
  // The second query finds a file that was renamed while its client was away.
  for (const query of [
    { file: { share, path } },
    { handlesAwaiting: call.session.record.clientGuid ?? null },
  ]) {
    const { error, handles } = await core.options.coordinator.query(query);
    if (error) throw HoldfastError.fromDetail(error);
    if (handles?.some(isFirst)) return true;
  }
  return false;
}

/** A delete by the session's client that waits for the last close of the file. */
async function pendingDeleteOf(
  core: NodeCore,
  call: Call,
  share: string,
  asked: string,
): Promise<v1.INameChangeRecord | null> {
  const named = { share, path: asked, ignoreCase: true };
  const found = await resolve(core, call, named, { use: "write", access: 0, allowsStream: true }).catch(
    (error: unknown) => (isMiss(HoldfastError.from(error)) ? null : Promise.reject(error)),
  );
  if (!found?.stat) return null;
  const file = { share, path: found.path, deleterGuid: call.session.record.clientGuid ?? null };
  const { error, deletePending } = await core.options.coordinator.query({ file });
  if (error) throw HoldfastError.fromDetail(error);
  return deletePending ? { share, path: found.path, kind: v1.EffectKind.EFFECT_DELETE } : null;
}

function isMiss({ code }: HoldfastError): boolean {
  return ABSENT.has(code) || code === ErrorCode.ACCESS_DENIED || code === ErrorCode.INVALID_PARAMETER;
}

/** What the session's client did to a name, if no other client has changed that since (semantics.md B7). */
export async function lastChangeOf(
  core: NodeCore,
  session: OwnedSession,
  share: string,
  path: string,
): Promise<v1.INameChangeRecord | null> {
  const reply = await core.options.coordinator.query({ nameChangesBy: session.record.clientGuid ?? null });
  if (reply.error) throw HoldfastError.fromDetail(reply.error);
  return reply.nameChanges?.findLast((c) => c.share === share && isSamePath(c.path ?? "", path)) ?? null;
}

/** A stored result in the form in which the client would have got it. */
function responseOf(core: NodeCore, result: v1.ICommandResult): v1.IFileResponse {
  if (result.error) return { error: result.error };
  if (result.open?.handle) {
    const open = openReply(result.open.handle, result.open, null);
    // A POSIX client knows files by their ids.
    if (open.openSequence) open.info = { fileId: result.open.handle.fileId ?? "" };
    return { open };
  }
  if (result.lock) return { lock: { held: result.lock.held ?? [], revision: core.tokenOf(result) } };
  if (result.close) return { close: closeReply(result.close) };
  const effect = result.effect;
  if (effect?.outcome && effect.outcome.length > 0) return v1.FileResponse.decode(effect.outcome);
  if (effect?.effect) return effectReply(effect.effect);
  return { done: {} };
}

function closeReply(close: v1.ICloseResult): v1.ICloseReply {
  const stored = close.closeResult;
  return { info: stored && stored.length > 0 ? v1.FileInfo.decode(stored) : null };
}
