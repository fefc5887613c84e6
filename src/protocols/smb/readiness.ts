import { sleep } from "../../runtime/wait.js";
import { ErrorCode } from "../../wire/errors.js";
import { RETRY_TIMEOUT_MS } from "../caller.js";
import type { Connection } from "./model.js";

const RETRY_MS = 25;
const QUORUM_WITHIN_MS = 1_000;

/**
 * Waits until the node can open a session; false: it cannot, and the connection has to end. A NEGOTIATE waits for this, because
 * macOS repeats a reconnect that fails there, and unmounts the volume if SESSION_SETUP fails. Closing at once would make a short
 * election cost clients their back-off.
 */
export async function untilServing(connection: Connection): Promise<boolean> {
  const { server, address } = connection;
  const { clock, scheduler, log } = server.runtime;
  const untilMs = clock.monotonicMs() + RETRY_TIMEOUT_MS;
  const probe = server.node.connect({ principal: "", address }, () => {});
  try {
    while (!connection.isEnded) {
      // The node lease outlasts the quorum for a moment.
      const hasQuorum = (await server.hasQuorum?.(clock.monotonicMs() + QUORUM_WITHIN_MS)) ?? true;
      const { error } = await probe.call({ ping: {} });
      if (hasQuorum && !error) return true;
      if (error?.code === ErrorCode.STOPPING || clock.monotonicMs() >= untilMs) {
        log.debug({ address, error: error?.message ?? "no quorum" }, "SMB client has to come back");
        break;
      }
      await sleep(scheduler, RETRY_MS);
    }
    return false;
  } finally {
    probe.close();
  }
}
