import assert from "node:assert/strict";
import { useDeployment } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { pause } from "./bad-month/events.js";
import { Month, PROGRAMS } from "./bad-month/month.js";

const PAUSE_MS = 3_000;

describe("a backup that pauses each of three virtual machines on CephFS", function () {
  this.timeout(4 * WITHIN_MS);
  const site = useDeployment({ storage: "ceph", hasClientNetwork: true }, PROGRAMS);

  it("has each host fenced, and each serves again by itself", async () => {
    const month = new Month(site());
    await month.begin();
    for (const host of site().hosts) await month.through(`pause (${host.name})`, () => pause(host, PAUSE_MS));
    await month.end();
    const failovers = await site().items<{ from: string; reason: string }>("failovers");
    const fenced = failovers.filter(({ reason }) => reason.startsWith("evicted")).map(({ from }) => from);
    assert.deepEqual(fenced.sort(), ["n1", "n2", "n3"]);
  });
});
