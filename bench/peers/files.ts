import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import type { Lab } from "../../test/lab/lab.js";
import { DATA, type Step, STEPS } from "../files/windows.js";
import { type ClusterShare, HOLDFAST_SHARES, leadFromFirstHost } from "./clusters.js";
import { inTurn, type Report, Results } from "../results.js";
import { onStorage } from "./storage.js";
import { bounded, say } from "./waiting.js";
import { rateOf, startWorkers, type Worker } from "./workers.js";

const CLIENTS = [1, 8];
const CELL_SECONDS = 0.8;
const WARM_UP_SECONDS = { holdfast: 2.5, samba: 0.2 };
/** A slow create must leave enough files to time a quick delete. */
const FILES_MIN = 48;
const ALL_STEPS = Object.keys(STEPS) as Step[];
const RATIOS = [
  ["CA on", "durable"],
  ["CA on", "persistent"],
] as const;

/** The first client is at a follower. Of eight, the leader has two. */
function workersAt(lab: Lab, share: ClusterShare, count: number): Promise<Worker[]> {
  return startWorkers(
    inTurn(lab.nodes, 1).map((node) => share.at(node)),
    count,
  );
}

/** The storage has the files that the clients think it has, and no others. */
function checkFiles(lab: Lab, share: ClusterShare, workers: readonly Worker[]): void {
  for (const { directory, names } of workers) {
    const found = readdirSync(onStorage(lab, share.directory, directory));
    const what = `${share.name}: ${directory} on the storage`;
    assert.deepEqual(found.map((name) => `${directory}\\${name}`).sort(), names.toSorted(), what);
    for (const name of names.slice(-2))
      assert.ok(readFileSync(onStorage(lab, share.directory, name)).equals(DATA), what);
  }
}

/** Looks at the storage after each step. A round that counts does so only at its end: a look takes capabilities from the servers. */
async function warmUp(lab: Lab, share: ClusterShare, seconds: number): Promise<void> {
  const workers = await workersAt(lab, share, Math.max(...CLIENTS));
  for (const step of ALL_STEPS) {
    await rateOf(workers, step, seconds);
    checkFiles(lab, share, workers);
  }
  for (const { client } of workers) client.end();
}

/** V8 takes seconds to compile a node. This can run while CTDB starts, which mostly waits. */
export async function warmUpHoldfast(lab: Lab): Promise<void> {
  for (const share of HOLDFAST_SHARES) await warmUp(lab, share, WARM_UP_SECONDS.holdfast);
}

/** Small files beside Samba with CTDB. */
export async function smallFiles(lab: Lab, samba: readonly ClusterShare[], rounds: number): Promise<Report> {
  const shares = [...samba, ...HOLDFAST_SHARES];
  for (const share of samba) await warmUp(lab, share, WARM_UP_SECONDS.samba);
  await leadFromFirstHost(lab);
  const results = new Results();
  for (let round = 0; round < rounds; round++) {
    for (const clients of CLIENTS) await measure(lab, inTurn(shares, round), clients, results);
    say(`files: round ${round + 1} of ${rounds}`);
  }
  const ratios = RATIOS.flatMap((kinds) => {
    const [ours, theirs] = kinds.map((kind) => shares.find((share) => share.kind === kind));
    return ours && theirs ? [results.ratio(ours.name, theirs.name, kinds.join(" / "))] : [];
  });
  const rates = shares.map(({ name }) => results.median(name));
  return {
    paragraphs: [results.table("files/s", [...rates, ...ratios])],
    values: results.values,
  };
}

async function measure(lab: Lab, shares: readonly ClusterShare[], clients: number, results: Results) {
  const teams = new Map<ClusterShare, Worker[]>();
  for (const share of shares) teams.set(share, await workersAt(lab, share, clients));
  for (const step of ALL_STEPS)
    for (const [share, workers] of teams) {
      const row = `${clients} ${clients === 1 ? "client" : "clients"}: ${step}`;
      results.add(row, share.name, await rateOf(workers, step, CELL_SECONDS));
      if (step !== "create, write 4 KB, close") continue;
      await bounded("more files", Promise.all(workers.map((worker) => worker.fill(FILES_MIN / clients))));
    }
  for (const [share, workers] of teams) {
    checkFiles(lab, share, workers);
    for (const { client } of workers) client.end();
  }
}
