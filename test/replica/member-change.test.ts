import assert from "node:assert/strict";
import { listMembers } from "../../src/admin-server/members.js";
import { BOOTSTRAP_INDEX } from "../../src/storage/index.js";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import type { ReplicaNode } from "../../src/replica/replica.js";
import { seedOr } from "../soak.js";
import { conf, memberRecord, storeKey, TestCluster } from "./cluster.js";

const SEED = seedOr(1);

/** Asks whoever leads until it is done, as the command line does. */
async function change(
  cluster: TestCluster,
  action: "remove" | "demote",
  id: number,
): Promise<v1.IErrorDetail[]> {
  const rejections: v1.IErrorDetail[] = [];
  for (let tries = 0; tries < 20; tries++) {
    const leader = await cluster.ready();
    const rejected = await cluster.world.settled(leader.changeMembers({ action, member: memberRecord(id) }));
    if (rejected === null) return rejections;
    rejections.push(rejected);
    await cluster.world.pass(50);
  }
  throw new Error(`never done: ${rejections.map(({ message }) => message).join("; ")}`);
}

/** Somebody leads and takes commands. */
async function serves(cluster: TestCluster): Promise<void> {
  await cluster.world.pass(50);
  const leader = await cluster.ready();
  assert.equal((await cluster.world.settled(leader.propose(storeKey("k")))).error, undefined);
}

async function clusterOf(size: number): Promise<TestCluster> {
  const cluster = new TestCluster(SEED);
  const voters = Array.from({ length: size }, (_, i) => i + 1);
  for (const id of voters) await cluster.add(id, conf(...voters), BOOTSTRAP_INDEX);
  await cluster.ready();
  await cluster.world.settled((await cluster.ready()).propose(storeKey("first")));
  return cluster;
}

describe("replica, a voter goes", () => {
  // Found by the simulator, cluster seeds 218 and 308143543: the other one of two did not know yet that it was alone, and
  // asked for the vote of a process that had been stopped after the response, for ever.
  for (const action of ["remove", "demote"] as const)
    it(`the leader of two: once it is answered (${action}), it may be stopped for good`, async () => {
      const cluster = await clusterOf(2);
      const { raftId } = await cluster.ready();
      const [rejected] = await change(cluster, action, raftId);
      assert.equal(rejected?.code, ErrorCode.NOT_LEADER, "it hands over first");
      assert.equal(rejected?.leader?.node, `n${3 - raftId}`);
      cluster.crash(raftId);
      await serves(cluster);
    });

  it("one of four: once it is answered, the three that remain survive the loss of one", async () => {
    const cluster = await clusterOf(4);
    const leader = await cluster.ready();
    const gone = [1, 2, 3, 4].find((id) => id !== leader.raftId) as number;
    assert.deepEqual(await change(cluster, "remove", gone), []);
    cluster.crash(gone);
    cluster.crash(leader.raftId);
    await serves(cluster);
  });

  it("the leader counts the living rightly at any moment, also just after it has checked its quorum", async () => {
    const cluster = await clusterOf(3);
    const leader = await cluster.ready();
    const dead = cluster.follower().raftId;
    cluster.crash(dead);
    cluster.network.latencyMs = 5;
    await cluster.world.pass(2_000);
    const living = [1, 2, 3].filter((id) => id !== dead);
    const removal = { action: "remove", member: memberRecord(leader.raftId) } as const;
    for (let ms = 0; ms < 1_000; ms++) {
      assert.match((await leader.changeMembers(removal))?.message ?? "", /only 1 of 2 voters/);
      const active = listMembers(leader).progress?.filter((each) => each.active);
      assert.deepEqual(
        active?.map(({ raftId }) => raftId),
        living,
      );
      await cluster.world.pass(1);
    }
  });

  it("a leader that nobody can follow stays, and says so", async () => {
    const cluster = await clusterOf(3);
    const leader = await cluster.ready();
    for (const id of [1, 2, 3]) if (id !== leader.raftId) cluster.network.cut(id, leader.raftId);
    await cluster.world.pass(5);
    const member = memberRecord(leader.raftId);
    const rejected = await cluster.world.settled(leader.changeMembers({ action: "remove", member }));
    assert.equal(rejected?.code, ErrorCode.PRECONDITION_FAILED);
    assert.match(rejected?.message ?? "", /leads, and no other voter can take over/);
  });

  // Found by the simulator, cluster seed 2060053: the record names those of the configuration file, so it brought back
  // one who had just been removed, and leases were counted over a coordinator too many.
  it("nobody before the first record of the cluster is applied; afterwards as asked", async () => {
    const cluster = new TestCluster(SEED);
    for (const id of [1, 2, 3]) await cluster.add(id, conf(1, 2, 3), BOOTSTRAP_INDEX);
    const elected = () => cluster.running.find((replica) => replica.leader().isLeader);
    await cluster.world.until("all have answered a leader", () => {
      const progress = elected()?.status().raft.progress ?? [];
      return progress.length > 0 && progress.every(({ recentActive }) => recentActive);
    });
    const early = elected() as ReplicaNode;
    assert.equal(early.state.cluster().clusterId ?? "", "", "else the test comes too late to test anything");
    const gone = [1, 2, 3].find((id) => id !== early.raftId) as number;
    const asked = early.changeMembers({ action: "remove", member: memberRecord(gone) });
    const rejected = await cluster.world.settled(asked);
    assert.equal(rejected?.code, ErrorCode.NO_QUORUM);
    assert.deepEqual(await change(cluster, "remove", gone), []);
    cluster.crash(gone);
    await cluster.converged();
    for (const replica of cluster.running) {
      const names = [...replica.state.members()].map(({ raftId }) => raftId);
      assert.equal(names.includes(gone), false, `${replica.raftId} knows ${names.join()}`);
    }
  });
});
