import assert from "node:assert/strict";
import type { Host } from "../lab/host.js";
import { useDeployment } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { moveMdsTo, moveMonitorSession } from "./same-hosts/placement.js";
import { DEATH, JobSite, PROGRAMS } from "./same-hosts/site.js";

/** Ceph by itself replaces this MDS after more than 60 s. The soak tier holds the targets, with the default lease. */
const PAUSE_MS_MAX = 40_000;
/** Nine daemons of Ceph and a guest share this machine's cores with the nodes. */
const SLOW_MACHINE = { leaseMs: 3_000, tickMs: 50, readyTimeoutMs: 5_000, loopDelayDegradedMs: 5_000 };

describe("the main job with Ceph on the nodes' own hosts, set up by the manual", function () {
  this.timeout(4 * WITHIN_MS);
  const site = useDeployment({ storage: "ceph", isColocated: true }, PROGRAMS);

  it("goes on when the host with the leading monitor, the active MDS and the leader dies", async () => {
    const [victim, survivor] = site().hosts as [Host, Host];
    await moveMdsTo(site(), victim);
    const job = await JobSite.setUp(site(), { "settings.options": SLOW_MACHINE });
    await job.untilWellConfigured();
    await moveMonitorSession(survivor, victim);
    await site().moveLeaderTo(victim);
    const pauses = await job.through(DEATH, victim, "smb");
    assert.ok(Math.max(pauses.nfsMs, pauses.othersMs) <= PAUSE_MS_MAX, JSON.stringify(pauses));
    assert.match(await job.logs(), /"connections":[1-9]/);
  });
});
