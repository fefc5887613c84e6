import { execFileSync, spawnSync } from "node:child_process";
import { cpus, loadavg, totalmem } from "node:os";
import Table from "cli-table3";
import type { Row } from "./cpu-cost.js";
import { PLACES } from "./holdfast-load.js";
import { figure, table as markdownTable } from "./markdown.js";
import { median } from "./samples.js";

/** Where figures were measured; without it they mean nothing. */
export interface Machine {
  readonly cpu: string;
  readonly cores: number;
  readonly memoryGb: number;
  readonly node: string;
  readonly kernel: string;
  /** The commit that was measured. */
  readonly build: string;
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
    build:
      spawnSync("git", ["rev-parse", "--short", "HEAD"], { encoding: "utf8" }).stdout?.trim() || "unknown",
    loadBefore: Number((loadavg()[0] ?? 0).toFixed(2)),
    note: "client, three nodes and whatever else runs share these cores",
  };
}

/** For people, in a line. */
export function machineText({ cores, cpu, memoryGb, node, kernel, build, loadBefore }: Machine): string {
  return `Build ${build}. ${cores} x ${cpu}, ${memoryGb} GB, Node ${node}, ${kernel}. Load average before the run: ${loadBefore}.`;
}

/** In flight. */
const LEVELS = [1, 16, 64, 256];

/** The tables of docs/benchmarks.md that can be made from what was measured. */
export function tables(rows: readonly Row[]): string[][] {
  const find = (target: string, operation: string, inFlight: number) =>
    rows.find(
      (row) => row.target === target && row.operation.includes(operation) && row.inFlight === inFlight,
    );
  /** The ratio is taken round by round, because the machine's speed changes. */
  const compare = (what: string, ours: Row | undefined, etcd: Row | undefined): string[][] => {
    if (ours?.rounds === undefined || etcd === undefined) return [];
    const ratios = ours.rounds.map(
      (round, i) => round.opsPerSecond / (etcd.rounds?.[i]?.opsPerSecond ?? Number.NaN),
    );
    return [
      [what, figure(etcd.opsPerSecond, "ops/s"), figure(ours.opsPerSecond, "ops/s"), figure(median(ratios))],
    ];
  };
  const latency = (what: string, row: Row | undefined): string[][] => {
    const samples = row?.samples;
    if (samples === undefined) return [];
    return [[what, ...[0.5, 0.99, 0.999, 1].map((share) => figure(samples.percentile(share), "ms"))]];
  };
  const throughputs = LEVELS.flatMap((level) => [
    ...compare(
      `client library, ${level} in flight`,
      find("holdfast", "stream", level),
      find("etcd", "grpc-js", level),
    ),
    ...PLACES.flatMap((place) => {
      const operation = `h2load unary at ${place}`;
      return compare(
        `h2load at the ${place}, ${level} in flight`,
        find("holdfast", operation, level),
        find("etcd", operation, level),
      );
    }),
  ]);
  const latencies = [
    ...LEVELS.flatMap((level) => [
      ...latency(`Holdfast, client library, ${level} in flight`, find("holdfast", "stream", level)),
      ...latency(`etcd, client library, ${level} in flight`, find("etcd", "grpc-js", level)),
      ...latency(`Holdfast, h2load, ${level} in flight`, find("holdfast", "h2load unary at leader", level)),
      ...latency(`etcd, h2load, ${level} in flight`, find("etcd", "h2load unary at leader", level)),
    ]),
    ...PLACES.flatMap((place) =>
      ["open + close", "lock + unlock"].flatMap((pair) =>
        latency(`${pair}, session at the ${place}`, find("holdfast", `${pair}, session at ${place}`, 1)),
      ),
    ),
  ];
  return [
    markdownTable(["throughput", "etcd", "Holdfast", "ratio"], throughputs),
    markdownTable(["latency", "p50", "p99", "p99.9", "max"], latencies),
  ];
}

/** For the terminal. */
export function print(rows: readonly Row[], where: Machine): void {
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
  console.log(`\n${machineText(where)} ${where.note}`);
  for (const row of rows) if (row.error) console.log(`${row.target} ${row.operation}: ${row.error}`);
}

function milliseconds(ms: number): string {
  return Number.isNaN(ms) ? "-" : ms.toFixed(ms < 10 ? 2 : 1);
}
