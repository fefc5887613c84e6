/** The steps of a release, and which of them a later run repeats. */
import { OF_EACH_RELEASE } from "../../bench/benchmarks.js";
import { recordOf, ROOT } from "../compat/declarations.js";
import { recordingOf } from "../upgrade/recorded.js";
import type { Progress } from "./progress.js";

/** What is to be released. */
export interface Candidate {
  readonly build: string;
  readonly commit: string;
}

export type Command = readonly [program: string, ...args: string[]];

interface Step {
  readonly name: string;
  readonly commands: readonly Command[];
  readonly input?: string;
}

export const FIXTURES = "fixtures";

function stepsOf({ build, commit }: Candidate, progress: Progress): Step[] {
  const attempts = progress.attempts();
  const hasLateFix = Object.values(attempts).some((attempt) => attempt.build !== build);
  // Their names have the build, so each further fix needs them again.
  const checksOfFix: Step[] = [
    { name: `CI of ${build}`, commands: [[".ci/run"]] },
    { name: `new seeds for ${build}`, commands: [["make", "test-soak", "MINUTES=20"]] },
  ];
  const figures = OF_EACH_RELEASE.map(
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
    { name: "soak", commands: [[process.execPath, "dist/test/runner/main.js", "soak", progress.file]] },
    ...(hasLateFix ? checksOfFix : []),
    ...figures,
    { name: FIXTURES, commands: fixtures, input: commit },
  ];
}

/** Runs the steps that have not passed yet, up to the first that fails. Returns its name, or null if the release is complete. */
export function release(
  candidate: Candidate,
  progress: Progress,
  succeeds: (command: Command) => boolean,
): string | null {
  // The tests replay every recording that they find, also one that is incomplete or was given up.
  const fixtures = progress.attempts()[FIXTURES];
  if (fixtures?.input && !fixtures.passed)
    if (!succeeds(["rm", "-rf", recordingOf(fixtures.input).directory, recordOf(fixtures.input)]))
      return FIXTURES;
  for (const { name, commands, input } of stepsOf(candidate, progress)) {
    if (progress.attempts()[name]?.passed) continue;
    const attempt = { build: candidate.build, input };
    progress.record(name, { ...attempt, passed: false });
    if (!commands.every((command) => succeeds(command))) return name;
    progress.record(name, { ...attempt, passed: true });
  }
  return null;
}

/** Makes the next run repeat the steps whose names begin with `kind`. */
export function repeat(kind: string, progress: Progress): void {
  for (const [name, attempt] of Object.entries(progress.attempts()))
    if (name.startsWith(kind)) progress.record(name, { ...attempt, passed: false });
}
