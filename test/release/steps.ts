/** The steps of a release, and which of them a later run repeats. */
import { BENCHMARKS } from "../../bench/benchmarks.js";
import { recordOf, ROOT } from "../compat/declarations.js";
import type { Job } from "../runner/plan.js";
import { recordingOf } from "../upgrade/recorded.js";
import type { Progress } from "./progress.js";
import { fits, jobsLeft, minutesOf, soakLeft, stepOf, UNTIMED_SECONDS } from "./time.js";

/** What is to be released. */
export interface Candidate {
  readonly build: string;
  readonly commit: string;
  /** The jobs of its soak tier. */
  readonly soak: readonly Job[];
}

export type Command = readonly [program: string, ...args: string[]];

interface Step {
  readonly name: string;
  readonly commands: readonly Command[];
  readonly input?: string;
  /** How long it takes, if it was never timed. */
  readonly seconds?: number;
}

/** How a run has ended: at a step that has failed or does not fit, or with the complete release. */
export type Outcome =
  | { readonly is: "failed" | "postponed"; readonly step: string }
  | { readonly is: "complete" };

export const FIXTURES = "fixtures";
const SOAK = "soak";

/** The steps after the soak, in their order. */
function stepsOf({ build, commit }: Candidate, progress: Progress): Step[] {
  const attempts = progress.attempts();
  const hasLateFix = Object.values(attempts).some((attempt) => attempt.build !== build);
  // Their names have the build, so each further fix needs them again. The seeds come first, since they take less time and fail more often.
  const seeds: Step = {
    name: `new seeds for ${build}`,
    commands: [["make", "test-soak", "MINUTES=20"]],
    seconds: 20 * 60,
  };
  const ci: Step = { name: `CI of ${build}`, commands: [["env", "PART=all", ".ci/run"]], seconds: 75 * 60 };
  const figures = BENCHMARKS.map(
    ({ sections }): Step => ({
      name: `figures ${sections.join(",")}`,
      commands: [["make", "figures", `ONLY=${sections.join(",")}`]],
    }),
  );
  const fixtures: Command[] = [
    ["make", "record", `RELEASE=${commit}`],
    [process.execPath, "dist/test/compat/record.js", commit, ROOT],
  ];
  return [
    ...(hasLateFix ? [seeds] : []),
    ci,
    ...figures,
    { name: FIXTURES, commands: fixtures, input: commit },
  ];
}

/** The steps that have not passed, each with the time that it is expected to take. */
function stepsLeft(candidate: Candidate, progress: Progress): Step[] {
  const [attempts, durations] = [progress.attempts(), progress.durations()];
  return stepsOf(candidate, progress)
    .filter(({ name }) => !attempts[name]?.passed)
    .map((step) => {
      const seconds = durations.get(step.name);
      return seconds === undefined ? step : { ...step, seconds };
    });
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
  const durations = progress.durations();
  const runner: Command = [
    process.execPath,
    "dist/test/runner/main.js",
    SOAK,
    progress.file,
    String(deadline),
  ];
  const hasWork = jobsLeft(candidate.soak, progress).some((job) =>
    fits(durations.get(stepOf(job)), deadline),
  );
  if (hasWork && !succeeds(runner)) return { is: "failed", step: SOAK };
  if (jobsLeft(candidate.soak, progress).length > 0) return { is: "postponed", step: SOAK };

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
  const untimed = `never timed; it starts while ${minutesOf(UNTIMED_SECONDS)} remain`;
  return [
    soakLeft(candidate.soak, progress),
    ...stepsLeft(candidate, progress).map(
      ({ name, seconds }) => `Left: ${name} (${seconds === undefined ? untimed : minutesOf(seconds)})`,
    ),
  ];
}

/** Makes the next run repeat the steps whose names begin with `kind`. */
export function repeat(kind: string, progress: Progress): void {
  for (const [name, attempt] of Object.entries(progress.attempts()))
    if (name.startsWith(kind)) progress.record(name, { ...attempt, passed: false });
}
