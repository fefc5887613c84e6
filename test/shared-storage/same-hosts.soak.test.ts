import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { must } from "../lab/bare-hosts.js";
import { CEPH_FS } from "../lab/ceph.js";
import type { Deployment, DeploymentOptions } from "../lab/deployment.js";
import type { Host } from "../lab/host.js";
import { useDeployment } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { NODE } from "./failures.js";
import { cephEpochs, moveMdsTo, moveMonitorSession, untilStorageIsWhole } from "./same-hosts/placement.js";
import { DEATH, type Fault, JobSite, type Pauses, PROGRAMS } from "./same-hosts/site.js";

const TARGET_MS = { ceph: 10_000, gluster: 6_000 };
/** What the timers of the kernel's NFS client may add. */
const NFS_MS = 3_000;
const PARTITION_MS = 4_000;
/** Well below the 45 s for which an MDS would wait for the mount. */
const SECOND_MOUNT_MS = 25_000;

const HANG: Fault = {
  strike: async (host) => host.signal(NODE, "SIGSTOP"),
  end: async (host) => host.signal(NODE, "SIGCONT"),
};

const PARTITION: Fault = {
  async strike(host) {
    await host.cable("down");
    await sleep(PARTITION_MS);
    await host.cable("up");
  },
  async end() {},
};

interface Scene {
  readonly site: Deployment;
  readonly job: JobSite;
  readonly hosts: [Host, Host, Host];
  /** Those that are held to the target. */
  readonly pauses: Pauses[];
}

/** One deployment for all cases, so each fault but the first follows a host's return. The times are judged last. */
function describeLayout(
  title: string,
  options: DeploymentOptions,
  cases: Record<string, (scene: Scene) => Promise<void>>,
): void {
  describe(`${title} on the nodes' own three hosts`, function () {
    this.timeout(6 * WITHIN_MS);
    const site = useDeployment({ ...options, isColocated: true }, PROGRAMS);
    const targetMs = TARGET_MS[options.storage];
    let scene: Scene;

    it("is set up by the manual, and status names the layout", async () => {
      scene = {
        site: site(),
        job: await JobSite.setUp(site()),
        hosts: site().hosts as Scene["hosts"],
        pauses: [],
      };
      await scene.job.untilWellConfigured();
    });

    for (const [what, run] of Object.entries(cases))
      it(`loses nothing when ${what}`, async () => {
        await untilStorageIsWhole(site());
        await run(scene);
      });

    it(`has paused no client for more than ${targetMs / 1_000} s`, () =>
      assert.deepEqual(
        scene.pauses.filter(({ nfsMs, othersMs }) => othersMs > targetMs || nfsMs > targetMs + NFS_MS),
        [],
      ));
  });
}

/** The first host's monitor leads. */
async function moveAllToFirst({ site, hosts: [first, ...others] }: Scene): Promise<Host> {
  await moveMdsTo(site, first);
  for (const host of others) await moveMonitorSession(host, first);
  await site.moveLeaderTo(first);
  return first;
}

describeLayout(
  "CephFS",
  { storage: "ceph" },
  {
    async "the host with the leading monitor, the active MDS and the leader dies"(scene) {
      scene.pauses.push(await scene.job.through(DEATH, await moveAllToFirst(scene), "smb"));
    },
    async "a host with none of them dies"({ site, job, hosts: [n1, n2, n3], pauses }) {
      await moveMdsTo(site, n2);
      await moveMonitorSession(n2, n3);
      await site.moveLeaderTo(n1);
      pauses.push(await job.through(DEATH, n3, "webdav"));
    },
    async "the host with only the active MDS dies"({ site, job, hosts: [, n2, n3], pauses }) {
      await moveMdsTo(site, n2);
      await site.moveLeaderTo(n3);
      pauses.push(await job.through(DEATH, n2, "library"));
    },
    async "a node hangs, which leaves Ceph's daemons alone"({ site, job, hosts: [n1] }) {
      const before = await cephEpochs(site);
      await job.through(HANG, n1, "library");
      assert.deepEqual([await cephEpochs(site), before.length], [before, 7]);
    },
    async "a host is cut off for a few seconds"({ job, hosts: [n1] }) {
      await job.through(PARTITION, n1, "smb");
    },
    async "the host of the active MDS dies with a second mount"({ site, job, hosts: [, , n3] }) {
      await moveMdsTo(site, n3);
      await site.quietly(n3, "mkdir /srv/second; ceph-fuse --id n3 /srv/second");
      const { othersMs } = await job.through(DEATH, n3, "nfs");
      assert.ok(othersMs <= SECOND_MOUNT_MS, `${othersMs} ms`);
      assert.doesNotMatch(await must(site.operator, "ceph osd blocklist ls"), /:0\/0 /);
    },
  },
);

describeLayout(
  "BlueStore with standby-replay",
  { storage: "ceph", objectStore: "bluestore" },
  {
    async "the host with every role dies"(scene) {
      const victim = await moveAllToFirst(scene);
      await must(
        victim,
        `ceph fs set ${CEPH_FS} allow_standby_replay true; until ceph mds stat | grep standby-replay; do sleep 1; done`,
      );
      scene.pauses.push(await scene.job.through(DEATH, victim, "library"));
    },
  },
);

describeLayout(
  "GlusterFS",
  { storage: "gluster" },
  {
    async "the leader's host dies"({ site, job, hosts: [n1], pauses }) {
      await site.moveLeaderTo(n1);
      pauses.push(await job.through(DEATH, n1, "smb"));
    },
    async "another host dies"({ site, job, hosts: [n1, n2], pauses }) {
      await site.moveLeaderTo(n1);
      pauses.push(await job.through(DEATH, n2, "library"));
    },
  },
);
