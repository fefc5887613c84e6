import assert from "node:assert/strict";
import { must } from "../lab/bare-hosts.js";
import type { Host } from "../lab/host.js";
import { useDeployment } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { pause, shutDown } from "./bad-month/events.js";
import { Month, PROGRAMS } from "./bad-month/month.js";

const PAUSE_MS = 3_000;

describe("a backup that pauses each of three virtual machines on CephFS", function () {
  this.timeout(4 * WITHIN_MS);
  const site = useDeployment({ storage: "ceph", hasClientNetwork: true }, PROGRAMS);
  let month: Month;

  it("has each host fenced, and each serves again by itself, from both its mounts", async () => {
    month = new Month(site());
    await month.begin();
    for (const host of site().hosts) await month.through(`pause (${host.name})`, () => pause(host, PAUSE_MS));
    const failovers = await site().items<{ from: string; reason: string }>("failovers");
    const fenced = failovers.filter(({ reason }) => reason.startsWith("evicted")).map(({ from }) => from);
    assert.deepEqual(fenced.sort(), ["n1", "n2", "n3"]);
  });

  it("frees the directories of a host that is switched off after its node, and warns of another's flushed firewall", async () => {
    const [flushed, off] = site().hosts as [Host, Host];
    await must(flushed, "nft flush ruleset; nft --file /etc/holdfast/nfs.nft");
    await month.through(`shutdown (${off.name})`, () => shutDown(site(), off, month));
    await month.untilWarnsOf("VRRP_RULES_MISSING", true);
    await must(flushed, "nft --file /etc/holdfast/vrrp.nft");
    await Promise.all([month.untilWarnsOf("VRRP_RULES_MISSING", false), month.end()]);
  });
});
