import type { CoordinatorClient } from "../../../src/coordinator/api.js";
import { sleep } from "../../../src/runtime/wait.js";
import type { Scheduler } from "../../../src/runtime/api.js";

/** A coordinator whose commands take `delayMs()` before they are committed, as during an election or a slow fsync. */
export function withSlowCommits(
  client: CoordinatorClient,
  scheduler: Scheduler,
  delayMs: () => number,
): CoordinatorClient {
  return {
    ...client,
    async execute(...command) {
      const ms = delayMs();
      if (ms > 0) await sleep(scheduler, ms);
      return client.execute(...command);
    },
  };
}
