import type { Socket } from "node:net";
import type { NodeLease, Runtime } from "../../runtime/api.js";
import { sleep } from "../../runtime/wait.js";
import { NoResponse, Unavailable } from "./errors.js";
import { PAUSE_MS, RETRY_TIMEOUT_MS } from "./files.js";

/**
 * Holds a request while the node lease has lapsed. HTTP has no sequence numbers, so a node that wakes from a pause cannot tell
 * whether the client has repeated the request elsewhere. If the lease was revoked, the connection is closed before the next begins.
 */
export async function untilLeaseHeld(
  { lease, runtime }: { readonly lease: NodeLease; readonly runtime: Runtime },
  client: Socket,
): Promise<void> {
  const untilMs = runtime.clock.monotonicMs() + RETRY_TIMEOUT_MS;
  while (lease.leftMs() <= 0) {
    if (runtime.clock.monotonicMs() >= untilMs)
      throw new Unavailable("this node does not hold its node lease");
    await sleep(runtime.scheduler, PAUSE_MS);
    if (client.destroyed) throw new NoResponse("the connection ended while the node lease had lapsed");
  }
}
