/**
 * The log stores the response to a call that reaches it. A call that this node's own checks reject does not, and a second copy of it
 * might pass them. So the owner keeps track of the attempts under each request id (semantics.md B8).
 */
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import type { SlotAttempts } from "../sessions/sessions.js";
import type { Call, Reply } from "./call.js";

/** The rejections that depend on what other calls have done, or on the first attempt itself. */
const CHANGEABLE: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.ACCESS_DENIED,
  ErrorCode.CANNOT_DELETE,
  ErrorCode.DIRECTORY_NOT_EMPTY,
  ErrorCode.DISK_FULL,
  ErrorCode.FILE_IS_A_DIRECTORY,
  ErrorCode.FILE_LOCK_CONFLICT,
  // The name is that of a symbolic link, FIFO or socket.
  ErrorCode.INVALID_PARAMETER,
  ErrorCode.NOT_A_DIRECTORY,
  ErrorCode.OBJECT_NAME_COLLISION,
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
  ErrorCode.PRECONDITION_FAILED,
  ErrorCode.STALE_FILE_ID,
]);

/** A client may repeat the call under its id: once the disk has space again, or with the path that its file has now. */
const LEAVE_ID_FREE: ReadonlySet<ErrorCode> = new Set([ErrorCode.DISK_FULL, ErrorCode.STALE_FILE_ID]);

/** True if another attempt of the same call might not be rejected so. */
export function isChangeable(error: unknown): error is HoldfastError {
  return error instanceof HoldfastError && CHANGEABLE.has(error.code);
}

/** Runs an attempt of a call, so that all attempts under its request id agree on the outcome. */
export function asAttempt(call: Call, run: () => Promise<Reply> | Reply): Promise<Reply> | Reply {
  const { session, request } = call;
  const [number, sequence] = [request?.slot ?? 0, request?.sequence ?? 0];
  // NFS has slots of its own, and uses the id of a rejected call for another.
  if (sequence === 0 || number >= limits.slotsPerPosixSession || session.peer?.resumesById) return run();
  const known = session.attempts.get(number);
  const slot = known ?? { sequence, begun: 0, running: 0, rejected: null };
  if (known === undefined) session.attempts.set(number, slot);
  const mayBeRepeat = known ? sequence <= known.sequence : session.connection > 1;
  slot.sequence = Math.max(slot.sequence, sequence);
  return attempt(call, slot, sequence, mayBeRepeat, run);
}

async function attempt(
  call: Call,
  slot: SlotAttempts,
  sequence: number,
  mayBeRepeat: boolean,
  run: () => Promise<Reply> | Reply,
): Promise<Reply> {
  const { rejected } = slot;
  if (rejected?.sequence === sequence) throw rejected.error;
  if (rejected !== null && sequence < rejected.sequence)
    throw new HoldfastError(
      ErrorCode.SEQUENCE_MISORDERED,
      `slot ${call.request?.slot ?? 0}: call ${sequence} is older than the last one, ${slot.sequence}`,
    );
  const begun = ++slot.begun;
  const beganAlone = ++slot.running === 1;
  try {
    return await run();
  } catch (error) {
    if (!isChangeable(error)) throw error;
    if (slot.running > 1)
      throw new HoldfastError(ErrorCode.OUTCOME_UNKNOWN, "another attempt of the call is in flight", {
        retryAfterMs: 20,
      });
    const ranAlone = beganAlone && slot.begun === begun;
    if (ranAlone && (call.replay || !mayBeRepeat)) {
      if (!LEAVE_ID_FREE.has(error.code)) slot.rejected = { sequence, error };
      throw error;
    }
  } finally {
    slot.running--;
  }
  // It may have met the result of another attempt, which it has not looked up, or looked up too early.
  call.replay = call.mayBeCommitted = true;
  return attempt(call, slot, sequence, false, run);
}
