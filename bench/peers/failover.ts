import { setTimeout as sleep } from "node:timers/promises";
import type { Lab } from "../../test/lab/lab.js";
import type { LabNode } from "../../test/lab/node.js";
import { table } from "../markdown.js";
import { type ClusterShare, HOLDFAST_SHARES, leadFromFirstHost, sharesOf } from "./clusters.js";
import type { Ctdb } from "./ctdb.js";
import { LockHolder, type Outcome } from "./lock-holder.js";
import { type Report, spread } from "../results.js";
import { onStorage } from "./storage.js";
import { bounded, poll, say } from "./waiting.js";

/** Of the writing before a fault. It varies, because CTDB's monitor and keepalived's check have periods. */
const CALM_MS = { min: 1_000, more: 2_000 };

/** What is said of each fault, from the outcomes of its runs. */
const ASPECTS: Record<string, (runs: readonly Outcome[]) => string> = {
  pause: (runs) =>
    spread(
      runs.map((run) => run.pauseSeconds),
      "s",
    ),
  handle: (runs) => keptIn(runs.map((run) => run.isHandleKept)),
  lock: (runs) => keptIn(runs.map((run) => run.isLockKept)),
  "acknowledged writes lost": (runs) => {
    const sum = (key: "writes" | "lostWrites") => runs.reduce((all, run) => all + run[key], 0);
    return `${sum("lostWrites")} of ${sum("writes")}`;
  },
};

function keptIn(runs: readonly boolean[]): string {
  const lost = runs.filter((isKept) => !isKept).length;
  if (lost === 0) return "kept";
  return lost === runs.length ? "lost" : `lost in ${lost} of ${runs.length}`;
}

/** The host with Holdfast's virtual IP and an address of each CTDB cluster. It leads none of them. */
async function chooseVictim(lab: Lab, clusters: readonly Ctdb[]): Promise<LabNode> {
  const [first] = lab.nodes;
  await Promise.all([lab.untilReady(), ...clusters.map((cluster) => cluster.untilHealthy())]);
  if ((await lab.virtualIpOwner()) === first) {
    await lab.cli("cordon", first.name);
    await poll("the virtual IP has left", async () => (await lab.virtualIpOwner()) !== first);
    await lab.cli("uncordon", first.name);
    await lab.untilReady();
  }
  await leadFromFirstHost(lab);
  for (const cluster of clusters)
    if ((await cluster.leader(first)) !== first) throw new Error(`${first.name} no longer leads CTDB`);
  return poll("a follower has the virtual IP", async () => {
    const owner = await lab.virtualIpOwner();
    return owner === first ? null : owner;
  });
}

/** By fault and by share. */
export type Outcomes = Record<string, Record<string, Outcome[]>>;

/** A lock holder at each cluster meets the same fault at the same moment: a kill, and then a dead host, which stays dead. */
export async function failover(lab: Lab, clusters: readonly Ctdb[], values: Outcomes): Promise<void> {
  // The fence evicts the host's mount, but not a session of libcephfs: that share would wait for CephFS's timeout.
  const shares = [...clusters.flatMap(sharesOf), ...HOLDFAST_SHARES].filter(
    ({ kind }) => kind !== "libcephfs",
  );
  let trials = 0;

  async function trial(fault: string, strike: (victim: LabNode) => Promise<void>): Promise<LabNode> {
    const victim = await chooseVictim(lab, clusters);
    const bystander = lab.nodes.findLast((node) => node !== victim) as LabNode;
    const name = `failover-${trials++}`;
    const start = async (share: ClusterShare) => ({
      share,
      holder: await LockHolder.start(await share.movingAt(victim), share.at(bystander), name),
    });
    const holders = await bounded("all have their locks", Promise.all(shares.map(start)));
    await sleep(CALM_MS.min + Math.random() * CALM_MS.more);
    if ((await lab.virtualIpOwner()) !== victim)
      throw new Error("the virtual IP has moved: the machine is too busy");
    const outcomes = holders.map(async ({ share, holder }) => {
      const runs = ((values[fault] ??= {})[share.name] ??= []);
      const outcome = await bounded(
        `${share.name}, ${fault}`,
        holder.outcome(onStorage(lab, share.directory, name)),
      );
      runs.push(outcome);
    });
    await Promise.all([strike(victim), ...outcomes]);
    say(`failover: ${fault}, ${victim.name}`);
    return victim;
  }

  const killed = await trial("server killed", (victim) => {
    for (const cluster of clusters) cluster.killSmbd(victim);
    return victim.kill();
  });
  killed.start();
  for (const cluster of clusters) cluster.startSmbd(killed);
  await trial("host dies", (victim) => victim.die());
}

export function failoverReport(values: Outcomes): Report {
  const shares = Object.keys(Object.values(values)[0] ?? {});
  const rows = Object.entries(values).flatMap(([fault, byShare]) =>
    Object.entries(ASPECTS).map(([aspect, cell]) => [
      `${fault}: ${aspect}`,
      ...shares.map((name) => cell(byShare[name] ?? [])),
    ]),
  );
  return { paragraphs: [table(["a lock holder that writes", ...shares], rows)], values };
}
