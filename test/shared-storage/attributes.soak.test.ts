import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { NFS_PORT } from "../lab/addresses.js";
import type { Lab } from "../lab/lab.js";
import { useLab } from "../lab/mocha.js";
import type { LabNode } from "../lab/node.js";
import { WITHIN_MS } from "../lab/processes.js";
import { NfsTalker, overTcp } from "../protocols/nfs/client.js";
import * as ops from "../protocols/nfs/operations.js";
import { systemCallCases, tracing } from "../protocols/nfs/system-calls.js";
import { until } from "../until.js";

const mountAt = ({ address, name }: LabNode) => new NfsTalker(() => overTcp(NFS_PORT, address), name).mount();

function ownerCase(lab: () => Lab): void {
  it("a chown at one node shows at once at another, which may have cached the owner", async () => {
    const [a, b] = [await mountAt(lab().nodes[0]), await mountAt(lab().nodes[1])];
    try {
      for (const fh of [await a.put("f", "text"), await a.mkdir("d")])
        for (const owner of ["2001", "2002", "2003"]) {
          const seen = () => b.on(fh, ops.getattr);
          await until(
            "the ctime has settled",
            WITHIN_MS,
            async () => (await seen()).change === (await seen()).change,
          );
          const { change } = await seen();
          await a.as(0).on(fh, ops.setattr({ owner }));
          assert.equal((await seen()).owner, owner);
          assert.notEqual((await seen()).change, change);
        }
    } finally {
      await Promise.all([a.disconnect(), b.disconnect()]);
    }
  });
}

describe("POSIX attributes on CephFS", function () {
  this.timeout(WITHIN_MS);
  const lab = useLab({ storage: "ceph", servesNfs: true }, { strace: "strace" });

  ownerCase(lab);

  describe("a small file over NFS, with modes", () =>
    systemCallCases(async () => {
      const [{ host }] = lab().nodes;
      const [share, log] = [join(lab().mountPoint, "traced"), join(lab().directory, "strace.log")];
      await host.must(["mkdir", share]);
      await host.must(tracing(share, log));
      return { share, text: readFileSync(log, "utf8") };
    }));
});

describe("POSIX attributes on GlusterFS", function () {
  this.timeout(WITHIN_MS);
  ownerCase(useLab({ storage: "gluster", servesNfs: true }));
});
