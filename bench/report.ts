import { execFileSync } from "node:child_process";
import { cpus, loadavg, totalmem } from "node:os";
import Table from "cli-table3";
import type { Row } from "./cpu-cost.js";
import type { Claim } from "./files/figures.js";
import { PLACES } from "./holdfast-load.js";
import { median } from "./samples.js";

/** Where figures were measured; without it they mean nothing. */
export interface Machine {
  readonly cpu: string;
  readonly cores: number;
  readonly memoryGb: number;
  readonly node: string;
  readonly kernel: string;
  /** Before the benchmark began: well above zero means that something else was using the cores. */
  readonly loadBefore: number;
  readonly note: string;
}

export function machine(): Machine {
  return {
    cpu: cpus()[0]?.model.trim() ?? "unknown",
    cores: cpus().length,
    memoryGb: Math.round(totalmem() / 2 ** 30),
    node: process.version,
    kernel: execFileSync("uname", ["-sr"]).toString().trim(),
    loadBefore: Number((loadavg()[0] ?? 0).toFixed(2)),
    note: "client, three nodes and whatever else runs share these cores",
  };
}

/** For people, in a line. */
export function machineText({ cores, cpu, memoryGb, node, kernel, loadBefore }: Machine): string {
  return `${cores} x ${cpu}, ${memoryGb} GB, Node ${node}, ${kernel}. Load average before the run: ${loadBefore}.`;
}

/** In flight. */
const LEVELS = [1, 16, 64, 256];

/** The comparisons that can be made from what was measured. */
export function ratios(rows: readonly Row[]): Claim[] {
  const find = (target: string, operation: string, inFlight: number) =>
    rows.find(
      (row) => row.target === target && row.operation.includes(operation) && row.inFlight === inFlight,
    );
  const found: Claim[] = [];
  /** Round by round, for what else runs on the machine changes; then the middle of it. */
  const compare = (
    what: string,
    a: Row | undefined,
    b: Row | undefined,
    atLeast: number,
    by: "rate" | "time",
  ) => {
    const ratios = (a?.rounds ?? []).flatMap((mine, i) => {
      const other = b?.rounds?.[i];
      if (other === undefined) return [];
      return by === "rate" ? mine.opsPerSecond / other.opsPerSecond : other.p50Ms / mine.p50Ms;
    });
    if (ratios.length === 0) return;
    const value = median(ratios);
    const rates = by === "rate" ? `${a?.opsPerSecond.toFixed(0)} and ${b?.opsPerSecond.toFixed(0)}` : "";
    found.push({ what, value, rates, wanted: `at least ${atLeast}`, met: value >= atLeast });
  };
  const atMost = (what: string, ms: number | undefined, limitMs: number) => {
    if (ms === undefined) return;
    found.push({ what, value: ms, wanted: `at most ${limitMs}`, met: ms <= limitMs });
  };
  for (const level of LEVELS)
    compare(
      `operations/s at ${level} in flight, library stream against etcd`,
      find("holdfast", "stream", level),
      find("etcd", "grpc-js", level),
      level === 64 ? 2 : 1,
      "rate",
    );
  compare(
    "etcd's p50 against ours at 1 in flight",
    find("holdfast", "stream", 1),
    find("etcd", "grpc-js", 1),
    1,
    "time",
  );
  for (const place of PLACES)
    for (const level of LEVELS)
      compare(
        `operations/s at ${level} in flight, h2load against h2load, at ${place}`,
        find("holdfast", `h2load unary at ${place}`, level),
        find("etcd", `h2load unary at ${place}`, level),
        1,
        "rate",
      );
  for (const place of PLACES) {
    const p50Ms = (pair: string) => find("holdfast", `${pair}, session at ${place}`, 1)?.p50Ms;
    atMost(`open + close of a persistent handle, session at ${place}, p50 ms`, p50Ms("open + close"), 4);
    atMost(`lock + unlock, session at ${place}, p50 ms`, p50Ms("lock + unlock"), 3);
  }
  return found;
}

/** For the terminal. */
export function print(rows: readonly Row[], claims: readonly Claim[], where: Machine): void {
  const table = new Table({
    head: [
      "target",
      "operation",
      "in flight",
      "ops/s",
      "p50 ms",
      "p99 ms",
      "max ms",
      "CPU µs/op: leader",
      "followers",
      "client",
      "errors",
    ],
    style: { head: [], border: [] },
  });
  for (const row of rows)
    table.push([
      row.target,
      row.operation,
      row.inFlight,
      Math.round(row.opsPerSecond),
      milliseconds(row.p50Ms),
      milliseconds(row.p99Ms),
      milliseconds(row.maxMs),
      Math.round(row.leaderCpuUsPerOp),
      Math.round(row.followersCpuUsPerOp),
      Math.round(row.clientCpuUsPerOp),
      row.errors,
    ]);
  console.log(table.toString());
  for (const claim of claims)
    console.log(
      `${claim.met ? "met   " : "MISSED"}  ${claim.value.toFixed(2)}  ${claim.what} (${claim.wanted})`,
    );
  console.log(`\n${machineText(where)} ${where.note}`);
  for (const row of rows) if (row.error) console.log(`${row.target} ${row.operation}: ${row.error}`);
}

function milliseconds(ms: number): string {
  return Number.isNaN(ms) ? "-" : ms.toFixed(ms < 10 ? 2 : 1);
}
