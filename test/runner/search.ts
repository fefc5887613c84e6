/** `make test-soak MINUTES=n`: runs the simulator and the random tests again and again, each time with a new seed. */
import { randomInt } from "node:crypto";
import type { World } from "../simulation/worlds.js";
import { newSeed } from "../soak.js";
import { type Job, TARGETS } from "./plan.js";
import type { Run } from "./queue.js";

type SearchedWorld = Pick<World, "name" | "seedsForSituations">;

/** The turn of each of the simulator's worlds. */
const WORLD_SECONDS = 20;

/** It tries fewer seeds than those after which a rare situation has to have come up: missing one by chance is no fault. */
const jobOf = ({ name, seedsForSituations }: SearchedWorld): Job => ({
  ...{ name: `simulation/${name}`, area: "simulation", tier: "slow", stage: "virtual", asCaller: true },
  files: [],
  command: [process.execPath, "dist/test/simulation/main.js"],
  env: {
    WORLD: name,
    SEEDS: String(Math.max(1, seedsForSituations - 1)),
    SECONDS_MAX: String(WORLD_SECONDS),
  },
});

const isWorld = ({ env }: Job) => env?.["WORLD"] !== undefined;

/**
 * A job for each world, and for each seeded file that needs no lab. These keep the counts of CI, so that a failure is quick to
 * repeat. The simulator's own tests are left out: they spend their time on fixed seeds.
 */
export function searchJobs(
  jobs: readonly Job[],
  seeded: readonly string[],
  worlds: readonly SearchedWorld[],
): Job[] {
  const tests = jobs
    .filter(({ tier, area }) => tier !== "soak" && area !== "simulation")
    .filter(({ stage }) => ["costly", "parallel", "virtual"].includes(stage))
    .flatMap((job) =>
      job.files
        .filter((file) => seeded.includes(file))
        .map((file) => ({ ...job, name: file, files: [file] })),
    );
  return [...worlds.map(jobOf), ...tests];
}

export function withSeed(job: Job, seed: number): Job {
  const seeds = isWorld(job)
    ? { SEED: "", SEEDS: `${seed}-${seed + Number(job.env?.["SEEDS"]) - 1}` }
    : { SEED: String(seed) };
  return { ...job, env: { ...job.env, ...seeds } };
}

/** The command that runs a job again with the same seed. */
export function commandOf(job: Job): string {
  const { WORLD, SEEDS, SEED = process.env["SEED"] } = job.env ?? {};
  if (isWorld(job)) return `make sim WORLD=${WORLD} SEEDS=${SEEDS}`;
  return `${TARGETS[job.tier]} ONLY=${job.name}${SEED ? ` SEED=${SEED}` : ""}`;
}

/** Each job has its turn before any has a second. The order is random, so that short searches do not all try the same ones. */
function* inRounds(jobs: readonly Job[]): Generator<Job, undefined> {
  while (jobs.length > 0)
    for (const left = [...jobs]; left.length > 0; ) yield* left.splice(randomInt(left.length), 1);
}

/** The worlds get one lane, and the tests the other. Jobs that have started are finished. */
export async function search(jobs: readonly Job[], run: Run, isOver: () => boolean): Promise<void> {
  const worlds = inRounds(jobs.filter(isWorld));
  const tests = inRounds(jobs.filter((job) => !isWorld(job)));
  const work = async (lane: number, own: typeof tests, others: typeof tests) => {
    while (!isOver()) {
      const job = own.next().value ?? others.next().value;
      if (job === undefined) return;
      await run(withSeed(job, newSeed()), { lane, idle: false });
    }
  };
  await Promise.all([work(0, worlds, tests), work(1, tests, worlds)]);
}
