import assert from "node:assert/strict";
import { nodeState, type NodeView } from "../../src/node/node-state.js";
import { condition } from "../../src/wire/conditions.js";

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
    }),
    conditions: () => [condition("LEADER_UNKNOWN", "no leader is known")],
    leader: () => NOBODY,
    health: () => ({ cutOffFrom: [], lags: [] }),
    state: {
      cluster: () => ({}),
      members: () => [],
      users: () => [],
      failovers: () => [],
      sessionCountOf: () => 0,
      usage: () => ({ bytes: 0, keyBytes: 0 }),
    },
    clusterTimeMs: () => 0,
    budget: () => ({ bytes: 2, keyBytes: 1 }),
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
    conditions: () => [],
    virtualIps: { conditions: () => [] },
    shareStates: () => [],
    users: { digest: "", problem: "", inFile: new Map() },
    rights: { digest: "", conditions: () => [] },
    stopping: () => false,
    ...more,
  } as unknown as NodeView;
}

describe("what a node says of itself", () => {
  it("names each problem once", () => {
    assert.deepEqual(nodeState(leaderless({})).errors, ["no leader is known"]);
  });

  it("is not ready without a leader, and has each condition in words and with its code", () => {
    const full = condition("SHARE_FULL", "share a is full", "shares", "delete files");
    const state = nodeState(
      leaderless({ conditions: () => [full, condition("STORAGE_COLOCATED", "so it is")] }),
    );
    assert.equal(state.health, "not-ready");
    assert.deepEqual(
      [state.errors, state.warnings, state.notes],
      [["no leader is known"], ["share a is full. Next: delete files"], ["so it is"]],
    );
    assert.deepEqual(
      state.conditions?.map(({ code, subject, next }) => `${code} ${subject} ${next}`),
      [
        "LEADER_UNKNOWN node/n1 holdfast explain leader",
        "SHARE_FULL shares delete files",
        "STORAGE_COLOCATED node/n1 no action needed",
      ],
    );
  });
});
