import assert from "node:assert/strict";
import { replicaDefaults } from "../../src/replica/deps.js";
import type { ReplicaNode } from "../../src/replica/replica.js";
import { seedsOr } from "../soak.js";
import { storeKey, TestCluster } from "./cluster.js";

async function write(cluster: TestCluster, count: number): Promise<void> {
  const leader = await cluster.ready();
  for (let i = 0; i < count; i++) await cluster.world.settled(leader.propose(storeKey(`key ${i}`)));
  await cluster.converged();
}

const told = (replica: ReplicaNode) => replica.status().errors.filter((text) => /older copies/.test(text));

/** Puts older copies of the disks of `older` back, and lets member 1 lead. */
async function after(older: readonly number[], seed: number): Promise<TestCluster> {
  const cluster = await TestCluster.of(3, seed);
  await write(cluster, 5);
  const back = older.map((id) => cluster.member(id).kv.copy());
  await write(cluster, 20);
  // What a member knows to be committed reaches its disk with the state, and that with the next write.
  await cluster.world.pass(2 * replicaDefaults.stateWriteIntervalMs);
  await write(cluster, 1);
  for (const id of [1, 2, 3]) cluster.crash(id);
  for (const put of back) put();
  for (const id of [1, 2]) await cluster.start(id);
  await cluster.ready();
  await cluster.start(3);
  await cluster.converged();
  return cluster;
}

describe("older copies of disks, where nobody has gone on from them", () => {
  it("of a majority are told by the leader that brings them up to date, for a minute", async () => {
    for (const seed of seedsOr(1, 5)) {
      const cluster = await after([2, 3], seed);
      const leader = cluster.leader as ReplicaNode;
      assert.equal(leader.raftId, 1, "only the one that has forgotten nothing can lead");
      const [text] = told(leader);
      assert.match(
        text ?? "",
        /^n[23] and n[32] lacked committed entries: older copies .* continue from n1's/,
      );
      await cluster.world.pass(70_000);
      assert.deepEqual(told(leader), []);
    }
  });

  it("of a minority, or members that were down, are nothing to tell", async () => {
    for (const seed of seedsOr(1, 5)) {
      const cluster = await after([3], seed);
      for (const replica of cluster.running) assert.deepEqual(told(replica), []);
      cluster.crash(2);
      await write(cluster, 10);
      await cluster.start(2);
      await write(cluster, 1);
      for (const replica of cluster.running) assert.deepEqual(told(replica), []);
    }
  });
});
