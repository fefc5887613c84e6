import assert from "node:assert/strict";
import type { Session } from "../../src/client/index.js";
import { VIRTUAL_IPS } from "../lab/addresses.js";
import { fenced } from "../lab/fences.js";
import type { Guest } from "../lab/guest/guest.js";
import { mountNfs, nfsClientPrograms, startNfsClient } from "../lab/guest/nfs-mount.js";
import { useLab } from "../lab/mocha.js";
import { BAD_PORTS, badPort, STEP_MS_MAX } from "./ill-node.js";
import { CALL_MS, Job } from "./main-job/job.js";
import { libraryClient } from "./main-job/library.js";
import { nfsClient } from "./main-job/nfs.js";
import { atEachNode, evicted } from "./main-job/through.js";
import { EVEN, Scene } from "./virtual-ips/scene.js";

const POINT = "/mnt";

// An evicted host has to be mounted again, so each fault gets a lab of its own.
for (const [title, strike] of Object.entries(BAD_PORTS))
  describe(`the main job on CephFS with Linux's NFS client and the default lease, while ${title}`, function () {
    this.timeout(4 * CALL_MS);
    const lab = useLab(
      { ...fenced("ceph"), virtualIp: true, virtualIps: VIRTUAL_IPS, servesNfs: true },
      { ...nfsClientPrograms(), python3: "python3" },
    );
    let guest: Guest;
    before(async () => {
      guest = await startNfsClient(lab().network, 1);
    });

    it("the clients of the healthy nodes go on", async () => {
      await lab().cli("addresses", "balance");
      const holders = [...(await Scene.in(lab()).untilSpread(EVEN))];
      const fault = await badPort(lab(), strike);
      const healthy = lab().nodes.filter((node) => node !== fault.victim);
      const [address] = holders.find(([, host]) => host !== fault.victim.name) ?? [];
      await mountNfs(guest, `${address}:/demo`, POINT);
      const job = new Job("job");
      await atEachNode(lab(), ([session]) => job.prepare(session as Session));
      try {
        for (const { name, grpc } of lab().nodes) job.add(name, await libraryClient(grpc, job.filesOf(name)));
        job.add("nfs", nfsClient(guest, POINT, job.filesOf("nfs")));
        await job.progress(1);
        try {
          await job.whileLocked(fault.victim.name, async () => void (await fault.begin()));
          await job.progress(2);
          await fault.check();
          await job.finish();
        } finally {
          await fault.end();
        }
      } finally {
        job.abort();
      }
      const steps = [...job.longestMs].map(([name, ms]) => `${name} ${ms} ms`).join(", ");
      console.log(
        `      longest steps: ${steps}; ill: ${fault.victim.name}; evicted: ${(await evicted(lab())).join()}`,
      );
      for (const name of ["nfs", ...healthy.map((node) => node.name)])
        assert.ok((job.longestMs.get(name) ?? Infinity) < STEP_MS_MAX, steps);
      await atEachNode({ endpoints: healthy.map(({ grpc }) => grpc) }, async (sessions) => {
        for (const session of sessions) await job.verify(session);
      });
    });
  });
