import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../src/client/index.js";
import { Collector } from "../../src/console/collect.js";
import { TestCluster, until } from "./cluster.js";

/** Where a node's configuration says that its share is. */
function setShare(cluster: TestCluster, name: string, path: string, more = ""): void {
  const { config } = cluster.node(name);
  const text = readFileSync(config, "utf8").replace(/shares:\n( .*\n)+/, "");
  writeFileSync(config, `${text}shares:\n  - { name: demo, path: ${path}${more} }\n`);
}

async function errorsOf(cluster: TestCluster, name: string): Promise<string> {
  const rows = await cluster.items<{ node: string; errors: string[] }>("status");
  return (rows.find((row) => row.node === name)?.errors ?? []).join("; ");
}

describe("a share that is not there", function () {
  this.timeout(300_000);

  it("is not served by the node that lacks it, until it is mounted; nor by another cluster, until it is asked to", async () => {
    const cluster = await TestCluster.create(3);
    const bare = join(cluster.folder, "mount-point");
    mkdirSync(bare);
    try {
      for (const { name } of cluster.nodes) setShare(cluster, name, name === "n2" ? bare : cluster.share);
      cluster.startAll();
      await cluster.untilReady(["n1", "n3"]);
      await until("n2 misses it", 60_000, async () =>
        (await errorsOf(cluster, "n2")).includes("is the storage mounted?"),
      );
      // A lease that it had from before ends by itself.
      const ready = await until("n2 says that it serves nothing", 60_000, async () => {
        const response = await fetch(`http://${cluster.node("n2").http}/readyz`);
        return response.status === 503 ? response : null;
      });
      assert.match(
        await ready.text(),
        /\[-\]node-lease not held: share demo \(.*mount-point\): nothing of the share/,
      );

      // A client that knows only n2 is sent on.
      const session = await connect({ nodes: [cluster.node("n2").grpc, cluster.node("n1").grpc] });
      try {
        await session.writeFile("demo:/report.txt", "important");
        assert.notEqual(session.owner, "n2");
      } finally {
        await session.close();
      }
      assert.equal(readFileSync(join(cluster.share, "report.txt"), "utf8"), "important");
      assert.deepEqual(
        readdirSync(bare).filter((file) => file !== ".holdfast"),
        [],
      );

      rmSync(bare, { recursive: true });
      symlinkSync(cluster.share, bare);
      await cluster.untilReady(["n2"]);
      assert.equal(await errorsOf(cluster, "n2"), "");

      // The nodes' own data are lost; what is left is the share.
      for (const { name } of cluster.nodes) {
        await cluster.kill(name);
        rmSync(join(cluster.node(name).data, "db"), { recursive: true });
      }
      cluster.startAll();
      const rejection = await until("the new cluster refuses it", 60_000, async () =>
        /another cluster \(local\); if that is gone for good, set adopt: ([0-9a-f]{32}) /.exec(
          await errorsOf(cluster, "n1"),
        ),
      );
      const { code } = await until("status says that nothing is served", 60_000, async () => {
        const status = await cluster.cli("status");
        return /^no node serves files: /m.test(status.stderr) ? status : null;
      });
      assert.equal(code, 4);
      const collector = new Collector({ endpoints: cluster.endpoints.split(","), timeoutMs: 60_000 });
      await until(
        "the console says so",
        60_000,
        async () => (await collector.picture()).headline === "No node serves files.",
      );
      for (const { name } of cluster.nodes) {
        await cluster.kill(name, "SIGTERM");
        setShare(cluster, name, cluster.share, `, adopt: ${rejection[1]}`);
      }
      cluster.startAll();
      await cluster.untilReady();
      assert.equal((await cluster.cli("files", "cat", "demo:/report.txt")).stdout, "important");
    } finally {
      await cluster.destroy();
    }
  });
});
