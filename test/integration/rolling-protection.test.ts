import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import type { LocalNode } from "../../src/cli/local-cluster.js";
import { connect, ErrorCode, type Session } from "../../src/client/index.js";
import { readMarks } from "../../src/vfs/shares/protection.js";
import { TestCluster, until } from "./cluster.js";

describe("permissions that are changed one host at a time", function () {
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

  it("cost no handle and no lock for acls, and mark the tree after the last host", async () => {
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
    await session.close();
  });

  it("keep a lock whose right only one host has yet, at a node that lacks it", async () => {
    const [first, ...others] = cluster.nodes as [LocalNode, LocalNode, LocalNode];
    const addWriters = ({ config }: LocalNode, list: string) =>
      writeFileSync(
        config,
        readFileSync(config, "utf8").replace(
          /^( +)acls: true\n( +writers.*\n)?/m,
          `$1acls: true\n$1writers: ${list}\n`,
        ),
      );
    for (const node of cluster.nodes) addWriters(node, node === first ? "[anonymous]" : "[]");
    await until("the nodes have read their files", 60_000, () =>
      cluster.nodes.every(({ name }) => cluster.log(name).includes("have changed, and are in effect")),
    );
    session = await connect({ nodes: [first.grpc], deadlineMs: 120_000 });
    const handle = await session.open("demo:/db");
    await handle.lock({ offset: 0, length: 10 });
    await cluster.kill(first.name, "SIGTERM");
    await assert.rejects(handle.write(0, Buffer.from("denied")), { code: ErrorCode.ACCESS_DENIED });
    cluster.startNode(first.name);
    await cluster.untilReady();
    assert.equal((await cluster.items("locks")).length, 1);
    for (const node of others) addWriters(node, "[anonymous]");
    await until("the client writes again", 60_000, () => handle.write(0, Buffer.from("x")).then(() => true));
    await handle.unlock({ offset: 0, length: 10 });
  });
});
