/**
 * The one way in and out of a call. A handler runs as if its call were the only copy, and may throw anything. `serve` checks the lease
 * before and after it, and lets the log say whether a rejection stands (semantics.md B8).
 */
import { classOf, ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { closeDirectories } from "../resolve.js";
import { rejectWhileFrozen } from "../sessions/release.js";
import { type Call, rejectCommand, rejectWhileEnding, type Reply } from "./call.js";
import { otherCopiesOf, slotOf, storedResponse } from "./outcome.js";

export async function serve(
  core: NodeCore,
  call: Call,
  request: v1.IFileRequest,
  handler: (core: NodeCore, call: Call, request: v1.IFileRequest) => Promise<Reply> | Reply,
): Promise<Reply> {
  const { session } = call;
  rejectWhileFrozen(core, session);
  if (!request.closeSession) rejectWhileEnding(session);
  core.assertOwner(session);
  session.running.begin();
  call.counted.push(session.running);
  if (!request.read && (!request.write || request.write.append)) session.calls.add(call);
  core.nfsRecalls.began(call);
  let reply: Reply;
  try {
    reply = await handler(core, call, request);
  } catch (thrown) {
    reply = await decide(core, call, HoldfastError.from(thrown)).catch((error: unknown) => {
      // A node without a lease may have seen what the next owner has done.
      if (classOf(HoldfastError.from(error).code) === "final") assertMayRespond(core, call);
      throw error;
    });
  } finally {
    core.nfsRecalls.ended(call);
    closeDirectories(call);
    session.calls.delete(call);
    session.running.end();
  }
  assertMayRespond(core, call);
  return reply;
}

function assertMayRespond(core: NodeCore, call: Call): void {
  core.assertOwner(call.hasEndedSession ? null : call.session);
}

/** Throws the handler's error if it stands. Otherwise the call gets what the log has for it. */
async function decide(core: NodeCore, call: Call, error: HoldfastError): Promise<Reply> {
  const { request, replay, session } = call;
  if (!request?.sequence || call.hasEndedSession || call.logHas === "rejection") throw error;
  if (classOf(error.code) === "unknown" || error.code === ErrorCode.REQUEST_MISMATCH) throw error;
  const isRetry = classOf(error.code) === "retry";
  // A replay makes the whole response again, of which the log has only a part.
  if (call.logHas === "success" && (isRetry || !replay))
    throw undecided(`it was done, and then: ${error.message}`);
  if (session.peer?.isFrontEnd && !replay) throw error;
  if (error.code === ErrorCode.FILE_CLOSED) return orDoneBefore(core, call, request, error);
  if (isRetry) throw error;
  core.assertOwner(session);
  const staysFree = leavesIdFree(call, error);
  if (!staysFree && (await storeRejection(core, call, error))) throw error;
  const mayBeDoneYet = !staysFree || otherCopiesOf(call, request).length > 0;
  const slot = await slotOf(core, call, request);
  if (slot.result === null) throw mayBeDoneYet ? undecided(IN_FLIGHT) : error;
  // The replay of an open has to resume its handle, which needs space. Until then the handle would not protect its file.
  if (error.code === ErrorCode.DISK_FULL && slot.result.open) throw undecided(error.message, FULL_RETRY_MS);
  if (slot.isUsedUp) throw error;
  return (await storedResponse(core, call, slot)) ?? Promise.reject(undecided(IN_FLIGHT));
}

/**
 * A client may send the call again under its id: a first attempt when there is space again, and any with the path that its file has
 * now. NFS uses the id of a rejected call for another.
 */
function leavesIdFree({ session, replay }: Call, { code }: HoldfastError): boolean {
  return (
    code === ErrorCode.STALE_FILE_ID ||
    (code === ErrorCode.DISK_FULL && !replay) ||
    !!session.peer?.resumesById
  );
}

/** True if no copy of the call has used the request id, and none can from now on. */
async function storeRejection(core: NodeCore, call: Call, error: HoldfastError): Promise<boolean> {
  const result = await core.options.coordinator.execute(rejectCommand(call, error), call.deadlineMs);
  if (result.error && result.error.code !== ErrorCode.NO_CHANGE) throw HoldfastError.fromDetail(result.error);
  return !result.error;
}

/** A handle that is not open here may have changed its file before. Its locks have gone with it, or wait for its reconnect. */
async function orDoneBefore(
  core: NodeCore,
  call: Call,
  request: v1.IRequestId,
  closed: HoldfastError,
): Promise<Reply> {
  if (otherCopiesOf(call, request).some(({ parkedId }) => parkedId === 0)) throw undecided(IN_FLIGHT);
  const slot = await slotOf(core, call, request);
  const effect = slot.result?.effect;
  if (!effect || effect.status === v1.EffectResult.Status.PARKED) throw closed;
  return (await storedResponse(core, call, slot)) ?? Promise.reject(undecided(IN_FLIGHT));
}

const IN_FLIGHT = "another copy of the call is in flight";
const FULL_RETRY_MS = 250;

function undecided(why: string, retryAfterMs = 20): HoldfastError {
  return new HoldfastError(ErrorCode.OUTCOME_UNKNOWN, `the call has no response yet: ${why}`, {
    retryAfterMs,
  });
}
