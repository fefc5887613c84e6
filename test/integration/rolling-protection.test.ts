import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { connect, type Session } from "../../src/client/index.js";
import { readMarks } from "../../src/vfs/shares/protection.js";
import { TestCluster, until } from "./cluster.js";

describe("acls that are turned on one host at a time", function () {
  this.timeout(400_000);
  let cluster: TestCluster;
  let session: Session | undefined;
  before(async () => {
    cluster = await TestCluster.start();
  });
  after(async () => {
    await session?.close({ deadlineMs: 1_000 }).catch(() => undefined);
    await cluster?.destroy();
  });

  it("cost no handle and no lock, and mark the tree after the last host", async () => {
    session = await connect({ nodes: cluster.nodes.map(({ grpc }) => grpc), deadlineMs: 120_000 });
    const handle = await session.open("demo:/db", { disposition: "open-if" });
    await handle.lock({ offset: 0, length: 10 });
    for (const { name, config } of cluster.nodes) {
      assert.deepEqual(await readMarks(cluster.share), [], `before ${name}`);
      await cluster.kill(name, "SIGTERM");
      writeFileSync(config, readFileSync(config, "utf8").replace(/^( +)adopt:/m, "$1acls: true\n$&"));
      cluster.startNode(name);
      await cluster.untilReady([name]);
      await handle.write(0, Buffer.from(name));
    }
    await until("the tree is marked", 60_000, async () => (await readMarks(cluster.share)).length === 1);
    assert.equal((await cluster.items("locks")).length, 1);
    await handle.unlock({ offset: 0, length: 10 });
  });
});
