import assert from "node:assert/strict";
import { createStateMachine } from "../../src/state/index.js";
import { wholeCommand } from "../../src/wire/decoded.js";
import type { v1 } from "../../src/wire/index.js";
import { TestCluster } from "./cluster.js";

const WRONG = /differs from that of the others at log entry \d+/;

/** What no entry of the log says: a bit that changed in memory, a record that a disk lost. */
function spoil(cluster: TestCluster, id: number): void {
  const replica = cluster.replica(id);
  const share: v1.IShareRecord = { name: "from nowhere", continuouslyAvailable: true };
  const at = { index: replica.appliedIndex, clusterTimeMs: 0 };
  replica.machine().apply(wholeCommand({ defineShare: { share } }), at);
}

describe("replica: members compare their states", () => {
  const start = () => TestCluster.of(3, 1, {}, createStateMachine);
  const errors = (cluster: TestCluster, id: number) => cluster.replica(id).status().errors.join("; ");

  async function healed(cluster: TestCluster, id: number): Promise<void> {
    const { world } = cluster;
    const beganMs = world.sim.nowUs / 1_000;
    await world.until("it is found", () => WRONG.test(errors(cluster, id)));
    const tookMs = world.sim.nowUs / 1_000 - beganMs;
    assert.ok(tookMs < 3_000, `found after ${tookMs} ms`);
    const rejected = await world.settled(cluster.replica(id).propose({ advanceTime: {} }));
    assert.match(rejected.error?.message ?? "", WRONG, "it does not serve");
    await world.until("it has the others' state", () => !WRONG.test(errors(cluster, id)));
    await cluster.converged();
    const digests = new Set(cluster.running.map((replica) => replica.machine().digest()));
    assert.equal(digests.size, 1);
    const shares = cluster.replica(id).state.cluster().shares ?? [];
    assert.ok(shares.every(({ name }) => name !== "from nowhere"));
    assert.equal(cluster.running.length, 3, "nobody ended");
  }

  it("a follower that differs is named, stops, and takes the others' state", async () => {
    const cluster = await start();
    const { raftId } = cluster.follower();
    spoil(cluster, raftId);
    await healed(cluster, raftId);
    const done = await cluster.world.settled(cluster.replica(raftId).propose({ advanceTime: {} }));
    assert.equal(done.error ?? null, null, "it serves again");
  });

  it("a leader that differs makes way first", async () => {
    const cluster = await start();
    const { raftId } = await cluster.ready();
    spoil(cluster, raftId);
    await healed(cluster, raftId);
  });

  it("finds nothing while all agree, under load and idle", async () => {
    const cluster = await start();
    const leader = await cluster.ready();
    for (let i = 0; i < 200; i++) {
      await cluster.world.settled(leader.propose({ defineShare: { share: { name: `s${i % 7}` } } }));
      await cluster.world.pass(30);
    }
    await cluster.world.pass(5_000);
    for (const id of [1, 2, 3]) assert.equal(errors(cluster, id), "");
  });

  it("two that differ are told, and neither is taken for right", async () => {
    const cluster = await TestCluster.of(2, 1, {}, createStateMachine);
    spoil(cluster, cluster.follower().raftId);
    await cluster.world.until("both say so", () =>
      [1, 2].every((id) => /no majority agrees on one/.test(errors(cluster, id))),
    );
  });
});
