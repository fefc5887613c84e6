import { sleep } from "../../runtime/wait.js";
import type { Runtime } from "../../runtime/api.js";
import { HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { HandleState } from "./handle-state.js";
import { Backoff, reactionTo } from "../connection/retry.js";

/** What taking up handles asks of the session around it. */
export interface ReclaimOwner {
  /** Asks on the present link; rejects once it is gone. */
  ask(body: v1.IFileRequest): Promise<v1.IFileResponse>;
  /** The cluster rejects the handle for good. */
  loseHandle(handle: HandleState, error: HoldfastError): void;
  /** The handle is in another session by now, as the error says. */
  handleMoved(handle: HandleState, error: HoldfastError): void;
}

/** Questions on the wire at once: enough to fill a round trip, few enough to leave room for pings. */
const WINDOW = 256;
const PAUSE_FIRST_MS = 10;
const PAUSE_MAX_MS = 250;

/**
 * Takes up every handle on a new link (semantics.md A6), which has to be done before any call goes out on it. `responded`: what the
 * session step has said about handles already. Throws when the node is not the owner (any more), or the link ends.
 */
export async function reclaimAll(
  runtime: Runtime,
  handles: readonly HandleState[],
  responded: ReadonlyMap<HandleState, v1.IFileResponse>,
  owner: ReclaimOwner,
): Promise<void> {
  const left = handles.values();
  // Each further window would wait for a commit of its own.
  const unrecorded = handles.length > WINDOW;
  const some = async () => {
    for (const handle of left) await reclaim(runtime, handle, responded.get(handle), owner, unrecorded);
  };
  await Promise.all(Array.from({ length: Math.min(WINDOW, handles.length) }, some));
}

/** A rejection for the moment is asked again; a rejection for good loses this handle and no other. */
async function reclaim(
  runtime: Runtime,
  handle: HandleState,
  result: v1.IFileResponse | undefined,
  owner: ReclaimOwner,
  unrecorded: boolean,
): Promise<void> {
  const pauses = new Backoff(runtime.random, PAUSE_FIRST_MS, PAUSE_MAX_MS);
  for (let response = result; ; response = undefined) {
    response ??= await owner.ask({
      reconnect: { ...handle.reconnectBody(), ...(unrecorded && { unrecorded }) },
    });
    if (!response.error) return response.open ? handle.reconnected(response.open) : undefined;
    const error = HoldfastError.fromDetail(response.error);
    if (error.extras.sessionId !== undefined) return owner.handleMoved(handle, error);
    const reaction = reactionTo(error.code);
    if (reaction === "elsewhere") throw error;
    if (reaction !== "again" && reaction !== "again-new") return owner.loseHandle(handle, error);
    const pauseMs = Math.max(error.extras.retryAfterMs ?? 0, pauses.next());
    await sleep(runtime.scheduler, pauseMs);
  }
}
