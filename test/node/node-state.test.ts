import assert from "node:assert/strict";
import { nodeState, type NodeView, otherProblems } from "../../src/node/node-state.js";
import { NO_LEADER } from "../../src/replica/health.js";

const NOBODY = { isLeader: false, term: 3, leaderId: 0, ready: false };
const CONFIG = { voters: [1, 2, 3], learners: [], learnersNext: [] };

/** A node of a cluster that has lost its leader; what is asked of its sources and no more. */
function leaderless(more: Partial<NodeView>): NodeView {
  const replica = {
    status: () => ({
      raft: { id: 1, role: "follower", term: 3, commit: 9, applied: 9, lastIndex: 9, config: CONFIG },
      fsyncP99Ms: 1,
      lastElectionCause: "",
      snapshotIndex: 0,
      errors: [NO_LEADER],
    }),
    leader: () => NOBODY,
    health: () => ({ cutOffFrom: [], lags: [] }),
    state: {
      cluster: () => ({}),
      members: () => [],
      users: () => [],
      failovers: () => [],
      sessionCountOf: () => 0,
    },
    clusterTimeMs: () => 0,
  };
  return {
    config: {
      name: "n1",
      cluster: { id: "c", members: [] },
      listen: { grpc: "127.0.0.1:7401" },
      options: { loopDelayDegradedMs: 100 },
      advertise: { grpc: "", http: "" },
      roles: [],
      shares: [],
    },
    replica,
    loopDelay: { percentileMs: () => 1 },
    incarnation: () => 1,
    leaseLeftMs: () => undefined,
    withheld: () => "",
    watchdog: { problem: () => "" },
    shareDoubts: () => [],
    stuckOperations: () => [],
    warnings: () => [],
    notes: () => [],
    shareStates: () => [],
    users: { digest: "", problem: "", inFile: new Map() },
    rights: { digest: "", problem: "" },
    stopping: () => false,
    ...more,
  } as unknown as NodeView;
}

describe("what a node says of itself", () => {
  it("names each problem once", () => {
    assert.deepEqual(nodeState(leaderless({})).errors, ["no leader is known"]);
  });

  it("raises no alarm about a share's first check until that is overdue", () => {
    const view = (health: string, why: string) =>
      leaderless({ withheld: () => why, shareStates: () => [{ name: "demo", health }] });
    const starting = view("checking", "checking share demo");
    assert.deepEqual(otherProblems(starting), []);
    assert.ok(nodeState(starting).errors?.includes("not serving: checking share demo"));
    assert.deepEqual(otherProblems(view("failed", "is the mount hung?")), [
      "not serving: is the mount hung?",
    ]);
  });

  it("is not ready without a leader, and degraded where its lease is not held as well", () => {
    const state = nodeState(leaderless({ leaseLeftMs: () => -5 }));
    assert.equal(state.health, "not-ready");
    assert.deepEqual(state.errors, [
      "no leader is known",
      "the node lease is not held: files are not served",
    ]);
  });
});
