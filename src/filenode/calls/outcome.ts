import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { isSamePath } from "../../wire/folded.js";
import { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { resolveShare } from "../resolve.js";
import { effectReply } from "../effects/outcome.js";
import type { OwnedSession } from "../sessions/sessions.js";
import type { Call, Reply } from "./call.js";
import { openReply } from "./open-reply.js";

/** Reports the state of a mutating call whose response was lost: never seen, in flight, or its response. */
export async function resolveCall(core: NodeCore, call: Call, request: v1.IResolveRequest): Promise<Reply> {
  core.admit(call.session);
  const asked = request.request;
  if (!asked && request.path) {
    resolveShare(core, core.identityOf(call.session), request.share ?? "", "write");
    const change = await lastChangeOf(core, call.session, request.share ?? "", request.path);
    return { resolve: { known: change !== null, change } };
  }
  if (!asked) throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "resolve names no request id");
  const reply = await core.options.coordinator.query(
    { slot: { sessionId: call.session.id, slot: asked.slot ?? 0 } },
    call.deadlineMs,
  );
  if (reply.error) throw HoldfastError.fromDetail(reply.error);
  const slot = reply.slots?.[0];
  if (!slot || slot.sequence !== asked.sequence) return { resolve: { known: false } };
  if (slot.underWay) return { resolve: { known: true, underWay: true } };
  // Reset by a transient rejection: it was not done, and may be retried.
  if (!slot.result?.length) return { resolve: { known: false } };
  const result = v1.CommandResult.decode(slot.result);
  return { resolve: { known: true, response: responseOf(result) } };
}

/** What the node's own checks say to a name that is taken, or to a file that may not be replaced. */
const OWN_RESULT_CAUSES: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.ACCESS_DENIED,
  ErrorCode.FILE_IS_A_DIRECTORY,
  ErrorCode.OBJECT_NAME_COLLISION,
  ErrorCode.PRECONDITION_FAILED,
  ErrorCode.STALE_FILE_ID,
]);

/**
 * A replay skips no check, since its first attempt may never have arrived. But a put, rename or link that did may be rejected for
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
    const mayBeOwn = error instanceof HoldfastError && OWN_RESULT_CAUSES.has(error.code);
    if (!mayBeOwn || !call.replay || call.request === null) throw error;
    const { underWay, response } = (await resolveCall(core, call, { request: call.request })).resolve ?? {};
    if (underWay)
      throw new HoldfastError(ErrorCode.NOT_READY, "the first attempt is still in flight", {
        retryAfterMs: 20,
      });
    if (!response || response.error) throw error;
    return response;
  }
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
function responseOf(result: v1.ICommandResult): v1.IFileResponse {
  if (result.error) return { error: result.error };
  if (result.open?.handle) {
    const open = openReply(result.open.handle, result.open, null);
    // A POSIX client knows files by their ids.
    if (open.openSequence) open.info = { fileId: result.open.handle.fileId ?? "" };
    return { open };
  }
  if (result.lock) return { lock: { held: result.lock.held ?? [], revision: result.revision ?? 0 } };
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
