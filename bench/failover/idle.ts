import { readFileSync } from "node:fs";
import { TestCluster } from "../../test/integration/cluster.js";

/** The kernel counts processor time in hundredths of a second. */
const TICKS_PER_SECOND = 100;
/** Until nodes are through with all that they do only once; the compiler takes minutes for code that runs so rarely. */
const SETTLE_MS = 1_000 * Number(process.env["SETTLE"] || 600);
const WATCHED_MS = 30_000;

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Processor time of each node of a cluster that has nothing to do, in percent of a core. */
export async function idleNodes(): Promise<number[]> {
  const cluster = await TestCluster.start(3);
  try {
    await sleep(SETTLE_MS);
    const pids = cluster.nodes.map(({ data }) => readFileSync(`${data}/pid`, "utf8").trim());
    const beganMs = performance.now();
    const before = pids.map(ticks);
    await sleep(WATCHED_MS);
    const seconds = (performance.now() - beganMs) / 1_000;
    return pids.map((pid, i) => ((ticks(pid) - (before[i] ?? 0)) / TICKS_PER_SECOND / seconds) * 100);
  } finally {
    await cluster.destroy();
  }
}

/** In user mode and in the kernel, of all threads of a process. */
function ticks(pid: string): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return Number(fields[11]) + Number(fields[12]);
}
