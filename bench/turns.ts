import type { Row } from "./cpu-cost.js";
import { median, Samples } from "./samples.js";

/** One kind of load on one target, which can be measured again and again. */
export interface Series {
  /** A server runs for weeks, and the compiler takes seconds: before the first measurement, for every target alike. */
  warm(): Promise<unknown>;
  measure(): Promise<Row>;
  /** So often it is measured in a round, and those beside it; once if absent. */
  readonly turns?: number;
}

/**
 * Measures each of them once a round, one after the other: what else runs on the machine changes from minute to minute, and meets all
 * of them alike so. Answers the medians of each, with what every round gave.
 */
export async function inTurns(series: readonly Series[], rounds: number): Promise<Row[]> {
  const runs: Row[][] = series.map(() => []);
  for (const each of series) await each.warm();
  const turns = rounds * Math.max(...series.map((each) => each.turns ?? 1));
  for (let turn = 0; turn < turns; turn++)
    for (const [i, each] of series.entries()) runs[i]?.push(await each.measure());
  return runs.map(combined);
}

function combined(runs: readonly Row[]): Row {
  const [first] = runs;
  if (first === undefined) throw new Error("nothing was measured");
  const failed = runs.find((row) => row.error !== undefined)?.error;
  const middle = (of: (row: Row) => number) => median(runs.map(of));
  const samples = new Samples();
  for (const row of runs) if (row.samples !== undefined) samples.addAll(row.samples);
  return {
    ...first,
    samples,
    count: runs.reduce((sum, row) => sum + row.count, 0),
    errors: runs.reduce((sum, row) => sum + row.errors, 0),
    seconds: runs.reduce((sum, row) => sum + row.seconds, 0),
    opsPerSecond: middle((row) => row.opsPerSecond),
    p50Ms: middle((row) => row.p50Ms),
    p90Ms: middle((row) => row.p90Ms),
    p99Ms: middle((row) => row.p99Ms),
    maxMs: Math.max(...runs.map((row) => row.maxMs)),
    leaderCpuUsPerOp: middle((row) => row.leaderCpuUsPerOp),
    followersCpuUsPerOp: middle((row) => row.followersCpuUsPerOp),
    clientCpuUsPerOp: middle((row) => row.clientCpuUsPerOp),
    rounds: runs.map(({ opsPerSecond, p50Ms }) => ({ opsPerSecond, p50Ms })),
    ...(failed === undefined ? {} : { error: failed }),
  };
}
