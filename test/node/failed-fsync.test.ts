import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { LeaseKeeper } from "../../src/filenode/lease/lease-keeper.js";
import { NodeFence } from "../../src/node/node-fence.js";
import { fenceSchema } from "../../src/node/schema/fence.js";
import { realScheduler } from "../../src/runtime/index.js";

const EVICTED = "10.0.0.1:0/7";
const CEPH = `#!/bin/sh
case $* in
  *fsid) echo '{"fsid":"f1"}' ;;
  *"blocklist ls") echo '[{"addr":"${EVICTED}","until":"2099-01-01T00:00:00Z"}]' ;;
  *"fs dump") echo '{"standbys":[],"filesystems":[]}' ;;
esac`;

describe("an fsync that fails with EIO on CephFS", () => {
  const { PATH } = process.env;
  let directory: string;
  before(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-fsync-"));
    writeFileSync(join(directory, "ceph"), CEPH, { mode: 0o755 });
    process.env["PATH"] = `${directory}:${PATH}`;
  });
  after(() => {
    process.env["PATH"] = PATH;
    rmSync(directory, { recursive: true });
  });

  async function whatEnds(address: string): Promise<string[]> {
    const ended: string[] = [];
    const config = {
      name: "n1",
      cluster: { members: [] },
      options: { leaseMs: 1_000 },
      fence: fenceSchema.parse({ ceph: {}, remount: false }),
    };
    const replica = { leader: () => ({ ready: false }) };
    const parts = { config, replica, runtime: { scheduler: realScheduler } };
    const fence = new NodeFence(parts as never, { "fence.ceph.demo": `f1/41/1/${address}` });
    fence.lease = { remounted: () => void ended.push("incarnation") } as unknown as LeaseKeeper;
    await fence.syncFailed("demo", () => ended.push("process")).finally(() => fence.close());
    return ended;
  }

  it("ends only the incarnation if the mount was evicted", async () => {
    assert.deepEqual(await whatEnds(EVICTED), ["incarnation"]);
  });

  it("ends the process otherwise", async () => {
    assert.deepEqual(await whatEnds("10.0.0.1:0/8"), ["incarnation", "process"]);
  });
});
