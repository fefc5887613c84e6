import assert from "node:assert/strict";
import { continueReplacements, replaceMember } from "../../src/admin-server/replace-member.js";
import type { Replica } from "../../src/replica/api.js";
import { createStateMachine } from "../../src/state/index.js";
import { supports } from "../../src/state/versions.js";
import { conf, TestCluster } from "./cluster.js";

const MET = [1, 2, 3];

describe("the replacement of a member", () => {
  let cluster: TestCluster;
  let leader: Replica;
  /** Two followers. */
  let lost: number;
  let other: number;

  beforeEach(async () => {
    cluster = await TestCluster.of(3, 1, {}, createStateMachine);
    await cluster.world.until("the version is raised", () =>
      cluster.running.every(({ state }) => supports(state.cluster(), "memberReplacement")),
    );
    leader = await cluster.ready();
    [lost = 0, other = 0] = MET.filter((id) => id !== leader.leader().leaderId);
  });

  const replace = (at = leader, met = MET) => cluster.world.settled(replaceMember(at, `n${lost}`, met));
  const idsOfLost = () =>
    [...leader.state.members()].filter(({ name }) => name === `n${lost}`).map(({ raftId }) => raftId);
  const responds = (id: number) => leader.status().raft.progress.some((p) => p.id === id && p.answers);

  async function lose(id: number): Promise<void> {
    cluster.crash(id);
    await cluster.world.until("the leader misses it", () => !responds(id));
  }

  /** Ends the replacement after its first change. */
  async function interrupt(): Promise<void> {
    const dying = Object.create(leader, {
      changeMembers: {
        value: (change: Parameters<Replica["changeMembers"]>[0]) =>
          change.action === "remove" ? Promise.reject(new Error("killed")) : leader.changeMembers(change),
      },
    }) as Replica;
    await assert.rejects(replace(dying), /killed/);
    assert.deepEqual(idsOfLost(), [lost, 4]);
  }

  async function startSuccessor(): Promise<void> {
    await cluster.add(4, conf());
    await cluster.converged();
    await cluster.world.settled(continueReplacements(leader));
  }

  it("is rejected for a member that responds, and by a follower", async () => {
    await assert.rejects(replace(), /is alive/);
    await lose(lost);
    await assert.rejects(replace(cluster.replica(other)), { codeName: "NOT_LEADER" });
    assert.deepEqual(idsOfLost(), [lost]);
  });

  it("changes nothing if the others have no quorum", async () => {
    await lose(lost);
    await lose(other);
    await assert.rejects(replace(), /quorum|leader/);
    await cluster.start(other);
    leader = await cluster.ready();
    await cluster.converged();
    assert.deepEqual(idsOfLost(), [lost]);
  });

  it("is completed by a repetition, with the same id", async () => {
    await lose(lost);
    await interrupt();
    await replace();
    await replace();
    assert.deepEqual(idsOfLost(), [4]);
  });

  it("is completed by the next leader, which promotes the successor only once that has caught up", async () => {
    await lose(lost);
    await interrupt();
    await cluster.world.settled(leader.transferLeadership(other));
    await cluster.world.until("the other leads", () => cluster.leader?.raftId === other);
    leader = await cluster.ready();
    await cluster.converged();
    await cluster.world.settled(continueReplacements(leader));
    assert.deepEqual([idsOfLost(), leader.status().raft.config.learners], [[4], [4]]);
    await startSuccessor();
    assert.deepEqual(leader.status().raft.config.voters, [...MET.filter((id) => id !== lost), 4]);
    assert.ok([...leader.state.members()].every(({ awaitsVote }) => !awaitsVote));
  });

  it("gives the successor of a learner no vote", async () => {
    await lose(lost);
    const member = [...leader.state.members()].find(({ raftId }) => raftId === lost) ?? {};
    assert.equal(await cluster.world.settled(leader.changeMembers({ action: "demote", member })), null);
    await replace();
    await startSuccessor();
    assert.deepEqual(leader.status().raft.config.learners, [4]);
  });

  it("replaces a successor that has lost its data too, and keeps its claim to a vote", async () => {
    await lose(lost);
    await replace();
    await replace(leader, [...MET, 4]);
    const successors = [...leader.state.members()].filter(({ awaitsVote }) => awaitsVote);
    assert.deepEqual([idsOfLost(), successors.map(({ raftId }) => raftId)], [[5], [5]]);
  });
});
