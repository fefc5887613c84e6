/** `make test-soak MINUTES=n`: runs the simulator and the random tests again and again, each time with a new seed. */
import { randomInt } from "node:crypto";
import { newSeed } from "../soak.js";
import { type Job, TARGETS } from "./plan.js";
import type { Run } from "./queue.js";

const SIMULATOR: Job = {
  ...{ name: "simulation/search", area: "simulation", tier: "slow", stage: "virtual", asCaller: true },
  files: [],
  command: [process.execPath, "dist/test/simulation/main.js"],
};
/** Each run of the simulator tries this many seeds in each of its worlds. */
const SIMULATOR_SEEDS = 3;

/**
 * The simulator, and a job for each seeded file that can run beside it. They keep the counts of CI, so that a failure is quick to
 * repeat. The simulator's own tests are left out: they spend their time on fixed seeds.
 */
export function searchJobs(jobs: readonly Job[], seeded: readonly string[]): Job[] {
  const tests = jobs
    .filter(({ tier, area }) => tier !== "soak" && area !== SIMULATOR.area)
    .filter(({ stage }) => ["costly", "parallel", "virtual"].includes(stage))
    .flatMap((job) =>
      job.files
        .filter((file) => seeded.includes(file))
        .map((file) => ({ ...job, name: file, files: [file] })),
    );
  return [SIMULATOR, ...tests];
}

export function withSeed(job: Job, seed: number): Job {
  const seeds =
    job === SIMULATOR ? { SEED: "", SEEDS: `${seed}-${seed + SIMULATOR_SEEDS - 1}` } : { SEED: String(seed) };
  return { ...job, env: { ...job.env, ...seeds } };
}

/** The command that runs a job again with the same seed. */
export function commandOf({ name, tier, env }: Job): string {
  if (name === SIMULATOR.name) return `make sim SEEDS=${env?.["SEEDS"]}`;
  const seed = env?.["SEED"] ?? process.env["SEED"];
  return `${TARGETS[tier]} ONLY=${name}${seed ? ` SEED=${seed}` : ""}`;
}

/** The simulator gets one lane, and the tests the other. Jobs that have started are finished. */
export async function search(jobs: readonly Job[], run: Run, isOver: () => boolean): Promise<void> {
  const tests = jobs.filter((job) => job !== SIMULATOR);
  // Each test has its turn before any has a second. The order is random, so that short searches do not all try the same ones.
  const round: Job[] = [];
  const nextTest = () => {
    if (round.length === 0) round.push(...tests);
    return round.length === 0 ? undefined : round.splice(randomInt(round.length), 1)[0];
  };
  const work = async (lane: number) => {
    const simulates = lane === 0 && jobs.includes(SIMULATOR);
    while (!isOver()) {
      const job = simulates ? SIMULATOR : (nextTest() ?? SIMULATOR);
      await run(withSeed(job, newSeed()), { lane, idle: false });
    }
  };
  await Promise.all([work(0), work(1)]);
}
