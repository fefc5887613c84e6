import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../src/client/index.js";
import type { Lab } from "../lab/lab.js";
import { WITHIN_MS } from "../lab/processes.js";

const PAUSE_MS = 200;

/**
 * Tries to lock files all through `work`, and once more after it; answers those that it got. Linux takes a lost lock again
 * without a word, so a look afterwards would not do.
 */
export async function lockedByRival(
  lab: Lab,
  names: readonly string[],
  work: () => Promise<unknown>,
): Promise<string[]> {
  const session = await connect({ nodes: lab.endpoints, deadlineMs: WITHIN_MS });
  const got = new Set<string>();
  let isOver = false;
  const contend = async (name: string) => {
    const handle = await session.open(`demo:/${name}`, { access: "read" });
    for (let isLast = false; !isLast && !got.has(name); await sleep(PAUSE_MS)) {
      isLast = isOver;
      if (await handle.tryLock({ offset: 0, length: 1 })) got.add(name);
    }
  };
  const running = [...names.map(contend), work().finally(() => (isOver = true))];
  await Promise.allSettled(running);
  await session.close();
  await Promise.all(running);
  return [...got];
}
