import assert from "node:assert/strict";
import { build } from "../../src/runtime/version.js";
import { must } from "../lab/bare-hosts.js";
import { step } from "../lab/deployment.js";
import { WITHIN_MS } from "../lab/processes.js";
import { releaseDeb } from "../package/deb.js";
import { everything, useSystemdSite } from "./systemd-site.js";

/** 0.5.0, the last release that accepts `nfs.delegations: all`. */
const RELEASE = "07da521e";
const INIT = step("Coordinators alone").split("\n")[0] ?? "false";

describe("holdfast deploy under systemd, on a cluster of 0.5.0", function () {
  this.timeout(10 * WITHIN_MS);
  const site = useSystemdSite(3, ["nftables", "bindfs"], { nft: "nftables", bindfs: "bindfs" });
  const deploy = () => everything(site.lab.operator, "holdfast deploy --yes");

  it("names a setting that is dropped before a node stops, as does upgrade", async () => {
    await site.installPackage(await releaseDeb(site.lab.network.directory, RELEASE));
    await must(site.lab.operator, INIT);
    // Only a host with storage serves NFS. Without a share, nothing is stored there.
    for (const host of site.lab.hosts)
      await must(host, "mkdir -p /srv/{store,holdfast}; bindfs /srv/store /srv/holdfast >/dev/null 2>&1");
    site.editPlan({ storage: "other", "ports.nfs": 2049 });
    site.editPlan({ "settings.nfs.delegations": "all", "settings.options": { leaseMs: 3_000 } });
    await deploy();
    await site.healthyStatus();
    const before = await site.fingerprint();
    await site.installPackage();
    await assert.rejects(deploy(), /ended with 2: .*nfs\.delegations is "all"/);
    site.editPlan({ "settings.nfs.delegations": "read" });
    await site.stops("holdfast deploy --yes", /n1 would not start with .*: nfs\.delegations is "all"/);
    await site.stops("holdfast upgrade --run false", /n1, n2, n3 has nfs\.delegations: all/);
    assert.deepEqual(await site.fingerprint(), before);
  });

  it("upgrades once that is corrected, and shortens the lease in the same run without a failover", async () => {
    for (const host of site.lab.hosts)
      await must(host, "sed -i 's/delegations: all/delegations: read/' /etc/holdfast/node.yaml");
    site.editPlan({ "settings.options": {} });
    await everything(site.lab.operator, "holdfast deploy --yes --overwrite");
    for (const host of site.lab.hosts) assert.equal((await must(host, "holdfast --version")).trim(), build);
    assert.equal(await site.lapses(), "");
  });
});
