/**
 * `make test` (argument "fast") and `make test-slow` ("slow"). ONLY selects areas. The last line is "N passed, N failed",
 * and the exit code says the same.
 */
import { type Result, root, runJob, tally } from "./job.js";
import { areasOf, type Job, plan, problemsOf, select, type Stage, testFiles, UnknownArea } from "./plan.js";
import { stopAll } from "./process.js";
import { mutantsOfToday } from "./quick-mutants.js";

const tier = process.argv[2] === "slow" ? "slow" : "fast";
const strict = process.env["CI"] === "true";
const files = testFiles(root);
const all = plan(files, mutantsOfToday());
const results: Result[] = [];
/** Repeated at the end, which is what is kept of a long log. */
const summary: string[] = [];
let interrupted = false;

const secondsSince = (ms: number) => `${((performance.now() - ms) / 1000).toFixed(1)} s`;

function refuse(why: string): never {
  console.error(why);
  process.exit(2);
}

function chosenJobs(): Job[] {
  const problems = problemsOf(all, files);
  if (problems.length > 0) refuse(`${problems.join("\n")}\nNext: correct test/runner/plan.ts`);
  try {
    return select(
      all.filter((job) => job.tier === tier),
      process.env["ONLY"] ?? "",
    );
  } catch (error) {
    if (error instanceof UnknownArea) refuse(error.message);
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
    summary.push(...result.skipped.map((title) => `SKIPPED ${name}: ${title}`));
    summary.push(...result.failed.map((title) => `FAILED ${name}: ${title}`));
    console.log(`== ${name}: ${tally([result])} in ${secondsSince(began)}`);
    if (result.output.trim() !== "") console.log(result.output.trimEnd());
  }
}

function printLeftOut(chosen: readonly Job[]): void {
  const ran = new Set(chosen.flatMap((job) => job.files));
  const isLeftOut = (job: Job) =>
    job.command ? !chosen.includes(job) : job.files.some((file) => !ran.has(file));
  for (const [each, target] of [
    ["fast", "make test"],
    ["slow", "make test-slow"],
  ]) {
    const left = all.filter((job) => job.tier === each && isLeftOut(job));
    const count = left.flatMap((job) => job.files).filter((file) => !ran.has(file)).length;
    if (left.length > 0)
      console.log(
        `Left out: ${count} ${each} test files. Run them: ${target} [ONLY=${areasOf(left).join(",")}]`,
      );
  }
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"])
  process.on(signal, () => {
    interrupted = true;
    stopAll("interrupted");
  });

const jobs = chosenJobs();
const queueOf = (stage: Stage) => jobs.filter((job) => job.stage === stage);
const began = performance.now();
console.log(`The ${tier} tier: ${jobs.length} ${jobs.length === 1 ? "job" : "jobs"}`);
const parallel = queueOf("parallel");
await Promise.all([work(parallel, { lane: 0 }), work(parallel, { lane: 1 })]);
const virtual = queueOf("virtual");
await Promise.all([work(queueOf("serial")).then(() => work(virtual)), work(virtual, { idle: true })]);
await work(queueOf("alone"));
const paired = queueOf("paired");
await Promise.all([work(paired, { lane: 0 }), work(paired, { lane: 1 })]);

console.log(`\nThe ${tier} tier took ${secondsSince(began)}${interrupted ? ", and was interrupted" : ""}.`);
printLeftOut(jobs);
for (const line of summary) console.log(line);
console.log(`\n${tally(results)}`);
const isGreen =
  results.every(({ failed }) => failed.length === 0) && results.some(({ passed }) => passed > 0);
process.exitCode = isGreen && !interrupted ? 0 : 1;
