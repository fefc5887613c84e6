/** The order in which jobs start, and which of them may run at the same time. */
import type { Job, Stage } from "./plan.js";
import { type Durations, keyOf } from "./times.js";

/** Where a job runs. */
export interface Slot {
  /** Selects the job's ports: see `freePorts` in test/integration/cluster.ts. */
  readonly lane: number;
  readonly idle: boolean;
}

export type Run = (job: Job, slot: Slot) => Promise<void>;

const STAGES: readonly Stage[] = ["costly", "parallel", "serial", "tolerant", "virtual", "alone"];

/** These start together, so that the many processes of smbtorture run beside a single node with a long lease. */
const PAIR = ["upgrade/releases", "protocols/smb/torture"];

/** Jobs that may run together follow each other, the longest first, so that the lanes end together. A new job counts as long. */
export function inOrder(jobs: readonly Job[], durations: Durations): Job[] {
  const rank = ({ name }: Job) => (PAIR.includes(name) ? PAIR.indexOf(name) : PAIR.length);
  const seconds = (job: Job) => durations[keyOf(job)] ?? Number.MAX_SAFE_INTEGER;
  return [...jobs].sort(
    (a, b) =>
      STAGES.indexOf(a.stage) - STAGES.indexOf(b.stage) || rank(a) - rank(b) || seconds(b) - seconds(a),
  );
}

function mayRunBeside({ stage }: Job, other: Job): boolean {
  const sharesCores = ["costly", "parallel", "tolerant"].includes(other.stage);
  return sharesCores && (stage === other.stage || stage === "virtual");
}

/**
 * Runs the jobs in their order on two lanes. The next one starts as soon as it may run beside the job in the other lane. Meanwhile a
 * third lane takes simulations out of the queue, to use the CPU time that is left.
 */
export async function runQueue(jobs: readonly Job[], run: Run): Promise<void> {
  const queue = [...jobs];
  const simulations = (async () => {
    for (const job of jobs) {
      if (job.stage !== "virtual" || !queue.includes(job)) continue;
      queue.splice(queue.indexOf(job), 1);
      await run(job, { lane: 0, idle: true });
    }
  })();
  const lanes = new Map<number, { readonly job: Job; readonly ended: Promise<unknown> }>();
  const endings = () => [...lanes.values()].map(({ ended }) => ended);
  for (let job = queue[0]; job !== undefined; job = queue[0]) {
    const [other, second] = lanes.values();
    if (second || (other && !mayRunBeside(job, other.job))) {
      await Promise.race(endings());
      continue;
    }
    queue.shift();
    if (job.stage === "alone") await simulations;
    const lane = lanes.has(0) ? 1 : 0;
    const ended = run(job, { lane, idle: job.stage === "virtual" && other !== undefined }).then(() =>
      lanes.delete(lane),
    );
    lanes.set(lane, { job, ended });
  }
  await Promise.all([simulations, ...endings()]);
}

/** How long `runQueue` takes for the jobs, by a model of its stages. */
export function queueSeconds(jobs: readonly Job[], secondsOf: (job: Job) => number): number {
  const times = (stage: Stage) => jobs.filter((job) => job.stage === stage).map(secondsOf);
  const sum = (stage: Stage) => times(stage).reduce((total, each) => total + each, 0);
  const inTwoLanes = (stage: Stage) => Math.max(sum(stage) / 2, ...times(stage));
  const others = sum("serial") + inTwoLanes("costly") + inTwoLanes("parallel") + inTwoLanes("tolerant");
  // Simulations have one lane beside the other jobs, and all three after them.
  return Math.max(others + Math.max(0, sum("virtual") - others) / 3, ...times("virtual")) + sum("alone");
}
