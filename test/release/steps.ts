/** The steps of a release, and which of them a later run repeats. */
import { recordOf, ROOT } from "../compat/declarations.js";
import type { Job } from "../runner/plan.js";
import { recordingOf } from "../upgrade/recorded.js";
import { onlyFor } from "./jobs.js";
import type { Progress } from "./progress.js";
import { CALL_MINUTES, fits, jobsLeft, minutesOf, secondsOf, timesOf, UNTIMED_SECONDS } from "./time.js";

/** What is to be released. */
export interface Candidate {
  readonly build: string;
  readonly commit: string;
  /** See `releaseJobs`. */
  readonly jobs: readonly Job[];
}

export type Command = readonly [program: string, ...args: string[]];

interface Step {
  readonly name: string;
  readonly commands: readonly Command[];
  readonly input?: string;
  readonly seconds: number;
}

/** How a run has ended: at a step that has failed or does not fit, or with the complete release. */
export type Outcome =
  | { readonly is: "failed" | "postponed"; readonly step: string }
  | { readonly is: "complete" };

export const FIXTURES = "fixtures";
const CALLS_MAX = 2;
const LONGEST_NAMED = 5;
const CI_SECONDS = 35 * 60;
/** The runner's tiers in their order, each with the name of its step. */
const TIERS = { slow: "the parts of CI", soak: "the labs" };

/** The steps after the jobs, in their order. */
function stepsOf({ build, commit }: Candidate, progress: Progress): Step[] {
  const durations = progress.durations();
  // Its name has the build, so each late fix needs it again.
  const ci = `CI of ${build}`;
  const fixtures: Command[] = [
    ["make", "record", `RELEASE=${commit}`],
    [process.execPath, "dist/test/compat/record.js", commit, ROOT],
  ];
  return [
    { name: ci, commands: [[".ci/run"]], seconds: durations.get(ci) ?? CI_SECONDS },
    {
      name: FIXTURES,
      commands: fixtures,
      input: commit,
      seconds: durations.get(FIXTURES) ?? UNTIMED_SECONDS,
    },
  ];
}

function stepsLeft(candidate: Candidate, progress: Progress): Step[] {
  const attempts = progress.attempts();
  return stepsOf(candidate, progress).filter(({ name }) => !attempts[name]?.passed);
}

/** Runs what has not passed yet, up to the first step that fails, or that would not end by the deadline. */
export function release(
  candidate: Candidate,
  progress: Progress,
  succeeds: (command: Command) => boolean,
  deadline = Infinity,
): Outcome {
  // The tests replay every recording that they find, also one that is incomplete or was given up.
  const fixtures = progress.attempts()[FIXTURES];
  if (fixtures?.input && !fixtures.passed)
    if (!succeeds(["rm", "-rf", recordingOf(fixtures.input).directory, recordOf(fixtures.input)]))
      return { is: "failed", step: FIXTURES };

  // The runner records each job, and leaves out those that do not fit when their turn comes.
  const timeOf = timesOf(progress);
  for (const [tier, step] of Object.entries(TIERS)) {
    const left = () => jobsLeft(candidate.jobs, progress).filter((job) => job.tier === tier);
    const runner = [process.execPath, "dist/test/runner/main.js", tier, progress.file, String(deadline)];
    const hasWork = left().some((job) => fits(timeOf(job), deadline));
    if (hasWork && !succeeds(["env", `ONLY=${onlyFor(left())}`, ...runner])) return { is: "failed", step };
    if (left().length > 0) return { is: "postponed", step };
  }

  for (const { name, commands, input, seconds } of stepsLeft(candidate, progress)) {
    if (!fits(seconds, deadline)) return { is: "postponed", step: name };
    const attempt = { build: candidate.build, input };
    const began = performance.now();
    progress.record(name, { ...attempt, passed: false });
    if (!commands.every((command) => succeeds(command))) return { is: "failed", step: name };
    progress.record(name, { ...attempt, passed: true }, performance.now() - began);
  }
  return { is: "complete" };
}

/** The lines that say how much of the release is left. */
export function linesLeft(candidate: Candidate, progress: Progress): string[] {
  const jobs = Object.entries(TIERS).flatMap(([tier, step]) => {
    const all = candidate.jobs.filter((job) => job.tier === tier);
    const left = jobsLeft(all, progress);
    const time = minutesOf(secondsOf(left, progress));
    return left.length === 0 ? [] : `Left: ${step}, ${left.length} of ${all.length} jobs (${time})`;
  });
  const steps = stepsLeft(candidate, progress);
  return [...jobs, ...steps.map(({ name, seconds }) => `Left: ${name} (${minutesOf(seconds)})`)];
}

/** Null unless the whole release, with all that has passed, needs more calls than it may. */
export function objection(candidate: Candidate, progress: Progress): string | null {
  const steps = stepsOf(candidate, progress).reduce((sum, { seconds }) => sum + seconds, 0);
  const seconds = secondsOf(candidate.jobs, progress) + steps;
  if (seconds <= CALLS_MAX * CALL_MINUTES * 60) return null;
  const timeOf = timesOf(progress);
  const longest = candidate.jobs
    .map((job) => ({ name: job.name, seconds: timeOf(job) ?? 0 }))
    .sort((a, b) => b.seconds - a.seconds)
    .slice(0, LONGEST_NAMED)
    .map((job) => `${job.name} (${minutesOf(job.seconds)})`);
  return `warning: the whole release takes ${minutesOf(seconds)}, and its limit is ${CALLS_MAX} calls of ${CALL_MINUTES} min. Next: shorten ${longest.join(", ")}`;
}

/** Makes the next call repeat a step. */
export function repeat(step: string, progress: Progress): void {
  const attempt = progress.attempts()[step];
  if (attempt !== undefined) progress.record(step, { ...attempt, passed: false });
}
