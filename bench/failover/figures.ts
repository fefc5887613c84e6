import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { publish, table } from "../markdown.js";
import type { Machine } from "../report.js";

/** One line of the table: milliseconds, order statistics of all runs. With 30 runs p99 is the maximum. */
export interface FigureRow {
  readonly what: string;
  readonly runs: number;
  readonly min: number;
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
  readonly max: number;
}

/** A busy time without harm. */
export interface Calm {
  readonly seconds: number;
  readonly puts: number;
  readonly elections: number;
}

/** The figures of a benchmark that may run in parts: each part replaces its own rows in the file and leaves the rest. */
export class Figures {
  private rows: FigureRow[] = [];
  private calmTime: Calm | null = null;
  /** Percent of a core of the busiest of three idle nodes. */
  private idlePercent: number | null = null;

  constructor(
    private readonly file: string,
    private readonly where: Machine,
  ) {
    if (file === "" || !existsSync(file)) return;
    const known = JSON.parse(readFileSync(file, "utf8")) as {
      rows?: FigureRow[];
      calm?: Calm | null;
      idlePercent?: number | null;
    };
    this.rows = known.rows ?? [];
    this.calmTime = known.calm ?? null;
    this.idlePercent = known.idlePercent ?? null;
  }

  head(): void {
    process.stdout.write(`${"milliseconds".padEnd(58)} runs    min    p50    p90    p99    max\n`);
  }

  add(row: FigureRow): void {
    this.rows = [...this.rows.filter((each) => each.what !== row.what), row];
    const show = (ms: number) => ms.toFixed(0).padStart(7);
    const cells = [row.min, row.p50, row.p90, row.p99, row.max].map(show).join("");
    process.stdout.write(`${row.what.padEnd(58)}${String(row.runs).padStart(5)}${cells}\n`);
    this.save();
  }

  calm(time: Calm): void {
    this.calmTime = time;
    process.stdout.write(`${calmText(time)}\n`);
    this.save();
  }

  idle(percents: readonly number[]): void {
    this.idlePercent = Math.max(...percents);
    process.stdout.write(`idle nodes: ${percents.map((each) => each.toFixed(1)).join(", ")} % of a core\n`);
    this.save();
  }

  publish(): void {
    const rows = this.rows.map(({ what, runs, min, p50, max }) => [
      what,
      String(runs),
      ...[min, p50, max].map((ms) => `${ms.toFixed(0)} ms`),
    ]);
    publish("failover", [
      table(["target and event", "runs", "min", "p50", "max"], rows),
      ...(this.calmTime === null ? [] : [[`${calmText(this.calmTime)}.`]]),
      ...(this.idlePercent === null
        ? []
        : [[`An idle node takes ${this.idlePercent.toFixed(1)} % of a core.`]]),
    ]);
  }

  private save(): void {
    if (this.file === "") return;
    writeFileSync(
      this.file,
      JSON.stringify(
        { machine: this.where, rows: this.rows, calm: this.calmTime, idlePercent: this.idlePercent },
        null,
        2,
      ),
    );
  }
}

function calmText({ seconds, puts, elections }: Calm): string {
  return `${elections} elections in ${seconds} s under load, ${puts} puts`;
}
