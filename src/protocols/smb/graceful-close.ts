import { sleep, within } from "../../runtime/wait.js";
import type { Connection } from "./connection.js";
import { Command } from "./header.js";

/** A client that has sent nothing for so long is unlikely to have a request on the wire. */
const QUIET_MS = 10;
/** How long such a pause is waited for. */
const QUIET_WITHIN_MS = 250;
/** How long a client that always has requests in flight is served on. */
const IDLE_WITHIN_MS = 1_500;
/** How long its last requests may take. Those that wait longer wait for another client. */
const LAST_WITHIN_MS = 1_000;

/**
 * Closes a connection at a moment when every request that has arrived has its response. SMB cannot tell a client to stop sending, and
 * Linux fails some calls whose response is lost. So the client is served on until it pauses; failing that, until it has
 * nothing in flight. Requests are left unread only if it never does, and those have no effect.
 */
export async function closeGracefully(connection: Connection): Promise<void> {
  const { clock, scheduler } = connection.server.runtime;
  const isIdle = () => connection.inFlight().every(({ header }) => header.command === Command.CHANGE_NOTIFY);
  const waitFor = (condition: () => boolean, ms: number) =>
    within(
      scheduler,
      ms,
      new Promise<void>((resolve) => {
        connection.onProgress = () => {
          if (!connection.isEnded && !condition()) return;
          connection.isReading = false;
          resolve();
        };
        connection.onProgress();
      }),
    );

  const untilMs = clock.monotonicMs() + QUIET_WITHIN_MS;
  for (let isQuiet = false; !isQuiet && !connection.isEnded && clock.monotonicMs() < untilMs; ) {
    const { received } = connection;
    const wasIdle = isIdle();
    await sleep(scheduler, QUIET_MS);
    isQuiet = wasIdle && received === connection.received;
  }
  await waitFor(isIdle, IDLE_WITHIN_MS);
  connection.isReading = false;
  for (const request of connection.inFlight())
    if (request.header.command === Command.CHANGE_NOTIFY) request.cancel();
  await waitFor(() => connection.inFlight().length === 0, LAST_WITHIN_MS);
  connection.end();
}
