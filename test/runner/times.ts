/** Where the time of a run went. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { Job } from "./plan.js";

/** The seconds that jobs have taken, by `keyOf`. */
export type Durations = Readonly<Record<string, number>>;

/** It orders the queue and divides the parts. No run writes it, so both depend on the commit alone. */
export const COMMITTED_DURATIONS = fileURLToPath(
  new URL("../../../test/runner/durations.json", import.meta.url),
);

export const keyOf = ({ tier, name }: Job) => `${tier} ${name}`;

export function readDurations(file: string): Durations {
  return existsSync(file) ? (JSON.parse(readFileSync(file, "utf8")) as Durations) : {};
}

export function writeDurations(file: string, durations: Durations): void {
  writeFileSync(file, `${JSON.stringify(durations, Object.keys(durations).sort(), 2)}\n`);
}

export interface Timed {
  readonly name: string;
  readonly ms: number;
}

const LONGEST_JOBS = 10;

/** .ci/run repeats these lines for both of its tiers. */
export function timeLines(tier: string, stages: readonly Timed[], jobs: readonly Timed[]): string[] {
  const line = (kind: string, { name, ms }: Timed) =>
    `${kind.padEnd(5)} ${(ms / 1000).toFixed(0).padStart(5)} s  ${tier}: ${name}`;
  const longest = [...jobs].sort((a, b) => b.ms - a.ms).slice(0, LONGEST_JOBS);
  return [...stages.map((each) => line("STAGE", each)), ...longest.map((each) => line("JOB", each))];
}
