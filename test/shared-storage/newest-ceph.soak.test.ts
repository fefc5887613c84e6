import assert from "node:assert/strict";
import { must } from "../lab/bare-hosts.js";
import type { Host } from "../lab/host.js";
import { useDeployment } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { STEP_MS_MAX } from "./main-job/through.js";
import { DEATH, JobSite, PROGRAMS } from "./same-hosts/site.js";

for (const isColocated of [true, false])
  describe(`the Ceph of Debian's sid, on ${isColocated ? "the nodes' own hosts" : "a host of its own"}`, function () {
    this.timeout(6 * WITHIN_MS);
    const site = useDeployment({ storage: "ceph", isColocated, hasNewestCeph: true }, PROGRAMS);

    it("carries the main job through the death of a host", async () => {
      const active = /=([abc])=up:active/.exec(await must(site().operator, "ceph mds stat"))?.[1] ?? "?";
      const victim = site().hosts["abc".indexOf(active)] as Host;
      const version = await must(victim, "ceph version");
      console.log(`      ${version.trim()}`);
      assert.ok(Number(/\d+/.exec(version)?.[0]) >= 20);
      const job = await JobSite.setUp(site());
      if (isColocated) await job.untilWellConfigured();
      const { othersMs } = await job.through(DEATH, victim, "smb");
      assert.ok(othersMs < STEP_MS_MAX, `${othersMs} ms`);
    });
  });
