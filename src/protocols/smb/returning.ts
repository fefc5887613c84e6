import { sleep } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Request } from "./request.js";

/** Clients of one node notice its loss up to an echo interval apart, and Linux waits 3 s after a refused connection. */
export const OTHERS_RETURN_WITHIN_MS = 10_000;
const PAUSE_MS = 100;

/**
 * Runs a create. During a failover it finds files whose other holders are not back yet (semantics.md C5). Linux 6.1 passes that
 * refusal on to the program as EIO, so the create is repeated until they have had time to return.
 */
export async function whileOthersReturn<T>(request: Request, create: () => Promise<T>): Promise<T> {
  // To a replay the same status says that its first run still waits.
  if (request.replay) return create();
  const { clock, scheduler } = request.connection.server.runtime;
  const untilMs = clock.monotonicMs() + OTHERS_RETURN_WITHIN_MS;
  for (;;) {
    try {
      return await create();
    } catch (thrown) {
      const isAway = HoldfastError.from(thrown).code === ErrorCode.FILE_NOT_AVAILABLE;
      if (!isAway || clock.monotonicMs() >= untilMs) throw thrown;
    }
    await sleep(scheduler, PAUSE_MS);
    if (request.cancelled)
      throw new HoldfastError(ErrorCode.CANCELLED, "cancelled while other clients return");
  }
}
