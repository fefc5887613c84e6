import { execFileSync, spawnSync } from "node:child_process";
import { cpus, totalmem } from "node:os";
import Table from "cli-table3";
import { build as thisBuild } from "../src/runtime/version.js";
import type { Row } from "./cpu-cost.js";
import { PLACES } from "./holdfast-load.js";
import { figure, table as markdownTable } from "./markdown.js";
import { ratios, spread } from "./results.js";

/** Where figures were measured; without it they mean nothing. */
export interface Machine {
  readonly cpu: string;
  readonly cores: number;
  readonly memoryGb: number;
  readonly node: string;
  readonly kernel: string;
  /** As `holdfast --version` prints it. */
  readonly build: string;
}

/** What a build is made of. */
export const PRODUCT = ["src", "proto", "bin", "deploy", "package.json", "package-lock.json"];

const git = (...args: string[]) => spawnSync("git", args, { encoding: "utf8" }).stdout?.trim() ?? "";

/** Whether the product differs from its last commit. */
export const hasUncommittedChanges = (): boolean => git("status", "--porcelain", "--", ...PRODUCT) !== "";

export function machine(): Machine {
  return {
    cpu: cpus()[0]?.model.trim() ?? "unknown",
    cores: cpus().length,
    memoryGb: Math.round(totalmem() / 2 ** 30),
    node: process.version,
    kernel: execFileSync("uname", ["-sr"]).toString().trim(),
    build: thisBuild,
  };
}

/** For people, in a line. */
export function machineText({ cores, cpu, memoryGb, node, kernel, build }: Machine): string {
  return `Build ${build}. ${cores} x ${cpu}, ${memoryGb} GB, Node ${node}, ${kernel}.`;
}

/** In flight. */
const LEVELS = [1, 16, 64, 256];

/** The table of docs/reference/benchmarks.md. */
export function throughputTable(rows: readonly Row[]): string[] {
  const find = (target: string, operation: string, inFlight: number) =>
    rows.find(
      (row) => row.target === target && row.operation.includes(operation) && row.inFlight === inFlight,
    );
  const ratesOf = (row: Row) => (row.rounds ?? []).map((round) => round.opsPerSecond);
  const compare = (what: string, ours: Row | undefined, etcd: Row | undefined): string[][] => {
    if (ours === undefined || etcd === undefined) return [];
    const rates = [etcd, ours].map((row) => figure(row.opsPerSecond, "ops/s"));
    return [[what, ...rates, spread(ratios(ratesOf(ours), ratesOf(etcd)))]];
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
  return markdownTable(["throughput", "etcd", "Holdfast", "ratio"], throughputs);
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
  console.log(`\n${machineText(where)}`);
  for (const row of rows) if (row.error) console.log(`${row.target} ${row.operation}: ${row.error}`);
}

function milliseconds(ms: number): string {
  return Number.isNaN(ms) ? "-" : ms.toFixed(ms < 10 ? 2 : 1);
}
