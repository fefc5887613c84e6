import assert from "node:assert/strict";
import { connect, connectKeys, type Entries } from "../../src/client/index.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { limits } from "../../src/wire/limits.js";
import { TestCluster, until } from "./cluster.js";

describe("nodes with heaps of 128 MB", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  before(async () => {
    cluster = await TestCluster.create();
    for (const { name } of cluster.nodes)
      cluster.environment.set(name, { NODE_OPTIONS: "--max-old-space-size=128" });
    cluster.startAll();
    await cluster.untilReady();
  });
  after(() => cluster?.destroy());

  it("outlive a client that stores keys without end, go on granting locks, and restart", async () => {
    const nodes = cluster.endpoints.split(",");
    const keys = connectKeys({ nodes, server: "kv", group: "greedy", leaseMs: 60_000, deadlineMs: 120_000 });
    let next = 0;
    const fill = async (nameBytes: number, stateBytes: number, count = Infinity) => {
      for (let i = 0; i < count; i++)
        await keys.claim(`${next++}/`.padEnd(nameBytes, "x"), Buffer.alloc(stateBytes));
    };
    const untilFull = (nameBytes: number, stateBytes: number) =>
      Promise.all(
        Array.from({ length: 64 }, () =>
          fill(nameBytes, stateBytes).catch((error: unknown) =>
            // A rejection after an election says that an earlier copy of the call may have been done.
            assert.match(HoldfastError.from(error).message, /^resume keys use .* so this is rejected/),
          ),
        ),
      );
    const closed: string[] = [];
    const objects = keys.objects(() => ({ close: (why) => closed.push(why) }), {
      idleMs: Infinity,
      onError() {},
    });
    const update = (change: (entries: Entries) => unknown) =>
      objects.use("object", (_, key) => key.update(change));
    try {
      await update((entries) => entries.set("small", 1));
      await fill(8, limits.keyStateBytesMax, 50);
      await untilFull(limits.keyBytesMax, 16);
      await untilFull(8, 0);
      await assert.rejects(fill(8, limits.keyStateBytesMax), { code: ErrorCode.DISK_FULL });
      // A commit that fails closes its object, and the next one can still make room.
      await assert.rejects(
        update((entries) => entries.set("large", new Uint8Array(60_000))),
        { code: ErrorCode.DISK_FULL },
      );
      assert.deepEqual(await update((entries) => [entries.has("large"), entries.delete("small")]), [
        false,
        true,
      ]);
      assert.deepEqual(closed, ["lost"]);
    } finally {
      keys.close();
    }
    const takeLock = async () => {
      const session = await connect({ nodes, deadlineMs: 120_000 });
      await (await session.lock("job")).release();
      await session.close();
    };
    await takeLock();
    assert.ok(cluster.nodes.every(({ name }) => cluster.isRunning(name)));

    for (const { name } of cluster.nodes) await cluster.kill(name);
    cluster.startAll();
    await cluster.untilReady();
    await takeLock();
    await until("status says so", 60_000, async () =>
      /STATE_FULL/.test((await cluster.cli("status", "-o", "json")).stdout),
    );
    const metrics = await (await fetch(`http://${cluster.node("n1").http}/metrics`)).text();
    assert.match(metrics, /^holdfast_resume_keys_bytes\{group="greedy"\} \d{8}$/m);
  });
});
