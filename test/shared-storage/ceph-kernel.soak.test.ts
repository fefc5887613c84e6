import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describeInGuest } from "../lab/guest/inside.js";
import { useLab } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { coherenceCases } from "./coherence.js";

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
