import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { restore } from "../../src/admin/tree/restore.js";
import { OperatorTree } from "../../src/admin/tree/tree.js";
import { openOperatorSession } from "../../src/cli/connect.js";
import { makeContext } from "../../src/cli/context.js";
import { localConfig } from "../../src/cli/local-cluster.js";
import type { v1 } from "../../src/wire/index.js";
import { TestCluster, until } from "../integration/cluster.js";

describe("a restore from a snapshot", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  after(() => cluster?.destroy());

  it("goes on when its node is killed, in a share whose users the operator is not among", async () => {
    cluster = await TestCluster.create();
    const snapshots = join(cluster.folder, "snapshots");
    const then = join(snapshots, "@GMT-2026.01.31-23.00.00", "d");
    mkdirSync(then, { recursive: true });
    for (let i = 0; i < 40; i++) writeFileSync(join(then, `f${i}`), randomBytes(i * 30_000));
    const share = { name: "home", path: cluster.share, modes: true, snapshots, users: ["nfs:sys"] };
    for (const node of cluster.nodes) writeFileSync(node.config, localConfig(node, cluster.nodes, [share]));
    cluster.startAll();
    await cluster.untilReady();
    const session = await openOperatorSession(makeContext({ endpoints: cluster.endpoints }, {}), {
      deadlineMs: 120_000,
    });
    let placed = 0;
    const tree = new (class extends OperatorTree {
      override async change(request: v1.IFileRequest) {
        const kills = (request.rename ?? request.put) && ++placed === 17;
        return (await Promise.all([super.change(request), kills && cluster.kill(session.owner)]))[0];
      }
    })(session);
    try {
      await until("snapshots are served", 60_000, () => tree.find("home:/.holdfast-snapshots"));
      const { restored, skipped } = await restore(tree, "home:/d");
      assert.deepEqual([restored, skipped], [41, []]);
    } finally {
      await session.close();
    }
    assert.deepEqual(readdirSync(join(cluster.share, "d")), readdirSync(then));
    for (const name of readdirSync(then))
      assert.ok(readFileSync(join(cluster.share, "d", name)).equals(readFileSync(join(then, name))), name);

    const files = async (...words: string[]) => (await cluster.cli("files", ...words)).stdout;
    assert.match(await files("restore", "home:/d/f1", "--as", "old"), /1 restored from @GMT/);
    assert.equal(await files("chown", "-R", "7:8", "home:/d"), "home:/d: 42 changed\n");
    await files("mkdir", "home:/e", "--owner", "9:9", "--mode", "750");
    await files("chmod", "711", "home:/d");
    assert.match(await files("ls", "-l", "home:/"), /^0711 +7 +8 .* d\n0750 +9 +9 /m);
  });
});
