/**
 * Durable operations a second and their latency, on a real three-node cluster of processes, beside etcd in the same run
 * where it is installed. One operation: 256 bytes of state under a key, answered once a quorum has it on disk.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import type { Row } from "./cpu-cost.js";
import { startEtcd } from "./etcd-cluster.js";
import { etcdH2Load, etcdLoad } from "./etcd-load.js";
import { isInstalled } from "./h2load.js";
import { startHoldfast } from "./holdfast-cluster.js";
import { handleLoad } from "./handle-load.js";
import { h2Load, keyServer, PLACES, type Plan, streamLoad, unaryLoad } from "./holdfast-load.js";
import { publish } from "./markdown.js";
import { machine, print, throughputTable } from "./report.js";
import { inTurns, type Series } from "./turns.js";

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: process.env["BENCH_SECONDS"] ?? "2" },
    rounds: { type: "string", default: "3" },
    levels: { type: "string", default: "1,16,64,256" },
    warm: { type: "string", default: "10" },
    profile: { type: "string" },
    "no-etcd": { type: "boolean", default: false },
    "no-unary": { type: "boolean", default: false },
    "stream-only": { type: "boolean", default: false },
    json: { type: "string", default: process.env["JSON"] ?? "" },
  },
});
const plan: Plan = {
  seconds: Number(values.seconds),
  warmSeconds: Number(values.warm),
  levels: values.levels.split(",").map(Number),
  value: Buffer.alloc(256, 7),
};

const directory = mkdtempSync(join(tmpdir(), "holdfast-bench-"));
const profile = values.profile === undefined ? null : resolve(values.profile);
if (profile !== null) mkdirSync(profile, { recursive: true });
const rows: Row[] = [];
const where = machine();
try {
  await measure();
  print(rows, where);
  if (values.json !== "")
    writeFileSync(
      values.json,
      `${JSON.stringify({ schemaVersion: 1, machine: where, seconds: plan.seconds, rows }, null, 2)}\n`,
    );
  publish("operations", [[`Rounds: ${values.rounds}, of ${plan.seconds} s each.`], throughputTable(rows)]);
  if (profile !== null) console.log(`CPU profiles of the nodes are in ${profile}`);
  process.exitCode = rows.some((row) => row.errors > 0) ? 1 : 0;
} catch (error) {
  // What was measured before something broke is worth seeing.
  if (rows.length > 0) print(rows, where);
  throw error;
} finally {
  rmSync(directory, { recursive: true, force: true });
}

async function measure(): Promise<void> {
  const cluster = await startHoldfast(join(directory, "holdfast"), profile);
  const keys = keyServer(cluster);
  const etcd = values["no-etcd"] ? null : await startEtcd(join(directory, "etcd"));
  if (!isInstalled("h2load")) console.log("h2load is not installed (nghttp2-client): no figures from it");
  const withUnary = !values["no-unary"] && !values["stream-only"];
  try {
    // What is compared takes turns.
    await together([
      await streamLoad(cluster, keys, plan),
      withUnary ? await unaryLoad(cluster, keys, plan) : [],
      etcd === null ? [] : etcdLoad(etcd, plan),
    ]);
    if (isInstalled("h2load") && !values["stream-only"])
      for (const place of PLACES)
        await together([
          await h2Load(cluster, keys, plan, place),
          etcd === null ? [] : etcdH2Load(etcd, plan, place),
        ]);
    if (!values["stream-only"]) rows.push(...(await handleLoad(cluster, plan)));
  } finally {
    keys.close();
    await Promise.all([cluster.stop(), etcd?.stop()]);
  }
}

/** Level by level; the rows stand in the order of the lists. */
async function together(lists: readonly (readonly Series[])[]): Promise<void> {
  const measured: Row[][] = lists.map(() => []);
  for (const level of plan.levels.keys()) {
    const present = lists.flatMap((list, i) =>
      list[level] === undefined ? [] : [{ at: i, one: list[level] }],
    );
    const found = await inTurns(
      present.map(({ one }) => one),
      Number(values.rounds),
    );
    for (const [i, { at }] of present.entries()) measured[at]?.push(found[i] as Row);
  }
  rows.push(...measured.flat());
}
