import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Deployment, NO_REST } from "../../test/lab/deployment.js";
import { hostDies, KINDS, sceneOf } from "../../test/shared-storage/failures.js";
import { moveMdsTo, moveVirtualIpTo } from "../../test/shared-storage/same-hosts/placement.js";
import { Lab, type LabOptions } from "../../test/lab/lab.js";
import { type Report, Results } from "../results.js";
import { sharesOf } from "./clusters.js";
import { Ctdb } from "./ctdb.js";
import { LockHolder } from "./lock-holder.js";
import { addCephUser, onStorage } from "./storage.js";

export const ON_SAME_HOSTS: LabOptions = { storage: "ceph", isColocated: true };
const CALM_MS = 2_000;
const FILE = "same-hosts";

/** The pause of an SMB client whose host dies with the active MDS. Each server has its own lab: Holdfast's fence would help CTDB too. */
export async function onSameHosts(runs: number): Promise<Report> {
  const results = new Results();
  const servers = Object.entries({ Holdfast: holdfastSeconds, "CTDB 4.17, durable": ctdbSeconds });
  for (let run = 0; run < runs; run++)
    for (const [name, measure] of servers) results.add("host dies", name, await measure());
  const columns = servers.toReversed().map(([name]) => results.spread(name, "s"));
  return { paragraphs: [results.table("pause", columns)], values: results.values };
}

/** CTDB and Ceph have their default timeouts. */
async function ctdbSeconds(): Promise<number> {
  const lab = await Lab.create(ON_SAME_HOSTS);
  try {
    const [first, bystander, victim] = lab.nodes;
    await moveMdsTo({ operator: lab.client, hosts: lab.nodes.map(({ host }) => host) }, victim.host);
    await addCephUser(lab);
    const cluster = new Ctdb(lab, "/", 0, ["durable"]);
    await cluster.start(first);
    const [share = assert.fail()] = sharesOf(cluster);
    const holder = await LockHolder.start(await share.movingAt(victim), share.at(bystander), FILE);
    await sleep(CALM_MS);
    const [outcome] = await Promise.all([
      holder.outcome(onStorage(lab, share.directory, FILE)),
      victim.die(),
    ]);
    return outcome.pauseSeconds;
  } finally {
    await lab.close();
  }
}

async function holdfastSeconds(): Promise<number> {
  const site = await Deployment.create({ storage: "ceph", isColocated: true });
  try {
    const [, , victim = assert.fail()] = site.hosts;
    await moveMdsTo(site, victim);
    await site.setUp(NO_REST);
    await moveVirtualIpTo(site, victim);
    const scene = await sceneOf(site, false);
    assert.equal(scene.victim.name, victim.name);
    const { clientsMs } = await hostDies(site, scene);
    return (clientsMs[KINDS.indexOf("SMB")] ?? Number.NaN) / 1_000;
  } finally {
    await site.close();
  }
}
