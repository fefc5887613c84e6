import { setTimeout as sleep } from "node:timers/promises";
import { moveMdsTo } from "../../test/shared-storage/same-hosts/placement.js";
import { Lab, type LabOptions } from "../../test/lab/lab.js";
import type { Report } from "../results.js";
import { sharesOf } from "./clusters.js";
import { Ctdb } from "./ctdb.js";
import { failoverReport, type Outcomes } from "./failover.js";
import { LockHolder } from "./lock-holder.js";
import { addCephUser, onStorage } from "./storage.js";

export const ON_SAME_HOSTS: LabOptions = { storage: "ceph", isColocated: true };
const CALM_MS = 2_000;
const FILE = "same-hosts";

/**
 * CTDB with Ceph on its own three hosts, both with their default timeouts. The dead host has the active MDS, and leads neither CTDB
 * nor the monitors. Holdfast does not run, since its fence would shorten CTDB's pause too.
 */
export async function ctdbOnSameHosts(runs: number): Promise<Report> {
  const byShare: Outcomes[string] = {};
  for (let run = 0; run < runs; run++) {
    const lab = await Lab.create(ON_SAME_HOSTS);
    try {
      const [first, bystander, victim] = lab.nodes;
      await moveMdsTo({ operator: lab.client, hosts: lab.nodes.map(({ host }) => host) }, victim.host);
      await addCephUser(lab);
      const cluster = new Ctdb(lab, "/", 0, ["durable"]);
      await cluster.start(first);
      for (const share of sharesOf(cluster)) {
        const holder = await LockHolder.start(await share.movingAt(victim), share.at(bystander), FILE);
        await sleep(CALM_MS);
        const [outcome] = await Promise.all([
          holder.outcome(onStorage(lab, share.directory, FILE)),
          victim.die(),
        ]);
        (byShare[share.name] ??= []).push(outcome);
      }
    } finally {
      await lab.close();
    }
  }
  return failoverReport({ "host dies": byShare });
}
