import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { localConfig } from "../../src/cli/local-cluster.js";
import { connect } from "../../src/client/index.js";
import { bin, TestCluster, until } from "./cluster.js";

describe("a cluster without shares", function () {
  this.timeout(240_000);
  let cluster: TestCluster;

  before(async () => {
    cluster = await TestCluster.create();
    for (const node of cluster.nodes) writeFileSync(node.config, localConfig(node, cluster.nodes, []));
    cluster.startAll();
    await cluster.untilReady();
  });
  after(() => cluster?.destroy());

  const tried = (...more: string[]) =>
    cluster.cli("lock", "--wait", "0", ...more, "nightly", "--", "echo", "ran");

  it("keeps a named lock through a failover", async () => {
    const session = await connect({ nodes: cluster.nodes.map(({ grpc }) => grpc) });
    try {
      const lock = await session.lock("nightly");
      assert.deepEqual(session.shares, []);
      await cluster.kill(session.owner);
      const other = await tried();
      assert.deepEqual([other.code, other.stdout], [124, ""], other.stderr);
      const locks = await cluster.items<{ file: string }>("locks");
      assert.deepEqual(
        [locks.map(({ file }) => file), lock.lost.aborted],
        [[".cluster:/.locks/nightly"], false],
      );
    } finally {
      await session.close();
    }
  });

  it("explains a lock, and ends the wait for it at --timeout", async () => {
    const session = await connect({ nodes: cluster.nodes.map(({ grpc }) => grpc), clientName: "anna" });
    const explained = async () => (await cluster.cli("explain", "lock", "explained")).stdout;
    try {
      assert.equal(await explained(), "lock explained is free\nNext: no action needed\n");
      const { token } = await session.lock("explained", { value: "here" });
      assert.equal((await cluster.cli("lock", "--timeout", "3s", "explained", "--", "true")).code, 124);
      const waiter = cluster.cli("lock", "explained", "--", "true");
      await until("it waits", 60_000, async () => (await explained()).includes("1 client waits"));
      const text = await explained();
      assert.match(
        text,
        new RegExp(`^anna holds it with token ${token}, .*"here"\n.*: true waits in place 1\n`),
      );
      assert.match(text, /Next: to pass it on: holdfast transfer --lock explained\n$/);
      await session.close();
      assert.equal((await waiter).code, 0);
    } finally {
      await session.close();
    }
  });

  it("runs a short job once with --min-hold", async () => {
    const holder = spawn(
      process.execPath,
      [bin, "lock", "--min-hold", "3m", "nightly", "--", "echo", "ran"],
      {
        env: { ...process.env, HOLDFAST_ENDPOINTS: cluster.endpoints },
      },
    );
    let printed = "";
    holder.stdout?.on("data", (data) => (printed += String(data)));
    try {
      await until("the job has run", 60_000, () => printed === "ran\n");
      assert.equal((await tried()).code, 124);
    } finally {
      holder.kill();
    }
    const after = await cluster.cli(
      "lock",
      "--wait",
      "20s",
      "--min-hold",
      "100ms",
      "nightly",
      "--",
      "echo",
      "ran",
    );
    assert.deepEqual([after.code, after.stdout], [0, "ran\n"], after.stderr);
  });
});
