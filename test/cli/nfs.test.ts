import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { parse, parseDocument, stringify } from "yaml";
import { protocolOf } from "../../src/admin/records.js";
import { settingsFrom } from "../../src/cli/commands/shares.js";
import { configOf } from "../../src/cli/deploy/bundle.js";
import { nfsMountCommand } from "../../src/cli/deploy/mount-commands.js";
import type { Plan } from "../../src/cli/deploy/plan.js";
import { laterPlan, newPlan } from "../../src/cli/deploy/serve-plan.js";
import { localConfig, localNodes } from "../../src/cli/local-cluster.js";
import { sessionId } from "../../src/cli/session-id.js";
import { lockText } from "../../src/console/open-files.js";
import { checkConfig } from "../../src/node/config.js";

const ANNA = { from: "192.0.2.0/24", as: "user:anna" };
const nfsOf = (raw: unknown) => {
  const { nfs, shares } = checkConfig(raw, "/");
  return [nfs?.listen, shares[0]?.nfs];
};

describe("NFS on the command line", () => {
  it("shares set takes exports in their order, and none", () => {
    assert.deepEqual(settingsFrom({ nfs: ["::1=anonymous", "192.0.2.0/24=user:anna"] }), {
      nfs: [{ from: "::1", as: "anonymous" }, ANNA],
    });
    assert.deepEqual(settingsFrom({ nfs: [""] }), { nfs: null });
    assert.deepEqual(settingsFrom({ modes: true, nfs: ["192.0.2.0/24"] }), {
      modes: true,
      nfs: [{ from: ANNA.from }],
    });
  });

  it("up exports to loopback, and only when asked", () => {
    const of = (hasNfs: boolean) => {
      const nodes = localNodes("/data", 7401, 3, hasNfs);
      return nfsOf(parse(localConfig(nodes[1] ?? assert.fail(), nodes, "/share", {}, "/users", "demo")));
    };
    assert.deepEqual(of(false), [undefined, undefined]);
    assert.deepEqual(of(true), ["127.0.0.1:7902", [{ from: "127.0.0.0/8", as: "user:demo" }]]);
  });

  it("serve exports from its first start or from a later one, and until it is told otherwise", async () => {
    const share = { name: "photos", path: mkdtempSync(`${tmpdir()}/holdfast-serve-`) };
    const rawOf = (plan: Plan) => configOf(plan, plan.hosts[0] ?? assert.fail());
    const nfs = ["192.0.2.0/24=user:anna"];
    try {
      for (const address of ["0.0.0.0", "127.0.0.2"]) {
        const exported = [`${address}:8901`, [ANNA]];
        assert.deepEqual(nfsOf(rawOf(newPlan(share, { address, basePort: 8401, nfs }))), exported);
        let plan = newPlan(share, { address, basePort: 8401 });
        const document = parseDocument(stringify(rawOf(plan)));
        for (const [options, expected] of [
          [{}, [undefined, undefined]],
          [{ nfs }, exported],
          [{}, exported],
          [{ modes: true, nfs: ["::1(rw)"] }, [exported[0], [{ from: "::1" }]]],
          [{ address: "127.0.0.3", nfs: [""] }, ["127.0.0.3:8901", []]],
        ] as const) {
          const config = checkConfig(document.toJS(), "/");
          plan = await laterPlan({ path: "state", plan, config, document }, share, options);
          assert.deepEqual([nfsOf(document.toJS()), nfsOf(rawOf(plan))], [expected, expected]);
        }
      }
    } finally {
      rmSync(share.path, { recursive: true });
    }
  });

  it("prints a mount command that a shell takes", () => {
    assert.equal(
      nfsMountCommand("192.0.2.1:2049", "demo"),
      "  sudo mount -t nfs -o vers=4.1,nosuid,nodev 192.0.2.1:/demo /mnt",
    );
    assert.equal(
      nfsMountCommand("[::1]:7901", "a $&"),
      "  sudo mount -t nfs -o vers=4.1,nosuid,nodev,port=7901 '[::1]:/a $&' /mnt",
    );
  });

  it("knows its sessions, whose ids may have 16 digits, and its locks", () => {
    const id = sessionId(String(2 ** 48 + 2 ** 52));
    assert.equal(protocolOf({ id, posix: true, clientName: "webdav host" }), "NFS");
    assert.throws(() => sessionId("9".repeat(16)), /is not a session id/);
    const lock = { offset: 5, exclusive: true, owner: Buffer.of(1) };
    assert.equal(lockText({ ...lock, length: 2 }), "5–6 exclusive, advisory");
    assert.equal(lockText({ ...lock, length: 2n ** 64n - 5n }), "5–end exclusive, advisory");
  });
});
