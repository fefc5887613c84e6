/**
 * `make test` (argument "fast"), `make test-slow` ("slow") and `make test-soak` ("soak"). ONLY selects areas. The last line
 * is "N passed, N failed", and the exit code says the same.
 */
import { shareBuilds } from "./builds.js";
import { type Result, root, runJob, tally } from "./job.js";
import {
  areasOf,
  type Job,
  jobsOf,
  plan,
  problemsOf,
  select,
  soakingFiles,
  type Stage,
  testFiles,
  UnknownArea,
} from "./plan.js";
import { stopAll } from "./process.js";
import { type Timed, timeLines } from "./times.js";

const TARGETS = { fast: "make test", slow: "make test-slow", soak: "make test-soak" } as const;

const tier = process.argv[2] === "slow" || process.argv[2] === "soak" ? process.argv[2] : "fast";
const strict = process.env["CI"] === "true";
const files = testFiles(root);
const all = plan(files);
const results: Result[] = [];
/** Repeated at the end, which is what is kept of a long log. */
const summary: string[] = [];
const stageTimes: Timed[] = [];
const jobTimes: Timed[] = [];
let interrupted = false;

const secondsSince = (ms: number) => `${((performance.now() - ms) / 1000).toFixed(1)} s`;

function reject(why: string): never {
  console.error(why);
  process.exit(2);
}

function chosenJobs(): Job[] {
  const problems = problemsOf(all, files);
  if (problems.length > 0) reject(`${problems.join("\n")}\nNext: correct test/runner/plan.ts`);
  try {
    return select(
      jobsOf(tier, all, tier === "soak" ? soakingFiles(root, files) : []),
      process.env["ONLY"] ?? "",
    );
  } catch (error) {
    if (error instanceof UnknownArea) reject(error.message);
    throw error;
  }
}

/** Runs jobs from the queue, one after the other. Each is printed whole when it ends, so that two do not mix their lines. */
async function work(queue: Job[], { lane = 0, idle = false } = {}): Promise<void> {
  for (let job = queue.shift(); job !== undefined && !interrupted; job = queue.shift()) {
    const began = performance.now();
    const result = await runJob(job, { lane, idle, strict });
    const { name } = job;
    results.push(result);
    jobTimes.push({ name: `${name} (${job.stage})`, ms: performance.now() - began });
    summary.push(...result.skipped.map((title) => `SKIPPED ${name}: ${title}`));
    summary.push(...result.failed.map((title) => `FAILED ${name}: ${title}`));
    console.log(`== ${name}: ${tally([result])} in ${secondsSince(began)}`);
    if (result.output.trim() !== "") console.log(result.output.trimEnd());
  }
}

const inLanes = (length: number, queue: Job[]) => () =>
  Promise.all(Array.from({ length }, (_, lane) => work(queue, { lane })));

async function stage(name: string, run: () => Promise<unknown>): Promise<void> {
  const [began, jobsBefore] = [performance.now(), results.length];
  await run();
  if (results.length > jobsBefore) stageTimes.push({ name, ms: performance.now() - began });
}

function printLeftOut(chosen: readonly Job[]): void {
  const ran = new Set(chosen.flatMap((job) => job.files));
  const isLeftOut = (job: Job) =>
    job.command ? !chosen.includes(job) : job.files.some((file) => !ran.has(file));
  for (const [each, target] of Object.entries(TARGETS)) {
    const left = all.filter((job) => job.tier === each && isLeftOut(job));
    const count = left.flatMap((job) => job.files).filter((file) => !ran.has(file)).length;
    if (left.length === 0) continue;
    const what = each === "soak" ? "repetitions and long runs" : `${count} ${each} test files`;
    const areas = each === "soak" ? "" : ` [ONLY=${areasOf(left).join(",")}]`;
    console.log(`Left out: ${what}. Run them: ${target}${areas}`);
  }
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"])
  process.on(signal, () => {
    interrupted = true;
    stopAll("interrupted");
  });

const jobs = chosenJobs();
shareBuilds();
const queueOf = (stage: Stage) => jobs.filter((job) => job.stage === stage);
const began = performance.now();
console.log(`The ${tier} tier: ${jobs.length} ${jobs.length === 1 ? "job" : "jobs"}`);
const virtual = queueOf("virtual");
const idleLane = work(virtual, { idle: true });
await stage("parallel", inLanes(2, queueOf("parallel")));
await stage("serial", () => work(queueOf("serial")));
await stage("tolerant", inLanes(2, queueOf("tolerant")));
await stage("rest of virtual", () => Promise.all([idleLane, work(virtual)]));
await stage("alone", () => work(queueOf("alone")));

console.log(`\nThe ${tier} tier took ${secondsSince(began)}${interrupted ? ", and was interrupted" : ""}.`);
for (const line of timeLines(tier, stageTimes, jobTimes)) console.log(line);
printLeftOut(jobs);
for (const line of summary) console.log(line);
console.log(`\n${tally(results)}`);
const isGreen =
  results.every(({ failed }) => failed.length === 0) && results.some(({ passed }) => passed > 0);
process.exitCode = isGreen && !interrupted ? 0 : 1;
