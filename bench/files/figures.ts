import { execFileSync } from "node:child_process";
import { figure } from "../markdown.js";
import { ratios, spread } from "../results.js";
import { median } from "../samples.js";
import type { Run } from "./run.js";

/** The same work, done in each round by one of several targets that are compared. */
export interface Series {
  readonly target: string;
  readonly work: string;
  /** Of what one run moves. */
  readonly amount: number;
  readonly unit: "MB" | "files" | "entries";
  run(round: number): Promise<Run>;
  readonly runs: Run[];
}

/** The series of a benchmark. */
export class Rounds {
  readonly series: Series[] = [];

  constructor(readonly count: number) {}

  add(target: string, work: string, amount: number, unit: Series["unit"], run: Series["run"]): Series {
    const one: Series = { target, work, amount, unit, run, runs: [] };
    this.series.push(one);
    return one;
  }

  /** A round that does not count: a server runs for weeks, and V8 takes seconds to compile it. */
  async warmUp(series: readonly Series[]): Promise<void> {
    for (const one of series) await one.run(this.count);
  }

  async inTurns(series: readonly (Series | null)[]): Promise<void> {
    for (let round = 0; round < this.count; round++)
      for (const one of series) {
        if (one === null) continue;
        // What the last run has left in the page cache would be written in the time of this one.
        execFileSync("sync");
        const took = await one.run(round);
        one.runs.push(took);
        console.log(`${one.target}, ${one.work}: ${took.seconds.toFixed(2)} s`);
      }
  }
}

/** Of the amount, a second. */
function rate(series: Series): number {
  return series.amount / median(secondsOf(series));
}

export const secondsOf = ({ runs }: Series): number[] => runs.map((run) => run.seconds);

/** A row with their rate, then for each of ours its rate and the rounds' ratios, ours over theirs. */
export function comparison(what: string, theirs: Series, ...ours: Series[]): string[] {
  const rateOf = (series: Series) => figure(rate(series), `${series.unit}/s`);
  return [
    what,
    rateOf(theirs),
    ...ours.flatMap((series) => [rateOf(series), spread(ratios(secondsOf(theirs), secondsOf(series)))]),
  ];
}

/** The client's CPU time for a gigabyte, and its peak memory. */
export function clientCost(what: string, { runs, amount }: Series): string[] {
  const cpuSeconds = median(runs.map((run) => run.cpuSeconds)) / (amount / 1_000);
  return [what, figure(cpuSeconds, "s/GB"), figure(Math.max(...runs.map((run) => run.memoryMb)), "MB")];
}
