import assert from "node:assert/strict";
import { Transfers } from "../../src/coordinator/index.js";
import { faultConditions } from "../../src/node/partial-faults.js";
import { stalled } from "../../src/replica/ticks.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { conf, memberRecord } from "../replica/cluster.js";
import { LeaseCluster } from "./lease-cluster.js";
import { linesOf } from "../conditions.js";

const linkProblems = (...of: Parameters<typeof faultConditions>) => linesOf(faultConditions(...of), "error");
const faultWarnings = (...of: Parameters<typeof faultConditions>) =>
  linesOf(faultConditions(...of), "warning");

describe("one broken link of the leader", () => {
  for (const direction of ["from it", "to it", "both ways"])
    it(`moves leadership once, and costs no lease: ${direction}`, async () => {
      const [hosts, leader, far, middle] = await LeaseCluster.start();
      const { term } = hosts.leader.leader();
      if (direction !== "to it") hosts.breakLink(leader, far);
      if (direction !== "from it") hosts.breakLink(far, leader);
      await hosts.work(3_000);
      assert.equal(hosts.leader.raftId, middle);
      await hosts.work(12_000);
      const named = () =>
        [leader, far, middle].flatMap((id) => linkProblems(hosts.cluster.replica(id), `n${id}`));
      const link = (from: number, to: number) =>
        `the link from n${from} to n${to} is broken: other members hear n${from}`;
      assert.deepEqual(named(), [
        ...(direction === "from it" ? [] : [link(far, leader)]),
        ...(direction === "to it" ? [] : [link(leader, far)]),
      ]);
      hosts.heal();
      await hosts.work(2_000);
      assert.deepEqual([hosts.leader.leader().term, [...hosts.lapsed], named()], [term + 1, [], []]);
    });

  it("is not what a dead member is", async () => {
    const [hosts, leader, dead] = await LeaseCluster.start();
    hosts.kill(dead);
    await hosts.work(6_000);
    assert.deepEqual([hosts.leader.raftId, linkProblems(hosts.leader, `n${leader}`)], [leader, []]);
  });
});

describe("a node that cannot follow the log", () => {
  for (const role of ["follower", "leader"])
    it(`gives up its lease without a fence, and returns: the hung disk of a ${role}`, async () => {
      const [hosts, leader, follower] = await LeaseCluster.start();
      const ill = role === "leader" ? leader : follower;
      hosts.disk(ill).hung = true;
      await hosts.work(7_000);
      assert.ok(hosts.isDown(ill));
      assert.match(faultWarnings(hosts.leader, "").join(), new RegExp(`^n${ill} lags .*: its log disk`));
      hosts.disk(ill).resume();
      await hosts.work(2_000);
      assert.ok(hosts.keeper(ill).leftMs() > 0);
      assert.deepEqual([hosts.fenced, [...hosts.lapsed], faultWarnings(hosts.leader, "")], [[], [ill], []]);
    });

  it("stays out for as long as its disk is too slow", async () => {
    const [hosts, , ill] = await LeaseCluster.start();
    hosts.disk(ill).syncMs = 2_500;
    await hosts.work(60_000);
    assert.deepEqual([hosts.isDown(ill), [...hosts.leader.state.failovers()].length], [true, 1]);
    hosts.disk(ill).syncMs = 1;
    await hosts.work(5_000);
    assert.ok(hosts.keeper(ill).leftMs() > 0);
  });

  it("is declared down although its heartbeats arrive, if it hears no member", async () => {
    const [hosts, leader, deaf, other] = await LeaseCluster.start();
    for (const from of [leader, other]) hosts.breakLink(from, deaf);
    await hosts.work(7_000);
    assert.ok(hosts.isDown(deaf));
    assert.deepEqual(linkProblems(hosts.cluster.replica(deaf), "it"), [
      "it receives nothing from any other member",
    ]);
  });
});

describe("no node loses its lease", () => {
  it("when the leader's disk is slow: leadership moves, once", async () => {
    const [hosts, leader] = await LeaseCluster.start();
    const { term } = hosts.leader.leader();
    hosts.disk(leader).syncMs = 400;
    await hosts.work(20_000);
    assert.deepEqual([hosts.leader.leader().term, [...hosts.lapsed]], [term + 1, []]);
    assert.match(faultWarnings(hosts.cluster.replica(leader), "").join(), /^a write to its log takes/);
  });

  it("when all disks are slow, and leadership stays", async () => {
    const [hosts] = await LeaseCluster.start();
    const { term } = hosts.leader.leader();
    for (const id of [1, 2, 3]) hosts.disk(id).syncMs = 400;
    await hosts.work(15_000);
    assert.deepEqual([hosts.leader.leader().term, [...hosts.lapsed]], [term, []]);
  });

  it("when load stalls all event loops, and leadership stays", async () => {
    const [hosts] = await LeaseCluster.start();
    const { term } = hosts.leader.leader();
    for (let i = 0; i < 6; i++) {
      for (const { member } of hosts.cluster.running) stalled(member, 300);
      await hosts.work(1_000);
    }
    assert.deepEqual([hosts.leader.leader().term, [...hosts.lapsed]], [term, []]);
  });

  it("when two hung disks cost the quorum", async () => {
    const [hosts, , ...followers] = await LeaseCluster.start();
    for (const id of followers) hosts.disk(id).hung = true;
    await hosts.work(10_000);
    for (const id of followers) hosts.disk(id).resume();
    await hosts.work(5_000);
    assert.deepEqual([...hosts.lapsed], []);
  });
});

describe("a minority's revocation", () => {
  it("is named while it stands, and then cleared, so that the node outlasts the death of another", async () => {
    const [hosts, leader, a, b] = await LeaseCluster.start();
    hosts.cut(a, b);
    await hosts.work(5_000);
    assert.match(
      linesOf(hosts.coordinators.get(a)?.conditions()).join(),
      new RegExp(`^it grants n${b} no lease`),
    );
    hosts.heal();
    await hosts.work(1_000);
    assert.deepEqual(linesOf(hosts.coordinators.get(a)?.conditions()), []);
    hosts.kill(leader);
    await hosts.work(4_000);
    assert.deepEqual([...hosts.lapsed], []);
  });

  it("that stands when the leader dies leads to no new incarnation", async () => {
    const [hosts, leader, a, b] = await LeaseCluster.start();
    hosts.breakLink(a, b);
    await hosts.work(2_000);
    hosts.kill(leader);
    await hosts.work(1_000);
    hosts.heal();
    await hosts.work(2_000);
    assert.deepEqual([hosts.keeper(a).incarnation, hosts.keeper(a).leftMs() > 0], [1, true]);
  });

  it("counts for no NodeDown and no fence once it is cleared, and is not cleared after a fence has begun", async () => {
    const [hosts] = await LeaseCluster.start();
    const node = { node: "n1", incarnation: 1 };
    const revision = () => hosts.leader.state.node("n1")?.changedRevision ?? 0;
    const nodeRevision = revision();
    await hosts.propose({ reinstateNodeLease: node });
    for (const beginFence of [false, true])
      assert.equal(
        (await hosts.propose({ nodeDown: { ...node, nodeRevision, beginFence } })).error?.code,
        ErrorCode.PRECONDITION_FAILED,
      );
    assert.ifError(
      (await hosts.propose({ nodeDown: { ...node, nodeRevision: revision(), beginFence: true } })).error,
    );
    assert.equal(
      (await hosts.propose({ reinstateNodeLease: node })).error?.code,
      ErrorCode.PRECONDITION_FAILED,
    );
  });

  it("does not pass to a new node of that name at a member that catches up by a snapshot", async () => {
    const [hosts, leader, late, other] = await LeaseCluster.start({
      compactEntries: 8,
      compactKeepEntries: 1,
    });
    const node = { name: "n9", incarnation: 1, grpcAddress: "a:1", foreign: true };
    await hosts.propose({ registerNode: { node } });
    await hosts.work(3_000);
    for (const id of [leader, other]) hosts.cut(late, id);
    for (const command of [
      { removeNode: { node: "n9" } },
      { registerNode: { node } },
      { pauseTakeovers: { forMs: 60_000 } },
    ])
      assert.ifError((await hosts.propose(command)).error);
    await hosts.work(3_000);
    hosts.heal();
    await hosts.work(1_000);
    assert.ok(hosts.cluster.network.snapshots > 0);
    assert.ok(
      hosts.coordinators.get(late)?.heartbeat({ node: "n9", incarnation: 1, leaseMs: 1_000 }).granted,
    );
  });
});

describe("a grant", () => {
  it("of a removed member keeps no node alive that has missed two membership changes", async () => {
    const [hosts, leader, stale, removed] = await LeaseCluster.start();
    const change = async (action: "add-learner" | "promote" | "remove", id: number) =>
      assert.ifError(
        await hosts.cluster.world.settled(hosts.leader.changeMembers({ action, member: memberRecord(id) })),
      );
    await hosts.cluster.add(4, conf());
    hosts.coordinate(4);
    await change("add-learner", 4);
    await hosts.work(1_000);
    for (const id of [leader, 4]) hosts.cut(stale, id);
    await change("promote", 4);
    await change("remove", removed);
    await hosts.work(10_000);
    assert.deepEqual([hosts.isDown(stale), hosts.lapsed.has(leader)], [true, false]);
  });
});

describe("a forced transfer from an owner that renews its lease", () => {
  /** Of the 5 s that guarantees.md promises, the command line needs some for itself. */
  const WITHIN_MS = 4_400;

  /** The owner has two sessions. The second is a bystander with a persistent and a non-durable handle, and a lock on each. */
  async function stage() {
    const [hosts, leader, owner, target] = await LeaseCluster.start();
    const { world } = hosts.cluster;
    const [transfers = assert.fail()] = [leader, target].map(
      (id) =>
        new Transfers({
          runtime: world.runtime(700 + id),
          replica: hosts.cluster.replica(id),
          leaseLeftMs: () => 1_000,
        }),
    );
    const at = { node: `n${owner}`, nodeIncarnation: 1 };
    const must = async (command: v1.ICommand) => {
      const result = await hosts.propose(command);
      assert.ifError(result.error);
      return result;
    };
    const open = async (client: number) => {
      const bytes = Buffer.alloc(16, client);
      const session = { clientGuid: bytes, resumeToken: bytes, principal: "p", timeoutMs: 60_000 };
      return (await must({ openSession: { ...session, ...at } })).session?.id ?? 0;
    };
    const [sessionId, bystander] = [await open(1), await open(2)];
    await must({ defineShare: { share: { name: "demo", continuouslyAvailable: true } } });
    for (const kind of [v1.HandleKind.PERSISTENT, v1.HandleKind.PLAIN]) {
      const handleId = Buffer.alloc(16, kind);
      const of = { fence: { sessionId: bystander, epoch: 1, ...at }, handleId };
      const file = { share: "demo", path: `f${kind}`, observed: { exists: true, fileId: `${kind}` } };
      const how = { kind, createGuid: handleId, desiredAccess: 3, disposition: v1.Disposition.OPEN };
      await must({ openHandle: { ...of, ...file, ...how } });
      await must({ lock: { ...of, elements: [{ length: 1, exclusive: true, failImmediately: true }] } });
    }
    const request = { sessionId, to: `n${target}`, force: true, reason: "it hangs", operationId: "forced" };
    const operation = () =>
      [...hosts.leader.state.operations()].find(({ id }) => id === "forced") ?? assert.fail("no operation");
    const release = () =>
      must({ moveSession: { fence: { sessionId, epoch: 1, ...at }, to: request.to, operationId: "forced" } });
    const begin = (asked: v1.ITransferRequest = request) => world.settled(transfers.begin(asked));
    return { hosts, owner, target, transfers, bystander, request, operation, begin, release };
  }

  for (const obstacle of ["nothing else", "a pause of failovers", "an ordinary transfer"])
    it(`and releases nothing revokes the lease, and records what that costs, with ${obstacle} in its way`, async () => {
      const { hosts, owner, transfers, bystander, request, operation, begin } = await stage();
      const { sessionId, to } = request;
      if (obstacle === "a pause of failovers") await hosts.propose({ pauseTakeovers: { forMs: 60_000 } });
      if (obstacle === "an ordinary transfer") await begin({ sessionId, to });
      await hosts.work(200);
      const { notes } = await hosts.cluster.world.settled(transfers.plan(request));
      assert.match(notes?.at(-1) ?? "", new RegExp(`its lease is revoked.*also moves session ${bystander}$`));
      await begin();
      await hosts.work(WITHIN_MS);
      const { state } = hosts.leader;
      assert.deepEqual(
        [operation().state, state.session(sessionId)?.owner, hosts.fenced, [...hosts.lapsed]],
        ["done", to, [], [owner]],
      );
      assert.notEqual(state.session(bystander)?.owner, `n${owner}`);
      const cause = "it did not release a session for a forced transfer";
      assert.deepEqual(operation().revokedOwners, [
        { node: `n${owner}`, cause, sessions: 2, keys: 0, closedHandles: 1, releasedLocks: 1 },
      ]);
      assert.equal(state.counts().handles, 1);
    });

  for (const [logMs, drainMs] of [
    [1, 2_800],
    [600, 1_200],
    // The release is in flight when the leader proposes the revocation.
    [600, 2_200],
  ] as const)
    it(`and drains for ${drainMs} ms harms no other session, where a write to each log takes ${logMs} ms`, async () => {
      const { hosts, operation, begin, release } = await stage();
      for (const id of [1, 2, 3]) hosts.disk(id).syncMs = logMs;
      await begin();
      await hosts.work(drainMs);
      await release();
      await hosts.work(WITHIN_MS);
      const { state, listsRevokedOwners, revokedOwners } = operation();
      assert.deepEqual([state, listsRevokedOwners, revokedOwners], ["done", true, []]);
      assert.deepEqual([[...hosts.lapsed], hosts.leader.state.counts().handles], [[], 2]);
    });

  it("and cannot follow the log does not wait for it to drain", async () => {
    const { hosts, owner, operation, begin } = await stage();
    hosts.disk(owner).hung = true;
    await begin();
    await hosts.work(3_000);
    assert.deepEqual([operation().state, operation().revokedOwners.length], ["done", 1]);
  });

  it("and releases nothing takes no longer if the leader changes", async () => {
    const { hosts, target, operation, begin } = await stage();
    await begin();
    await hosts.work(1_800);
    void hosts.leader.transferLeadership(target);
    await hosts.work(WITHIN_MS - 1_800);
    assert.deepEqual([hosts.leader.raftId, operation().state], [target, "done"]);
  });
});
