import { rewriteBetween } from "../markdown.js";
import { type Machine, machineText } from "../report.js";
import { median } from "../samples.js";
import type { Run } from "./run.js";

/** The same work, done again and again by one of several that are compared. */
export interface Series {
  readonly target: string;
  readonly work: string;
  /** Of what one run moves. */
  readonly amount: number;
  readonly unit: "MB" | "files" | "entries";
  run(round: number): Promise<Run>;
  readonly runs: Run[];
}

/** What is wanted of a series, beside another one or alone. */
export interface Claim {
  readonly what: string;
  readonly value: number;
  readonly wanted: string;
  readonly met: boolean;
  /** The two rates of a comparison. */
  readonly rates?: string;
}

/** How many times as quick as the other one: each round by itself, for what else runs on the machine changes. */
export function against(what: string, one: Series, other: Series, atLeast: number): Claim {
  const value = median(one.runs.map((run, i) => (other.runs[i]?.seconds ?? Number.NaN) / run.seconds));
  const rates = `${Math.round(rate(one))} and ${Math.round(rate(other))} ${one.unit}`;
  return { what, value, rates, wanted: `at least ${atLeast}`, met: value >= atLeast };
}

/** Processor time of the client for a gigabyte. */
export function cpuPerGb(what: string, series: Series, atMost: number): Claim {
  const value = median(series.runs.map((run) => run.cpuSeconds)) / (series.amount / 1_000);
  return { what, value, wanted: `at most ${atMost}`, met: value <= atMost };
}

/** Time for one of its amount. */
export function eachMs(what: string, series: Series, atMost: number): Claim {
  const value = 1_000 / rate(series);
  return { what, value, wanted: `at most ${atMost}`, met: value <= atMost };
}

const HEAD = ["target", "work", "a second", "client's processor seconds", "client's memory, MB"];

/** Of the amount, a second. */
export function rate({ amount, runs }: Series): number {
  return amount / median(runs.map((run) => run.seconds));
}

function cells(series: Series): string[] {
  const { target, work, unit, runs } = series;
  return [
    target,
    work,
    `${Math.round(rate(series))} ${unit}`,
    median(runs.map((run) => run.cpuSeconds)).toFixed(2),
    Math.max(...runs.map((run) => run.memoryMb)).toFixed(0),
  ];
}

/** For the terminal. */
export function print(series: readonly Series[], claims: readonly Claim[], where: Machine): void {
  const rows = [HEAD, ...series.map(cells)];
  const widths = HEAD.map((_, i) => Math.max(...rows.map((row) => (row[i] ?? "").length)));
  for (const row of rows) console.log(row.map((cell, i) => cell.padEnd(widths[i] ?? 0)).join("  "));
  for (const { what, value, wanted, met } of claims)
    console.log(`${met ? "met   " : "MISSED"}  ${value.toFixed(2)}  ${what} (${wanted})`);
  console.log(machineText(where));
}

/** Rewrites the table between the document's markers of this name. */
export function writeMarkdown(
  document: string,
  name: string,
  claims: readonly Claim[],
  where: Machine,
): void {
  const row = (texts: readonly string[]) => `| ${texts.join(" | ")} |`;
  rewriteBetween(document, name, [
    machineText(where),
    "",
    "| figure | measured | wanted | a second, ours and theirs |",
    "| --- | ---: | --- | --- |",
    ...claims.map(({ what, value, wanted, met, rates = "" }) =>
      row([what, value.toFixed(2), met ? wanted : `${wanted} (missed)`, rates]),
    ),
  ]);
}
