/** How long writing clients wait in a cluster that was set up by the manual, on each shared storage. Environment: KILLS (of each fault: 4). */
import { Deployment, NO_REST } from "../../test/lab/deployment.js";
import { missing } from "../../test/lab/lab.js";
import { hostDies, KINDS, processIsKilled, sceneOf } from "../../test/shared-storage/failures.js";
import { publish } from "../markdown.js";
import { Results } from "../results.js";

const STORAGES = [
  ["ceph", "CephFS"],
  ["gluster", "GlusterFS"],
] as const;
const FAULTS = { "node killed": processIsKilled, "host dies": hostDies };

const runs = Number(process.env["KILLS"] || 4);
const results = new Results();
for (const [storage, name] of STORAGES) {
  const why = missing({ storage, virtualIp: true }, { systemctl: "systemd" });
  if (why !== null) throw new Error(`${name} cannot be measured: ${why}`);
  const site = await Deployment.create({ storage });
  try {
    await site.setUp(NO_REST);
    for (const [fault, strike] of Object.entries(FAULTS))
      for (let run = 0; run < runs; run++) {
        const { clientsMs } = await strike(site, await sceneOf(site, run % 2 === 1));
        console.log(`${name}, ${fault}: ${clientsMs.join(", ")} ms`);
        for (const [i, kind] of KINDS.entries())
          results.add(`${name}: ${fault}`, kind, (clientsMs[i] ?? Number.NaN) / 1_000);
      }
  } finally {
    await site.close();
  }
}
const columns = KINDS.map((kind) => results.spread(kind, "s"));
publish("deployed", [[`Runs of each fault: ${runs}.`], results.table("pause", columns)]);
