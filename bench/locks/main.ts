/** Named locks at every entrance beside etcd and ZooKeeper, and with many waiters and holders. ONLY=rates,go,callers ROUNDS=n PROFILE=directory */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { GO_LOADS, goRates } from "../go-rates.js";
import { startHoldfast } from "../holdfast-cluster.js";
import { publish, table } from "../markdown.js";
import { manyHolders, manyWaiters } from "./many-callers.js";
import { lockRates } from "./rates.js";

const { ONLY, ROUNDS, PROFILE } = process.env;
const parts = (ONLY || "rates,go,callers").split(",");
const plan = { rounds: Number(ROUNDS || 5), seconds: 1 };
const directory = mkdtempSync(join(tmpdir(), "holdfast-locks-"));
const cluster = await startHoldfast(join(directory, "holdfast"), PROFILE || null);
try {
  if (parts.includes("rates")) {
    const rounds = `Rounds: ${plan.rounds}, of ${plan.seconds} s each.`;
    publish("lock-rates", [[rounds], await lockRates(cluster, directory, plan)]);
  }
  if (parts.includes("go"))
    publish("go-locks", await goRates(cluster, directory, GO_LOADS.locks, plan.rounds));
  if (parts.includes("callers")) {
    const rows = [...(await manyWaiters(cluster, 500)), ...(await manyHolders(cluster, 10_000))];
    publish("lock-callers", [table(["one run", "Holdfast"], rows)]);
  }
} finally {
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
}
