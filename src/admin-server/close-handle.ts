import type { Replica } from "../replica/api.js";
import type { Clock } from "../runtime/api.js";
import { type StateView, supports } from "../state/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";

/** The first and the longest retry interval: each attempt is a log entry. */
const RETRY_MS = 20;
const RETRY_MS_MAX = 500;

/**
 * Closes a handle for an operator. Its owner first finishes the handle's calls in flight, so no write lands through it after
 * the response. On timeout it throws NOT_READY; the handle may still be closed later, and a retry is harmless. The
 * holder of a named lock is only revoked, unless the request says `now`.
 */
export async function closeHandle(
  parts: { readonly replica: Replica; readonly clock: Clock; readonly timeoutMs: number },
  request: v1.IForceClose,
  sleep: (ms: number) => Promise<void>,
): Promise<v1.ICommandResult> {
  const { replica, clock } = parts;
  if (!request.now) checkCanWait(replica.state, request.handleId ?? new Uint8Array(0));
  const deadlineMs = clock.monotonicMs() + parts.timeoutMs;
  for (let asked = false, pauseMs = RETRY_MS; ; asked = true, pauseMs = Math.min(2 * pauseMs, RETRY_MS_MAX)) {
    const result = await replica.propose({ forceClose: { ...request, whenIdle: true } }, { deadlineMs });
    if (!result.error) return result;
    const error = HoldfastError.fromDetail(result.error);
    // The owner has closed it, as requested.
    if (asked && (error.code === ErrorCode.NO_CHANGE || error.code === ErrorCode.UNKNOWN_HANDLE))
      return { handle: replica.state.handle(request.handleId ?? new Uint8Array(0)) ?? null };
    if (error.code !== ErrorCode.NOT_READY || clock.monotonicMs() + pauseMs >= deadlineMs) throw error;
    await sleep(pauseMs);
  }
}

/** The state ends these locks at once, while their holder may still be at work. */
function checkCanWait(state: StateView, id: Uint8Array): void {
  const handle = state.handle(id);
  const isOfFile = handle?.locksOnly && handle.locks.length > 0;
  if (!isOfFile && (!state.lockClaim(id)?.token || supports(state.cluster(), "groundsToPassOn"))) return;
  throw new HoldfastError(
    ErrorCode.PRECONDITION_FAILED,
    `this lock would pass on while its holder may still be at work: ${isOfFile ? "the holder of a file's lock cannot be revoked" : "a close waits for it from cluster version 15 on"}`,
    { next: "stop the holder, or add --now --reason TEXT" },
  );
}
