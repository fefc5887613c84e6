/** Runs one job and counts its tests. */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { delimiter, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { isRoot, serviceDirectory, serviceNode, servicePath, serviceUser } from "../service-user.js";
import { type Job, MAY_SKIP, mayAskRegistry } from "./plan.js";
import { type Ending, runProcess } from "./process.js";
import type { Slot } from "./queue.js";

export const root = resolve(fileURLToPath(new URL("../../..", import.meta.url)));

export interface Result {
  readonly passed: number;
  /** One line for each. */
  readonly failed: readonly string[];
  readonly skipped: readonly string[];
  /** One line for each time that a test tried again. */
  readonly repeated?: readonly string[];
  /** All that the job has printed, with its failures in full. */
  readonly output: string;
}

export interface Conditions extends Slot {
  /** In CI every program is installed, so a skip is a failure. */
  readonly strict: boolean;
}

/** What scripts/test-reporter.mjs writes. */
interface Report {
  readonly passes: number;
  readonly failed: readonly string[];
  readonly skipped: readonly string[];
  readonly repeated: readonly string[];
}

/** Bounds against hangs, far above what any job or test needs. */
const limitMsOf = ({ tier, stage }: Job) => (tier === "soak" ? 240 : stage === "virtual" ? 75 : 30) * 60_000;
/** A test at idle priority may have to wait for a whole stage. */
const testLimitMsOf = (job: Job) => (job.stage === "virtual" ? limitMsOf(job) : 120_000);

/** Absolute names are for the runner's own tests. */
const compiled = (file: string) => resolve(root, "dist", "test", `${file}.test.js`);

export async function runJob(job: Job, conditions: Conditions): Promise<Result> {
  const result = await (job.command ? runCommand(job, job.command, conditions) : runMocha(job, conditions));
  if (!conditions.strict || MAY_SKIP.includes(job.files[0] ?? "")) return result;
  const forbidden = result.skipped.map((title) => `${title}: skipped, which CI=true and a release forbid`);
  return { ...result, failed: [...result.failed, ...forbidden], skipped: [] };
}

function environment(job: Job): NodeJS.ProcessEnv {
  // Every Node process parses these at its start, and only a job that may ask the registry needs them.
  const certificates = mayAskRegistry(job) ? {} : { NODE_EXTRA_CA_CERTS: undefined };
  // ONLY and PART are meant for this runner; some programs that tests start have settings of those names.
  const settings = {
    ONLY: undefined,
    PART: undefined,
    HOLDFAST_TEST_SOAK: job.tier === "soak" ? "1" : undefined,
  };
  return { ...process.env, ...certificates, ...settings, ...job.env };
}

async function runCommand(job: Job, command: readonly string[], { idle }: Conditions): Promise<Result> {
  if (job.area === "chaos" && (!isRoot || spawnSync("ip", ["-V"]).status !== 0))
    return { passed: 0, failed: [], skipped: ["it needs root and iproute2"], output: "" };
  const options = { cwd: root, env: environment(job), limitMs: limitMsOf(job), idle };
  const { ok, how, output } = await runProcess(command, options);
  const skipped = [...output.matchAll(/SKIPPED: (.*)/g)].map(([, why = ""]) => why);
  return { passed: ok ? 1 : 0, failed: ok ? [] : [how], skipped, output };
}

async function runMocha(job: Job, { lane, idle }: Conditions): Promise<Result> {
  // The job's TMPDIR: what a test leaves there goes with it.
  const directory = serviceDirectory("holdfast-");
  const report = join(directory, "report.json");
  const args = [
    ...[join(root, "node_modules", "mocha", "bin", "mocha.js"), "--no-config", "--no-package"],
    ...["--timeout", String(testLimitMsOf(job)), "--reporter", join(root, "scripts", "test-reporter.mjs")],
    ...job.files.map(compiled),
  ];
  // Source maps slow the in-process tests by a fifth. The command that repeats a failure has ONLY, and so shows the source's lines.
  const nodeArgs = process.env["ONLY"] ? ["--enable-source-maps", ...args] : args;
  const isDropped = isRoot && !job.asCaller;
  const [node, paths] = isDropped ? serviceNode(nodeArgs) : [process.execPath, nodeArgs];
  const env = {
    ...environment(job),
    ...{ HOLDFAST_TEST_REPORT: report, HOLDFAST_TEST_LANE: String(lane), TMPDIR: directory },
    ...(isDropped ? { HOME: directory, PATH: `${dirname(node)}${delimiter}${process.env["PATH"]}` } : {}),
  };
  const user = isDropped ? { ...serviceUser, cwd: servicePath(root) } : { cwd: root };
  const ending = await runProcess([node, ...paths], { ...user, env, limitMs: limitMsOf(job), idle });
  const result = count(
    ending,
    existsSync(report) ? (JSON.parse(readFileSync(report, "utf8")) as Report) : null,
  );
  // Removing it would empty whatever is mounted there.
  if (hasMounts(directory)) return { ...result, failed: [...result.failed, `left a mount in ${directory}`] };
  try {
    rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
    return result;
  } catch (error) {
    return { ...result, output: `${result.output}left behind: ${String(error)}\n` };
  }
}

function hasMounts(directory: string): boolean {
  const table = "/proc/self/mountinfo";
  return existsSync(table) && readFileSync(table, "utf8").includes(` ${directory}/`);
}

function count({ ok, how, output }: Ending, report: Report | null): Result {
  if (report === null) return { passed: 0, failed: [`ended without a report (${how})`], skipped: [], output };
  const failed = [...report.failed];
  if (!ok && failed.length === 0) failed.push(`ended badly after its last test (${how})`);
  return { passed: report.passes, failed, skipped: report.skipped, repeated: report.repeated, output };
}

/** "N passed, N failed", with ", N skipped" if there are any: the form of the last line of a run. */
export function tally(results: readonly Result[]): string {
  const sum = (of: (result: Result) => number) => results.reduce((total, each) => total + of(each), 0);
  const skipped = sum((each) => each.skipped.length);
  const counts = `${sum((each) => each.passed)} passed, ${sum((each) => each.failed.length)} failed`;
  return skipped === 0 ? counts : `${counts}, ${skipped} skipped`;
}
