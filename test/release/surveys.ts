/** The long runs that are no step of a release. Each records the commit at which it has run, and a release names that. */
import type { Progress } from "./progress.js";
import type { Candidate, Command } from "./steps.js";

export const SURVEYS_FILE = ".release/surveys.json";

export const SURVEYS: Readonly<Record<string, Command>> = {
  bugs: ["make", "test-soak", "ONLY=mutants"],
  seeds: ["make", "test-soak", "MINUTES=60"],
  figures: ["make", "figures"],
};

export function survey(
  name: string,
  { build, commit }: Pick<Candidate, "build" | "commit">,
  record: Progress,
  succeeds: (command: Command) => boolean,
): boolean {
  const began = performance.now();
  const passed = succeeds(SURVEYS[name] as Command);
  record.record(name, { build, passed, input: commit }, performance.now() - began);
  return passed;
}

export function surveyLines(build: string, record: Progress): string[] {
  return Object.keys(SURVEYS).map((name) => {
    const last = record.attempts()[name];
    if (last === undefined) return `make survey-${name} has never run`;
    const which = last.build === build ? "this build" : `the earlier build ${last.build}`;
    return `make survey-${name} has ${last.passed ? "passed" : "failed"} at commit ${last.input}, with ${which}`;
  });
}
