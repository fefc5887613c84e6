import assert from "node:assert/strict";
import { BOOTSTRAP_INDEX } from "../../src/storage/index.js";
import { planted } from "../mutants/planted.js";
import type * as Clusters from "./cluster.js";
import { conf, storeKey, TestCluster, versionOf } from "./cluster.js";

const INITIAL_MEMBERS = [1, 2, 3];
/** Long beyond any election. */
const LONG_MS = 5_000;

async function found(cluster: TestCluster, ...ids: number[]): Promise<void> {
  for (const id of ids) await cluster.add(id, conf(...INITIAL_MEMBERS), BOOTSTRAP_INDEX);
}

const waitsFor = (cluster: TestCluster, id: number) => cluster.replica(id).status().waitsFor;

describe("the founding of a cluster", () => {
  for (const order of [
    [1, 2, 3],
    [3, 1, 2],
    [2, 3, 1],
  ])
    it(`takes all founders, started minutes apart in the order ${order.join(", ")}`, async () => {
      const [first, second, third] = order as [number, number, number];
      const cluster = new TestCluster(first);
      await found(cluster, first);
      await cluster.world.pass(100_000);
      assert.match(
        waitsFor(cluster, first),
        new RegExp(`^waits for .*n${second} \\(10\\.0\\.0\\.${second}:1\\)`),
      );
      await found(cluster, second);
      await cluster.world.pass(100_000);
      assert.match(
        waitsFor(cluster, first),
        new RegExp(`^waits for n${third} .*is the data disk of n${first} mounted`),
      );
      assert.ok(cluster.replica(first).status().errors.includes(waitsFor(cluster, first)));
      assert.equal(cluster.leader, undefined);
      await found(cluster, third);
      await cluster.ready();
      await cluster.converged();
      assert.deepEqual(
        INITIAL_MEMBERS.map((id) => waitsFor(cluster, id)),
        ["", "", ""],
      );
    });

  it("is over at once where there is one founder", async () => {
    const cluster = await TestCluster.of(1);
    assert.equal(waitsFor(cluster, 1), "");
  });

  it("goes on after founders died in the middle of it, whenever that was", async () => {
    for (let afterMs = 0; afterMs < 900; afterMs += 60) {
      const cluster = new TestCluster(afterMs + 1);
      await found(cluster, ...INITIAL_MEMBERS);
      await cluster.world.pass(afterMs);
      const dead = afterMs % 180 === 0 ? INITIAL_MEMBERS : [1 + ((afterMs / 60) % 3)];
      for (const id of dead) cluster.crash(id);
      await cluster.world.pass(500);
      for (const id of dead) await cluster.start(id);
      await cluster.ready();
      await cluster.converged();
    }
  });

  it("does not happen a second time on empty disks, as long as one member is missing or has data", async () => {
    const wrong = await planted<typeof Clusters>("foundedByMajority", import.meta.resolve("./cluster.js"));
    for (const [majority, Cluster] of [
      [false, TestCluster],
      [true, wrong.TestCluster],
    ] as const) {
      const cluster = await Cluster.of(3);
      await cluster.world.settled((await cluster.ready()).propose(storeKey("lock")));
      await cluster.converged();
      for (const id of INITIAL_MEMBERS) cluster.crash(id);
      await found(cluster, 2, 3);
      await cluster.world.pass(LONG_MS);
      assert.equal(
        cluster.leader !== undefined,
        majority,
        "the planted bug, and nothing else, founds a second one",
      );
      if (majority) continue;
      assert.match(waitsFor(cluster, 2), /^waits for n1 .*is the data disk of n2 mounted\?$/);
      await cluster.start(1);
      await cluster.ready();
      await cluster.converged();
      assert.equal(versionOf(cluster.replica(2), "lock"), 1);
    }
  });

  it("is not waited for by a member that is to be added: it says so", async () => {
    const cluster = await TestCluster.of(3);
    await cluster.add(4, conf());
    await cluster.world.pass(LONG_MS);
    assert.match(waitsFor(cluster, 4), /^n4 waits to be added to the cluster/);
  });
});
