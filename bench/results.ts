import { figure, table } from "./markdown.js";
import { median } from "./samples.js";

/** What a part has measured: the paragraphs of its section in docs/reference/benchmarks.md, and every value behind them. */
export interface Report {
  readonly paragraphs: readonly (readonly string[])[];
  readonly values: object;
}

/** A column of a table: its head, and its cell for a row. */
export type Column = readonly [head: string, cell: (row: string) => string];

/** The median, and the range if there are several. */
export function spread(values: readonly number[], unit = ""): string {
  if (values.length === 0) return "";
  const middle = figure(median(values), unit);
  if (values.length === 1) return middle;
  return `${middle} (${figure(Math.min(...values))} to ${figure(Math.max(...values))})`;
}

/** Divides within each round, because the machine's speed changes between rounds. */
export function ratios(dividends: readonly number[], divisors: readonly number[]): number[] {
  return dividends.map((value, round) => value / (divisors[round] ?? Number.NaN));
}

/** One value from each round, by row and by server. */
export class Results {
  readonly values: Record<string, Record<string, number[]>> = {};

  add(row: string, server: string, value: number): void {
    ((this.values[row] ??= {})[server] ??= []).push(value);
  }

  median(server: string): Column {
    return [
      server,
      (row) => (this.#of(row, server).length === 0 ? "" : figure(median(this.#of(row, server)))),
    ];
  }

  spread(server: string, unit = ""): Column {
    return [server, (row) => spread(this.#of(row, server), unit)];
  }

  ratio(ours: string, theirs: string, head = "ratio"): Column {
    return [head, (row) => spread(ratios(this.#of(row, ours), this.#of(row, theirs)))];
  }

  table(corner: string, columns: readonly Column[]): string[] {
    return table(
      [corner, ...columns.map(([head]) => head)],
      Object.keys(this.values).map((row) => [row, ...columns.map(([, cell]) => cell(row))]),
    );
  }

  #of(row: string, server: string): number[] {
    return this.values[row]?.[server] ?? [];
  }
}

/** Another one is first in each round, so that none always follows the same. */
export function inTurn<T>(all: readonly T[], round: number): T[] {
  const first = round % all.length;
  return [...all.slice(first), ...all.slice(0, first)];
}
