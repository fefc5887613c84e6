/**
 * `make test` (argument "fast"), `make test-slow` ("slow") and `make test-soak` ("soak"). ONLY selects areas, and PART a part
 * of the slow tier. The last line is "N passed, N failed", and the exit code says the same. `make release` adds two arguments:
 * the file of its progress, and the time by which the jobs are to have ended.
 */
import { join } from "node:path";
import { build } from "../../src/runtime/version.js";
import { Progress } from "../release/progress.js";
import { fits, jobsLeft, stepOf, timesOf } from "../release/time.js";
import { newSeed, seedOr } from "../soak.js";
import { shareBuilds } from "./builds.js";
import { type Result, root, runJob, tally } from "./job.js";
import { packagedNodeEnvironment } from "./packaged-node.js";
import { partLines, partNamed, partsOf, UnknownPart } from "./parts.js";
import {
  areasOf,
  type Job,
  jobsOf,
  plan,
  problemsOf,
  seededFiles,
  select,
  soakingFiles,
  type Stage,
  TARGETS,
  testFiles,
  UnknownArea,
  usesPackagedNode,
} from "./plan.js";
import { stopAll } from "./process.js";
import { inOrder, runQueue, type Slot } from "./queue.js";
import { commandOf, search, searchJobs, withSeed } from "./search.js";
import {
  COMMITTED_DURATIONS,
  type Durations,
  keyOf,
  readDurations,
  type Timed,
  timeLines,
  writeDurations,
} from "./times.js";

const MEASURED_DURATIONS = join(root, "dist", "durations.json");

const tier = process.argv[2] === "slow" || process.argv[2] === "soak" ? process.argv[2] : "fast";
const only = process.env["ONLY"] ?? "";
const minutes = tier === "soak" && process.env["MINUTES"] ? Number(process.env["MINUTES"]) : null;
const progress = process.argv[3] ? new Progress(process.argv[3]) : null;
/** A release would record a job that has skipped its tests as passed. */
const strict = process.env["CI"] === "true" || progress !== null;
const deadline = Number(process.argv[4] ?? Infinity);
const inReleases = progress && timesOf(progress);
const files = testFiles(root);
const all = plan(files);
const results: Result[] = [];
/** Repeated at the end, which is what is kept of a long log. */
const summary: string[] = [];
const runs: { readonly job: Job; readonly began: number; readonly ended: number }[] = [];
let interrupted = false;
/** What the chosen part leaves out. */
let otherParts: string[] = [];

const secondsSince = (ms: number) => `${((performance.now() - ms) / 1000).toFixed(1)} s`;

function reject(why: string): never {
  console.error(why);
  process.exit(2);
}

/** The jobs of the slow tier that PART names. ONLY finds its jobs in any part. */
function inPart(slow: Job[]): Job[] {
  const part = partNamed(process.env["PART"] ?? "", root);
  if (part === null || only !== "") return slow;
  const parts = partsOf(slow, readDurations(COMMITTED_DURATIONS), part.count);
  otherParts = partLines(parts, part);
  return parts[part.number - 1] ?? [];
}

async function chosenJobs(): Promise<Job[]> {
  const problems = problemsOf(all, files);
  if (problems.length > 0) reject(`${problems.join("\n")}\nNext: correct test/runner/plan.ts`);
  if (minutes !== null && !(minutes > 0))
    reject(`MINUTES=${process.env["MINUTES"]} is no positive number. Next: make test-soak MINUTES=20`);
  try {
    if (minutes !== null) {
      const { WORLDS } = await import("../simulation/worlds.js");
      return select(searchJobs(all, seededFiles(root, files), WORLDS), only);
    }
    if (tier === "fast") return select(jobsOf(tier, all, []), only);
    if (tier === "slow") return select(inPart(jobsOf(tier, all, [])), only);
    return select(jobsOf(tier, all, soakingFiles(root, files)), only).map((job) =>
      withSeed(job, Number(progress?.attempts()[stepOf(job)]?.input ?? seedOr(newSeed()))),
    );
  } catch (error) {
    if (error instanceof UnknownArea || error instanceof UnknownPart) reject(error.message);
    throw error;
  }
}

/** A job is printed whole when it ends, so that two do not mix their lines. */
async function run(job: Job, slot: Slot): Promise<void> {
  if (interrupted || !fits(inReleases?.(job), deadline)) return;
  const began = performance.now();
  const result = await runJob(
    usesPackagedNode(job) ? { ...job, env: { ...packagedNode, ...job.env } } : job,
    { ...slot, strict },
  );
  const { name, env } = job;
  results.push(result);
  const ended = performance.now();
  progress?.record(
    stepOf(job),
    { build, passed: result.failed.length === 0, input: env?.["SEED"] },
    ended - began,
  );
  runs.push({ job, began, ended });
  const failures = result.failed.map((title) => `FAILED ${name}: ${title}`);
  if (failures.length > 0) failures.push(`Repeat it: ${commandOf(job)}`);
  summary.push(...(result.repeated ?? []).map((line) => `REPEATED ${name}: ${line}`));
  summary.push(...result.skipped.map((title) => `SKIPPED ${name}: ${title}`), ...failures);
  const seed = ["SEED", "SEEDS"].map((key) => (env?.[key] ? `, ${key}=${env[key]}` : "")).join("");
  console.log(`== ${name}: ${tally([result])} in ${secondsSince(began)}${seed}`);
  if (result.output.trim() !== "") console.log(result.output.trimEnd());
  for (const line of failures) console.log(line);
}

function printTimes(): void {
  const spanOf = (name: Stage): Timed => {
    const own = runs.filter(({ job }) => job.stage === name);
    return {
      name,
      ms: Math.max(...own.map(({ ended }) => ended)) - Math.min(...own.map(({ began }) => began)),
    };
  };
  const stages = [...new Set(runs.map(({ job }) => job.stage))].map(spanOf);
  const times = runs.map(({ job, began, ended }) => ({
    name: `${job.name} (${job.stage})`,
    ms: ended - began,
  }));
  for (const line of timeLines(tier, stages, times)) console.log(line);
}

/** Replaces the durations of the jobs that have run, and keeps those of the other jobs that still exist. */
function recordDurations(): void {
  const known = { ...readDurations(COMMITTED_DURATIONS), ...readDurations(MEASURED_DURATIONS) };
  const keys = new Set(all.map(keyOf));
  const others = Object.entries(known).filter(([key]) => keys.has(key));
  const own = runs.map(({ job, began, ended }) => [keyOf(job), Math.ceil((ended - began) / 1000)] as const);
  writeDurations(MEASURED_DURATIONS, Object.fromEntries([...others, ...own]));
}

/** What orders the queue. Only releases keep the durations of the soak. */
function knownDurations(chosen: readonly Job[]): Durations {
  if (inReleases === null) return readDurations(COMMITTED_DURATIONS);
  const timed = chosen.filter((job) => inReleases(job) !== undefined);
  return Object.fromEntries(timed.map((job) => [keyOf(job), inReleases(job) ?? 0]));
}

function printLeftOut(chosen: readonly Job[]): void {
  const ran = new Set(chosen.flatMap((job) => job.files));
  const isLeftOut = (job: Job) =>
    job.command ? !chosen.includes(job) : job.files.some((file) => !ran.has(file));
  for (const [each, target] of Object.entries(TARGETS)) {
    const left = all.filter((job) => job.tier === each && isLeftOut(job));
    const count = left.flatMap((job) => job.files).filter((file) => !ran.has(file)).length;
    if (left.length === 0 || (each === tier && otherParts.length > 0)) continue;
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

const jobs = progress ? jobsLeft(await chosenJobs(), progress) : await chosenJobs();
shareBuilds();
const packagedNode = jobs.some(usesPackagedNode) ? await packagedNodeEnvironment() : {};
const began = performance.now();
console.log(`The ${tier} tier: ${jobs.length} ${jobs.length === 1 ? "job" : "jobs"}`);
if (minutes === null) await runQueue(inOrder(jobs, knownDurations(jobs)), run);
else await search(jobs, run, () => interrupted || performance.now() - began > minutes * 60_000);

console.log(`\nThe ${tier} tier took ${secondsSince(began)}${interrupted ? ", and was interrupted" : ""}.`);
if (minutes === null) {
  printTimes();
  printLeftOut(jobs);
  for (const line of otherParts) console.log(line);
  if (only === "" && tier !== "soak" && !interrupted) recordDurations();
} else
  console.log(
    `${new Set(runs.map(({ job }) => job.name)).size} of ${jobs.length} jobs got new seeds, in ${runs.length} runs.`,
  );
for (const line of summary) console.log(line);
console.log(`Repeats of tests that had failed: ${results.flatMap(({ repeated }) => repeated ?? []).length}`);
console.log(`\n${tally(results)}`);
// In a release, the jobs may have passed before, or wait for a later run.
const hasNoWork = progress !== null && results.length === 0;
const isGreen =
  results.every(({ failed }) => failed.length === 0) &&
  (hasNoWork || results.some(({ passed }) => passed > 0));
process.exitCode = isGreen && !interrupted ? 0 : 1;
