import assert from "node:assert/strict";
import { must, shell } from "../lab/bare-hosts.js";
import type { Deployment } from "../lab/deployment.js";
import { useDeployment } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { until } from "../until.js";
import { hostDies, KINDS, sceneOf } from "./failures.js";

/** The worst case: the host with the virtual IP has the active MDS too. */
async function moveMdsToVirtualIp(site: Deployment): Promise<void> {
  const { address } = await site.virtualIpOwner();
  const active = async () => /^.*up:active.*$/m.exec(await must(site.operator, "ceph fs dump"))?.[0];
  while (!(await until("an MDS is active", WITHIN_MS, active)).includes(`${address}:`))
    await must(site.operator, "ceph mds fail 0");
}

for (const storage of ["ceph", "gluster"] as const)
  describe(`${storage} on the nodes' own three hosts`, function () {
    this.timeout(6 * WITHIN_MS);
    const site = useDeployment({ storage, isColocated: true });

    it("is healthy, and status says that a host's death takes longer here", async () => {
      await site().setUp();
      await until("status warns", WITHIN_MS, async () =>
        /on the cluster's hosts.* on other hosts/.test(
          (await shell(site().operator, "holdfast status")).stderr,
        ),
      );
      assert.equal((await shell(site().operator, "holdfast status")).code, 0);
    });

    it("loses nothing when a host dies, with its part of the storage", async () => {
      if (storage === "ceph") await moveMdsToVirtualIp(site());
      const { clientsMs } = await hostDies(site(), await sceneOf(site(), false));
      console.log(
        `      ${storage}, dead host: ${KINDS.map((kind, i) => `${kind} ${clientsMs[i]} ms`).join("; ")}`,
      );
    });
  });
