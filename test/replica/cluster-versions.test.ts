import assert from "node:assert/strict";
import { NODE_EXIT } from "../../src/runtime/exit-codes.js";
import type { RaftStatus } from "../../src/raft/index.js";
import { commonVersion, introductions, meetingProblems, peerAccepted } from "../../src/replica/meetings.js";
import { propose, proposeWaiting } from "../../src/replica/proposing.js";
import { askForReads, readBarrier } from "../../src/replica/reads.js";
import type { ReplicaNode } from "../../src/replica/replica.js";
import { createStateMachine, clusterVersionOf, NEWEST_LEVEL } from "../../src/state/index.js";
import { clusterRecord } from "../../src/state/tables/records.js";
import { OLDEST_LEVEL } from "../../src/wire/oldest-version.js";
import { bareMember } from "./bare-member.js";
import { conf, memberRecord, TestCluster } from "./cluster.js";

/** Initial members 1 to 3 with the product's own state machine, some of them of an older program. */
async function clusterWith(...older: number[]): Promise<TestCluster> {
  const cluster = new TestCluster(7, {}, createStateMachine);
  for (const id of older) cluster.older.add(id);
  for (const id of [1, 2, 3]) await cluster.add(id, conf(1, 2, 3), 1);
  await cluster.ready();
  return cluster;
}

const versions = (cluster: TestCluster) =>
  cluster.running.map(({ state }) => clusterVersionOf(state.cluster()));

/** More than enough for a leader that wants to raise the level. */
const LONG_MS = 3_000;

async function raised(cluster: TestCluster): Promise<void> {
  await cluster.world.until("all are at the newest level", () =>
    versions(cluster).every((version) => version === NEWEST_LEVEL),
  );
}

async function restart(cluster: TestCluster, id: number, older: boolean): Promise<void> {
  cluster.crash(id);
  if (older) cluster.older.add(id);
  else cluster.older.delete(id);
  await cluster.start(id);
}

describe("the cluster level", () => {
  it("is raised right after the founding, and the cluster has one random id then", async () => {
    const cluster = await clusterWith();
    await raised(cluster);
    const ids = new Set(cluster.running.map(({ state }) => state.cluster().uid));
    assert.equal(ids.size, 1);
    assert.match([...ids][0] ?? "", /^[0-9a-f]{32}$/);
  });

  for (const older of [1, 2, 3])
    it(`waits for the program of member ${older}, whoever leads`, async () => {
      const cluster = await clusterWith(older);
      for (const id of [1, 2, 3]) {
        const { leader } = cluster;
        if (leader?.raftId !== id)
          await cluster.world.settled((leader as ReplicaNode).transferLeadership(id));
        await cluster.ready();
        await cluster.world.pass(LONG_MS);
        assert.deepEqual(versions(cluster), [14, 14, 14]);
      }
      await restart(cluster, older, false);
      await raised(cluster);
    });

  it("waits for a member that does not run, and for a learner", async () => {
    const cluster = await clusterWith(2);
    const leader = await cluster.ready();
    const adding = leader.changeMembers({ action: "add-learner", member: memberRecord(4) });
    assert.equal(await cluster.world.settled(adding), null);
    cluster.older.add(4);
    await cluster.add(4, conf());
    cluster.crash(2);
    await cluster.world.pass(LONG_MS);
    assert.deepEqual(versions(cluster), [14, 14, 14]);
    cluster.older.delete(2);
    await cluster.start(2);
    await cluster.world.pass(LONG_MS);
    assert.deepEqual(versions(cluster), [14, 14, 14, 14]);
    await restart(cluster, 4, false);
    await raised(cluster);
  });

  it("lets a member go back to the older program until it is raised, and refuses it afterwards", async () => {
    const cluster = await clusterWith(1, 2);
    await restart(cluster, 2, false);
    await restart(cluster, 2, true);
    await cluster.ready();
    await cluster.converged();
    assert.deepEqual(cluster.network.refusals, []);
    for (const id of [1, 2]) await restart(cluster, id, false);
    await raised(cluster);
    const uid = cluster.replica(3).state.cluster().uid;
    // The simulated one reads its state, which a real one refuses to; what it says to others is the same.
    await restart(cluster, 2, true);
    await cluster.ready();
    await cluster.world.pass(LONG_MS);
    assert.match(
      cluster.network.refusals[0] ?? "",
      new RegExp(`member 2 supports cluster version 14, but the cluster needs version ${NEWEST_LEVEL}`),
    );
    assert.deepEqual(
      [1, 2, 3].map((id) => cluster.member(id).fatal),
      [null, null, null],
    );
    assert.equal(cluster.replica(3).state.cluster().uid, uid);
  });

  it("is the oldest one before any command is applied, also if a member is lost at the founding", async () => {
    const cluster = new TestCluster(7, {}, createStateMachine);
    for (const id of [1, 2, 3]) await cluster.add(id, conf(1, 2, 3), 1);
    const leading = () => cluster.running.find((replica) => replica.leader().isLeader);
    await cluster.world.until("one leads", () => leading() !== undefined);
    const leader = leading() as ReplicaNode;
    assert.equal(clusterVersionOf(leader.state.cluster()), 1);
    cluster.crash((leader.raftId % 3) + 1);
    // The state rejects a pause below version 2.
    const { error } = await cluster.world.settled(leader.propose({ pauseTakeovers: { forMs: 1_000 } }));
    assert.deepEqual([error, clusterVersionOf(leader.state.cluster())], [undefined, OLDEST_LEVEL]);
  });

  it("keeps a program below the oldest version out, even of a cluster that has its version", () => {
    const words = introductions(
      bareMember({ machine: { cluster: () => clusterRecord({ level: 13 }), members: () => [] } }),
    );
    assert.equal(
      words.hear(2, { level: 13, build: "0.5.0+0ebd923b" })?.message,
      "member 2 (0.5.0+0ebd923b) is older than release 0.6.0, and cannot run beside n1: " +
        "upgrade all nodes to 0.6.0 first, or stop all nodes and then start them with the new release",
    );
    assert.equal(words.hear(2, { level: 14 }), null);
  });

  it("holds back the commands and reads of a member whose leader keeps an older version, and the member says so", () => {
    const cluster = clusterRecord({ uid: "0".repeat(32), level: 13 });
    const sent: string[] = [];
    const member = bareMember({
      machine: { cluster: () => cluster, members: () => [] },
      raft: { readIndex: () => void sent.push("read"), status: () => ({ lastIndex: 9 }) as RaftStatus },
      transport: { send: () => void sent.push("command") },
    });
    member.role = { ...member.role, leaderId: 2 };
    member.connected.add(2);
    void propose(member, { advanceTime: {} });
    void readBarrier(member, 1_000);
    const look = () => {
      proposeWaiting(member);
      askForReads(member);
      return meetingProblems(member).map(({ text }) => text);
    };
    assert.match(look().join(), /^n1 waits for cluster version 14, and the cluster is at 13/);
    assert.deepEqual(sent, []);
    Object.assign(cluster, { level: 14 });
    assert.deepEqual([look(), sent], [[], ["command", "read"]]);
  });

  it("is not raised on the word of a stranger who speaks for a connected member", () => {
    const member = bareMember({ config: { newestLevel: 15 } });
    member.position.confState = conf(1, 2);
    member.connected.add(2);
    const words = introductions(member);
    words.hear(2, { level: 14 });
    peerAccepted(member, 2);
    words.hear(2, { level: 15 });
    assert.equal(commonVersion(member), 14);
    peerAccepted(member, 2);
    assert.equal(commonVersion(member), 15);
  });

  it("ends a member that finds it raised beyond what it can apply, and nobody else", async () => {
    const cluster = await clusterWith(2);
    const first = await cluster.ready();
    if (first.raftId === 2) await cluster.world.settled(first.transferLeadership(1));
    await cluster.world.until("another one leads", () => (cluster.leader?.raftId ?? 2) !== 2);
    const leader = cluster.leader as ReplicaNode;
    const raising = leader.propose({ raiseLevel: { level: 15, clusterUid: "ab".repeat(16) } });
    assert.equal((await cluster.world.settled(raising)).error, undefined);
    await cluster.world.until("the older one ends", () => cluster.member(2).fatal !== null);
    assert.equal(cluster.member(2).exitCode, NODE_EXIT.dataDamaged);
    assert.match(
      cluster.member(2).fatal ?? "",
      /raises the cluster version to 15, this release supports up to 14/,
    );
    assert.deepEqual([cluster.member(1).fatal, cluster.member(3).fatal], [null, null]);
  });
});
