import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describeInGuest } from "../lab/guest/inside.js";
import { useLab } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { coherenceCases } from "./coherence.js";
import { fenced } from "./fences.js";
import { CALL_MS } from "./main-job/job.js";
import { evicted, through } from "./main-job/through.js";

describeInGuest(
  "CephFS with the kernel's client",
  { file: import.meta.url, kernel: "uml", storage: "ceph" },
  function () {
    this.timeout(WITHIN_MS);
    const lab = useLab({ storage: "ceph" });

    it("is a file system of its own on each host", () => {
      const devices = lab().nodes.map(({ host }) => {
        const mounts = readFileSync(`/proc/${host.pid}/mountinfo`, "utf8").split("\n");
        return mounts.find((line) => line.includes(" - ceph "))?.split(" ")[2] ?? assert.fail(host.name);
      });
      assert.equal(new Set(devices).size, 3);
    });

    coherenceCases(() => lab().endpoints);
  },
);

describeInGuest(
  "the main job on kernel mounts of CephFS",
  { file: import.meta.url, kernel: "uml", storage: "ceph" },
  function () {
    this.timeout(4 * CALL_MS);
    // The program `ceph` takes many seconds to start in a guest.
    const lab = useLab({
      ...fenced("ceph"),
      config: () => ({ fence: { ceph: {}, commandTimeoutMs: CALL_MS } }),
    });
    const survives = (directory: string, strike: () => Promise<void>, repair?: () => Promise<void>) =>
      through(lab(), directory, strike, repair, CALL_MS);

    it("loses nothing while a node is killed", async () => {
      const node = lab().node("n1");
      await survives(
        "kill",
        () => node.kill(),
        async () => void node.start(),
      );
    });

    it("loses nothing while a host dies, wakes up with an evicted mount, and mounts again", async () => {
      const node = lab().node("n2");
      await survives(
        "death",
        () => node.die(),
        async () => {
          await node.thaw();
          const write = ["dd", "if=/dev/zero", `of=${lab().mountPoint}/late`, "count=1", "conv=fsync"];
          assert.match((await node.host.run(write)).stderr, /Permission denied|shutdown|Input\/output error/);
          await node.remount();
        },
      );
      assert.deepEqual(await evicted(lab()), [node.name]);
    });
  },
);
