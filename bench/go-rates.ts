/** Locks and keys over gRPC beside etcd, with a client in Go for both. It needs the packages of docs/coding/python-and-go.md. */
import { execFileSync, spawn } from "node:child_process";
import { cpSync, mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { startEtcd } from "./etcd-cluster.js";
import type { HoldfastCluster } from "./holdfast-cluster.js";
import { figure, table } from "./markdown.js";
import { inTurn, ratios, spread } from "./results.js";
import { median } from "./samples.js";

const CHECKOUT = join(import.meta.dirname, "../..");
const CLIENTS = [1, 8, 64];
const ROUND_MS = 1_000;
/** A server runs for weeks. On two busy cores, the compiler of Node.js takes about this long to reach its rate. */
const WARM_MS = 12_000;

/** The kinds of work are those of go-client/main.go. */
export const GO_LOADS = {
  locks: {
    head: "take and release, from Go",
    ofEtcd: "etcd lock",
    rows: {
      unary: "unary",
      awaited: "on the stream, each call awaited",
      "not awaited": "on the stream, the release not awaited, while etcd's side waits for it",
    },
  },
  keys: { head: "put 100 bytes, from Go", ofEtcd: "etcd put", rows: { update: "an update on `Keys`" } },
} as const;

/** Returns the program's path. */
function buildGoClient(directory: string): string {
  const module = join(directory, "go-client");
  mkdirSync(module);
  cpSync(join(CHECKOUT, "examples/go/go.mod"), join(module, "go.mod"));
  cpSync(join(CHECKOUT, "bench/go-client"), join(module, "bench"), { recursive: true });
  symlinkSync("/usr/share/gocode/src", join(module, "vendor"));
  const run = (program: string, ...args: string[]) =>
    execFileSync(program, args, { cwd: module, stdio: "inherit" });
  const outputs = ["go", "go-grpc"].map((plugin) => `--${plugin}_out=module=holdfast.internal/go:.`);
  run(
    "protoc",
    "-I",
    join(CHECKOUT, "proto"),
    ...outputs,
    "holdfast/v1/locks.proto",
    "holdfast/v1/keys.proto",
  );
  run("protoc", ...outputs, "bench/etcd.proto");
  run("go", "build", "-o", "client", "./bench");
  return join(module, "client");
}

export async function goRates(
  cluster: HoldfastCluster,
  directory: string,
  { head, ofEtcd, rows }: (typeof GO_LOADS)[keyof typeof GO_LOADS],
  rounds: number,
): Promise<string[][]> {
  const program = buildGoClient(directory);
  const etcd = await startEtcd(join(directory, "etcd-for-go"));
  const client = spawn(program, { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface(client.stdout)[Symbol.asyncIterator]();
  const rate = async (work: string, clients: number, ms: number) => {
    const nodes = (work === ofEtcd ? etcd : cluster).addresses;
    client.stdin.write(`${JSON.stringify({ work, nodes, clients, ms })}\n`);
    const line = await lines.next();
    if (line.done) throw new Error(`the client in Go has failed at: ${work}`);
    return Number(line.value);
  };
  try {
    const sides = [ofEtcd, ...Object.keys(rows)].map((work) => ({
      work,
      rates: CLIENTS.map((): number[] => []),
    }));
    for (const { work } of sides) await rate(work, Math.max(...CLIENTS), WARM_MS);
    for (const [at, clients] of CLIENTS.entries())
      for (let round = 0; round < rounds; round++)
        for (const { work, rates } of inTurn(sides, round))
          rates[at]?.push(await rate(work, clients, ROUND_MS));
    const cells = Object.values<string>(rows).flatMap((label, row) =>
      CLIENTS.map((clients, at) => {
        const [theirs = [], ours = []] = [sides[0]?.rates[at], sides[row + 1]?.rates[at]];
        const medians = [theirs, ours].map((rates) => figure(median(rates), "ops/s"));
        return [
          `${label}: ${clients} client${clients === 1 ? "" : "s"}`,
          ...medians,
          spread(ratios(ours, theirs)),
        ];
      }),
    );
    return [[`Rounds: ${rounds}, of 1 s each.`], table([head, "etcd", "Holdfast", "ratio"], cells)];
  } finally {
    client.kill();
    await etcd.stop();
  }
}
