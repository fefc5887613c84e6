import type { Scheduler } from "../../runtime/api.js";
import { sleep } from "../../runtime/wait.js";
import type { Vfs } from "../api.js";
import { LookCounts } from "./look-counts.js";
import { readStatement } from "./sight.js";

/** Often, so that caches with short timeouts are full when the count changes. */
const POLL_MS = 50;
/** A node that runs counts at least every three seconds. */
const POLLS_MAX = 90;

/**
 * The coherence probe for a host on which no node runs: it only reads. A node raises its count before it states it, so a lower
 * count after a statement comes from a cache. Nodes that do not run are in neither list.
 */
export async function watchOthers(
  vfs: Vfs,
  names: readonly string[],
  scheduler: Scheduler,
): Promise<{ readonly timely: string[]; readonly late: string[] }> {
  const counts = new LookCounts();
  const isTimely = async (name: string): Promise<boolean | null> => {
    const first = await readStatement(vfs, name);
    if (!first?.overwrites) return null;
    for (let polls = 0; polls < POLLS_MAX; polls++) {
      const stated = await readStatement(vfs, name);
      const count = await counts.read(vfs, name, true);
      // A new process counts from one again.
      if (stated?.life !== first.life) return null;
      if (polls > 0 && stated.look > first.look) return count >= stated.look;
      await sleep(scheduler, POLL_MS);
    }
    return null;
  };
  try {
    const verdicts = await Promise.all(names.map(isTimely));
    const those = (verdict: boolean) => names.filter((_, i) => verdicts[i] === verdict);
    return { timely: those(true), late: those(false) };
  } finally {
    counts.close();
  }
}
