import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { isSamePath } from "../../wire/folded.js";
import { v1 } from "../../wire/index.js";
import { sameBytes } from "../../wire/same-bytes.js";
import type { NodeCore } from "../core.js";
import { resolve, resolveShare } from "../resolve.js";
import { effectReply } from "../effects/outcome.js";
import { endEffect } from "../effects/runs.js";
import type { OwnedSession } from "../sessions/sessions.js";
import { isChangeable } from "./attempts.js";
import { type Call, type Reply, useUp } from "./call.js";
import { openReply } from "./open-reply.js";
import { LeaseBit } from "../../wire/lease-state.js";

/**
 * Reports the state of a mutating call whose response was lost: never seen, in flight, or its response. `mayPerform`: `call` is
 * a replay of it, and goes on to perform a pending effect.
 */
export async function resolveCall(
  core: NodeCore,
  call: Call,
  request: v1.IResolveRequest,
  mayPerform = false,
): Promise<Reply> {
  core.admit(call.session);
  const asked = request.request;
  if (!asked && request.path) {
    resolveShare(core, core.identityOf(call.session), request.share ?? "", "write");
    // In this order, since a pending delete becomes a change of the name at the file's last close.
    const change =
      (await pendingDeleteOf(core, call, request.share ?? "", request.path)) ??
      (await lastChangeOf(core, call.session, request.share ?? "", request.path));
    core.admit(call.session);
    return { resolve: { known: change !== null, change } };
  }
  if (!asked) throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "resolve names no request id");
  if (request.abandon && (await abandon(core, call, asked))) {
    core.admit(call.session);
    return { resolve: { known: false } };
  }
  const reply = await core.options.coordinator.query(
    { slot: { sessionId: call.session.id, slot: asked.slot ?? 0 } },
    call.deadlineMs,
  );
  if (reply.error) throw HoldfastError.fromDetail(reply.error);
  // The session may have moved while the query waited, and only its owner may say that a call was not done.
  core.admit(call.session);
  const slot = reply.slots?.[0];
  if (!slot || slot.sequence !== asked.sequence) return { resolve: { known: false } };
  if (slot.underWay) {
    if (!mayPerform && !hasOtherAttempt(call, asked)) await endAbandoned(core, call, slot.result);
    return { resolve: { known: true, underWay: true } };
  }
  // Reset by a transient rejection: it was not done, and may be retried.
  if (!slot.result?.length) return { resolve: { known: false } };
  const result = v1.CommandResult.decode(slot.result);
  // The response of `useUp`, which is not the call's.
  if (result.error?.code === ErrorCode.NO_CHANGE) return { resolve: { known: false } };
  await grantHolds(core, call.session, result);
  core.admit(call.session);
  return { resolve: { known: true, response: responseOf(core, result) } };
}

function hasOtherAttempt(call: Call, { slot }: v1.IRequestId): boolean {
  return [...call.session.identified].some(
    (other) => other !== call && (other.request?.slot ?? 0) === (slot ?? 0),
  );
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

/**
 * The intent of an effect can be committed after its call's deadline, and no attempt performs it then. A client that has given the
 * call up sends no replay, and the checks may reject one. So the effect would block its names for as long as the session lasts.
 */
async function endAbandoned(core: NodeCore, { session }: Call, stored?: Uint8Array | null): Promise<void> {
  const { open, effect, close } = v1.CommandResult.decode(stored ?? new Uint8Array(0));
  const id = (open ?? effect ?? close)?.effect?.id;
  const { effects } = await core.options.coordinator.query({
    stale: true,
    effects: { sessionId: session.id },
  });
  core.admit(session);
  for (const pending of effects ?? []) if (pending.id === id) void endEffect(core, pending);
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

/** What is known of the first attempt of a replay. Null: the call is no replay, or has no request id. */
async function firstAttemptOf(
  core: NodeCore,
  call: Call,
  { mayPerform }: { mayPerform: boolean },
): Promise<v1.IResolveReply | null> {
  if (!call.replay || !call.request?.sequence) return null;
  return (await resolveCall(core, call, { request: call.request }, mayPerform)).resolve ?? null;
}

/** The response that a replay's first attempt has got; null: none. Throws OUTCOME_UNKNOWN while that is in flight: it may end without one. */
export async function firstResponseOf(core: NodeCore, call: Call): Promise<v1.IFileResponse | null> {
  const { underWay, response = null } = (await firstAttemptOf(core, call, { mayPerform: false })) ?? {};
  if (!underWay) return response;
  throw new HoldfastError(ErrorCode.OUTCOME_UNKNOWN, "the first attempt is still in flight", {
    retryAfterMs: 20,
  });
}

/** Whether the first attempt of a replayed open is in the log, by its request id or its create guid (semantics.md B2). */
export async function hasFirstAttempt(
  core: NodeCore,
  call: Call,
  { share = null, createGuid, handleId }: v1.IOpenRequest,
  path: string,
): Promise<boolean> {
  if (!call.replay) return false;
  if ((await firstAttemptOf(core, call, { mayPerform: true }))?.known) return true;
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

/**
 * A replay skips no check, since its first attempt may never have arrived. But a call that did arrive may be rejected for
 * its own result: then it gets the recorded response.
 */
export async function recordedIfRejected(
  core: NodeCore,
  call: Call,
  work: () => Promise<Reply>,
): Promise<Reply> {
  try {
    return await work();
  } catch (error) {
    if (!isChangeable(error)) throw error;
    const response = await firstResponseOf(core, call);
    if (!response || response.error) throw error;
    return response;
  }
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
    (error: unknown) => (isChangeable(error) ? null : Promise.reject(error)),
  );
  if (!found?.stat) return null;
  const file = { share, path: found.path, deleterGuid: call.session.record.clientGuid ?? null };
  const { error, deletePending } = await core.options.coordinator.query({ file });
  if (error) throw HoldfastError.fromDetail(error);
  return deletePending ? { share, path: found.path, kind: v1.EffectKind.EFFECT_DELETE } : null;
}

/** What the session's client did to a name, if no other client has changed that since (semantics.md B7). */
export async function lastChangeOf(
  core: NodeCore,
  session: OwnedSession,
  share: string,
  path: string,
): Promise<v1.INameChangeRecord | null> {
  if (!core.has("replaysByName")) return null;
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
