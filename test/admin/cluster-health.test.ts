import assert from "node:assert/strict";
import { healthOf, linesOnce, type Observation } from "../../src/admin/cluster-health.js";
import { statusRow } from "../../src/admin/status.js";
import { completed, condition } from "../../src/wire/conditions.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";

/** Nodes n1, n2, ... that are healthy but for what is given. Null stands for one that does not respond. */
function judge(states: readonly (v1.INodeState | null)[], more: Partial<Observation> = {}) {
  const rows = states.map((state, i) => {
    const at = { name: `n${i + 1}`, address: `10.0.0.${i + 1}:7401` };
    if (state === null) return statusRow({ ...at, error: new HoldfastError(ErrorCode.NOT_READY, "refused") });
    return statusRow({ ...at, value: { health: "ok", roles: ["file-node"], leaseLeftMs: 900, ...state } });
  });
  const { conditions, verdict } = healthOf({ rows, quorum: true, registered: [], ...more });
  return { conditions, summary: [verdict, ...conditions.map(({ code }) => code)].join(" ") };
}

describe("the health of a cluster", () => {
  it("is unavailable if each node lacks its lease or all its storage", () => {
    const node = (leaseLeftMs: number, ...healths: string[]) => ({
      leaseLeftMs,
      shares: healths.map((health) => ({ health })),
    });
    const unserving = [node(-5, "healthy"), node(900, "failed", "failed")];
    assert.equal(judge(unserving).summary, "unavailable NO_NODE_SERVES");
    for (const serving of [node(900), node(900, "failed", "degraded")])
      assert.equal(judge([...unserving, serving]).summary, "healthy");
  });

  it("is good with coordinators alone, whatever the file servers of its users serve", () => {
    const coordinator = { roles: ["coordinator"], leaseLeftMs: 0 };
    const judged = (foreign: boolean) =>
      judge([coordinator, coordinator], { registered: [{ node: { foreign, shares: ["a"] }, keys: 0 }] })
        .summary;
    assert.deepEqual([judged(true), judged(false)], ["healthy", "unavailable NO_NODE_SERVES"]);
  });

  it("advises systemctl for a dead node, but not under holdfast up or in a pod", () => {
    const next = (address: string, clusterId: string) => {
      const rows = [
        statusRow({ name: "n1", address, error: new HoldfastError(ErrorCode.NOT_READY, "refused") }),
        statusRow({ name: "n2", address: "", value: { health: "ok", clusterId } }),
      ];
      return judge([], { rows }).conditions[0]?.next ?? "";
    };
    assert.match(next("127.0.0.1:7401", "local"), /that holdfast up has printed$/);
    assert.match(next("127.0.0.1:7401", "office"), /^systemctl/);
    assert.match(next("10.0.0.1:7401", "local"), /^systemctl/);
    assert.match(next("n1.default.svc.cluster.local:7401", "office"), /^kubectl logs n1/);
  });

  const UP = v1.NodeStatus.NODE_UP;
  const judgeLog = (...nodes: (v1.INodeRecord & { keys?: number })[]) =>
    judge([{}], { registered: nodes.map((node) => ({ node, keys: node.keys ?? 0 })) });

  it("is unavailable if no node that is up accepts sessions", () => {
    const closed = [
      { name: "n1" },
      { name: "n2", status: UP, cordoned: true },
      { name: "n3", status: UP, draining: true },
      { name: "kv", status: UP, foreign: true },
    ];
    const { summary, conditions } = judgeLog(...closed);
    assert.equal(summary, "unavailable NO_NODE_ACCEPTS_SESSIONS");
    assert.equal(conditions[0]?.next, "holdfast uncordon n2");
    assert.equal(judgeLog(...closed, { name: "n4", status: UP }).summary, "healthy");
  });

  it("is degraded by each group that has keys and no server", () => {
    const of = (group: string, keys: number) => ({ foreign: true, labels: { group }, keys });
    const served = [of("mail", 4), { ...of("mail", 0), status: UP, cordoned: true }, of("empty", 0)];
    assert.equal(judgeLog(...served).summary, "healthy");
    const { summary, conditions } = judgeLog(...served, of("kv", 2), of("kv", 3));
    assert.equal(summary, "degraded KEYS_WITHOUT_SERVER");
    assert.equal(conditions[0]?.text, "group kv has 5 orphaned resume keys, and no server that is up");
  });

  it("lists the worst first, and is as bad as that", () => {
    assert.equal(judge([{}, {}, null]).summary, "degraded NODE_UNREACHABLE");
    assert.equal(judge([{ health: "not-ready" }, {}]).summary, "degraded NODE_STOPPING");
    assert.equal(
      judge([{ pause: {} }, null], { quorum: false }).summary,
      "unavailable QUORUM_LOST NODE_UNREACHABLE FAILOVERS_PAUSED",
    );
    assert.equal(judge([{ clusterUid: "a" }, { clusterUid: "b" }]).summary, "degraded CLUSTERS_MIXED");
    assert.equal(judge([{ level: 2 }, { level: 3 }]).summary, "healthy UPGRADE_IN_PROGRESS");
  });

  it("compares the users and the rights of the nodes that respond", () => {
    const [users] = judge([{ usersDigest: "aa" }, { usersDigest: "bb" }]).conditions;
    assert.match(`${users?.code} ${users?.text}`, /^USERS_DIFFER .*n1: aa; n2: bb/);
    assert.doesNotMatch(judge([{ usersDigest: "aa" }, null]).summary, /DIFFER/);
    const [rights] = judge([{}, { rightsDigest: "cc" }]).conditions;
    assert.match(rights?.text ?? "", /users and writers of shares differ.*n1: none; n2: cc/);
  });

  it("warns where a cluster with users has a node without TLS", () => {
    const [open] = judge([{ hasUsers: true }, {}]).conditions;
    assert.match(open?.text ?? "", /any client that reaches n1, n2 can administer/);
    assert.doesNotMatch(judge([{ hasUsers: true, certificateDaysLeft: 9 }, null]).summary, /GRPC/);
  });

  it("has one line for what several nodes say of themselves", () => {
    const of = (node: string) => ({ conditions: [completed(condition("RESTART_NEEDED", "restart"), node)] });
    const { conditions } = judge([of("n1"), {}, of("n3")]);
    assert.deepEqual(
      conditions.map(({ subject }) => subject),
      ["node/n1", "node/n3"],
    );
    assert.deepEqual(
      linesOnce(conditions).map(({ nodes }) => nodes),
      [["n1", "n3"]],
    );
  });

  it("counts the words of an earlier release, and the unknown codes of a later one", () => {
    const earlier = { health: "degraded", errors: ["e"], warnings: ["w"], notes: ["n"] };
    assert.equal(judge([earlier]).summary, "degraded OLDER_NODE_ERROR OLDER_NODE_WARNING OLDER_NODE_NOTE");
    const later = {
      health: "degraded",
      errors: ["e"],
      conditions: [{ code: "NEW", severity: "error", text: "e" }],
    };
    assert.equal(judge([later]).summary, "degraded NEW");
  });
});
