import assert from "node:assert/strict";
import { must, shell } from "../lab/bare-hosts.js";
import type { Deployment } from "../lab/deployment.js";
import type { Host } from "../lab/host.js";
import { useDeployment } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { until } from "../until.js";
import { hostDies, KINDS, sceneOf } from "./failures.js";

/** The worst case: the host with the virtual IP has the active MDS too. */
async function moveVirtualIpToMds(site: Deployment): Promise<void> {
  const active = /^.*up:active.*$/m.exec(await must(site.operator, "ceph fs dump"))?.[0] ?? "";
  const others = site.hosts.filter(({ address }) => !active.includes(`${address}:`));
  assert.equal(others.length, 2, active);
  for (const host of others) await must(host, "systemctl stop keepalived");
  await site.virtualIpOwner();
  for (const host of others) await must(host, "systemctl start keepalived");
  for (const host of others)
    await until(`keepalived runs on ${host.name}`, WITHIN_MS, () => isReadyAgain(host));
  assert.ok(!others.includes(await site.virtualIpOwner()));
}

const isReadyAgain = async (host: Host) =>
  /succeeded/.test((await must(host, "cat /var/log/keepalived.log")).split("Startup complete").at(-1) ?? "");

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
      if (storage === "ceph") await moveVirtualIpToMds(site());
      const { clientsMs } = await hostDies(site(), await sceneOf(site(), false));
      const told = KINDS.map((kind, i) => `${kind} ${clientsMs[i]} ms`).join("; ");
      console.log(`      ${storage}, dead host: ${told}`);
    });
  });
