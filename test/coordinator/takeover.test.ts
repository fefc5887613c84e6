import assert from "node:assert/strict";
import { type Coordinator, LEAVING } from "../../src/coordinator/index.js";
import { takeoverSlice } from "../../src/state/steps/takeover.js";
import { clusterVersionOf } from "../../src/state/index.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { seedOr } from "../soak.js";
import { House, LEASE_MS } from "./house.js";

const SEED = seedOr(1);

describe("takeover", () => {
  it("leaves nodes alone that send heartbeats, also across a change of leader", async () => {
    const house = await House.of(SEED);
    for (const name of ["n1", "n2", "n3"]) await house.fileNode(name);
    await house.cluster.world.pass(3_000);
    const leader = await house.cluster.ready();
    house.kill(leader.raftId);
    await house.cluster.ready();
    // A node whose member stays away does not follow the log, and would lose its lease for that.
    await house.cluster.start(leader.raftId);
    house.coordinate(leader.raftId);
    await house.cluster.world.pass(5_000);
    for (const node of house.state().nodes())
      assert.equal(node.status, v1.NodeStatus.NODE_UP, node.name ?? "");
    assert.deepEqual(house.lost, []);
    assert.equal([...house.state().failovers()].length, 0);
  });

  it("waits while an operator has paused it, and a node that is back by then has missed nothing", async () => {
    const house = await House.of(SEED);
    const { world } = house.cluster;
    for (const name of ["n1", "n2", "n3"]) await house.fileNode(name);
    await world.until("the level", () => clusterVersionOf(house.state().cluster()) >= 2);
    const leader = await house.cluster.ready();
    const pause = { pauseTakeovers: { forMs: 10_000, reason: "a switch" } };
    assert.equal((await world.settled(leader.propose(pause))).error, undefined);
    for (const name of ["n1", "n2"]) house.silence(name);
    await world.pass(6_000);
    house.resume("n2");
    await world.pass(3_000);
    assert.deepEqual([...house.state().failovers()], []);
    await world.until("the pause is over by itself", () => !house.state().cluster().pause);
    await world.until("n1 is down", () => house.state().node("n1")?.status === v1.NodeStatus.NODE_DOWN);
    assert.equal(house.state().node("n2")?.status, v1.NodeStatus.NODE_UP);
    assert.deepEqual(house.lost, []);
  });

  it("forgets a node whose member was removed, once it owns nothing, and lets it not register again", async () => {
    const house = await House.of(SEED);
    for (const name of ["n1", "n2", "n3"]) await house.fileNode(name);
    await house.session("n1", 1);
    const leader = await house.cluster.ready();
    const gone = leader.raftId === 1 ? "n2" : "n1";
    const member = { raftId: Number(gone.slice(1)), name: gone };
    assert.equal(await house.cluster.world.settled(leader.changeMembers({ action: "remove", member })), null);
    await house.cluster.world.until("it is forgotten", () => house.state().node(gone) === undefined);
    assert.equal([...house.state().sessions()].length, 1);
    const again = await house.execute({ registerNode: { node: { name: gone, incarnation: 2 } } });
    assert.equal(again.error?.code, ErrorCode.UNKNOWN_MEMBER);
  });

  it("moves the sessions of a silent node to the others, one epoch up, within the lease and a little", async () => {
    const house = await House.of(SEED);
    for (const name of ["n1", "n2", "n3"]) await house.fileNode(name);
    const sessions: v1.ISessionRecord[] = [];
    for (let i = 1; i <= 8; i++) sessions.push(await house.session("n1", i));
    // The bound counts from a heartbeat, and a follower rejects those that come before it has applied the registration.
    await house.cluster.world.pass(LEASE_MS / 2);
    house.silence("n1");
    const at = house.cluster.world.clock.monotonicMs();
    await house.cluster.world.until(
      "a is down",
      () => house.state().node("n1")?.status === v1.NodeStatus.NODE_DOWN,
    );
    const tookMs = house.cluster.world.clock.monotonicMs() - at;
    assert.ok(tookMs >= LEASE_MS - 200 && tookMs <= LEASE_MS + 100, `took ${tookMs} ms`);
    const owners = new Set<string>();
    for (const { id, epoch } of sessions) {
      const session = house.state().session(Number(id));
      assert.equal(Number(session?.epoch), Number(epoch) + 1);
      owners.add(session?.owner ?? "");
    }
    assert.ok(!owners.has("n1"));
    const [record] = [...house.state().failovers()];
    assert.equal(record?.from, "n1");
    assert.equal(Number(record?.sessions), 8);
    const phases = (Number(record?.detectUs) + Number(record?.electUs) + Number(record?.fenceUs)) / 1_000;
    assert.ok(Math.abs(phases - tookMs) <= 200 + 40, `phases ${phases}, seen ${tookMs}`);
  });

  it("goes on with a takeover of many sessions until none is left, whoever leads", async () => {
    const usual = takeoverSlice.sessions;
    takeoverSlice.sessions = 1;
    try {
      const house = await House.of(SEED);
      for (const name of ["n1", "n2", "n3"]) await house.fileNode(name);
      for (let i = 1; i <= 8; i++) await house.session("n1", i);
      const left = () => [...house.state().sessionsOf("n1")].length;
      house.silence("n1");
      await house.cluster.world.until("it has begun", () => left() < 8);
      assert.ok(left() > 0, "the first entry moved all of them");
      // Nothing but the state says what is left to do.
      house.kill((await house.cluster.ready()).raftId);
      await house.cluster.world.until("none is left", () => left() === 0);
      for (const session of house.state().sessions()) assert.equal(Number(session.epoch), 2);
      const [record] = [...house.state().failovers()];
      assert.equal(Number(record?.sessions), 8);
      assert.equal(Number(house.state().node("n1")?.takeoverId), 0);
    } finally {
      takeoverSlice.sessions = usual;
    }
  });

  it("runs lease and election side by side when leader and file node are the same dead process", async () => {
    const house = await House.of(SEED);
    for (const name of ["n1", "n2", "n3"]) await house.fileNode(name);
    const leader = await house.cluster.ready();
    const name = `n${leader.raftId}`;
    const session = await house.session(name, 1);
    house.kill(leader.raftId);
    house.silence(name);
    const at = house.cluster.world.clock.monotonicMs();
    await house.cluster.world.until(
      "it is down",
      () => house.state().node(name)?.status === v1.NodeStatus.NODE_DOWN,
    );
    const tookMs = house.cluster.world.clock.monotonicMs() - at;
    assert.ok(tookMs <= LEASE_MS + 150, `took ${tookMs} ms`);
    assert.notEqual(house.state().session(Number(session.id))?.owner, name);
  });

  it("declares a node down one lease after its registration if it never sends a heartbeat", async () => {
    const house = await House.of(SEED);
    const { world } = house.cluster;
    // Each comes at another moment between two ticks of the coordinators.
    for (const name of ["n1", "n2", "n3"]) {
      const node = { name, incarnation: 1, grpcAddress: `${name}:1`, httpAddress: `${name}:2`, shares: [] };
      assert.equal((await house.execute({ registerNode: { node } })).error, undefined);
      const at = world.clock.monotonicMs();
      await world.until("it is down", () => house.state().node(name)?.status === v1.NodeStatus.NODE_DOWN);
      const tookMs = world.clock.monotonicMs() - at;
      assert.ok(tookMs > LEASE_MS - 50 && tookMs <= LEASE_MS + 150, `took ${tookMs} ms`);
      await world.pass(200);
    }
  });

  it("tells a revoked incarnation that its lease is lost, and lets the next one in", async () => {
    const house = await House.of(SEED);
    for (const name of ["n1", "n2"]) await house.fileNode(name);
    house.silence("n1");
    await house.cluster.world.until(
      "a is down",
      () => house.state().node("n1")?.status === v1.NodeStatus.NODE_DOWN,
    );
    const rejected = (coordinator: Coordinator): boolean =>
      coordinator.heartbeat({ node: "n1", incarnation: 1, sequence: 2, leaseMs: LEASE_MS }).error?.code ===
      ErrorCode.LEASE_LOST;
    await house.cluster.world.until("all have heard of it", () =>
      [...house.coordinators.values()].every(rejected),
    );
    await house.fileNode("n1", 2);
    await house.cluster.world.pass(3_000);
    assert.equal(house.state().node("n1")?.status, v1.NodeStatus.NODE_UP);
    assert.equal(Number(house.state().node("n1")?.incarnation), 2);
  });

  it("does not need the coordinator that cannot hear a node to be silent: a minority declares nobody down", async () => {
    const house = await House.of(SEED);
    await house.fileNode("n1");
    const deaf = house.coordinators.get(house.cluster.follower().raftId) as Coordinator;
    const hears = deaf.heartbeat.bind(deaf);
    deaf.heartbeat = (request) => ({ ...hears({ ...request, node: "nobody" }), granted: false });
    await house.cluster.world.pass(5_000);
    assert.equal(house.state().node("n1")?.status, v1.NodeStatus.NODE_UP);
  });

  it("moves everything at once when a node takes its leave", async () => {
    const house = await House.of(SEED);
    for (const name of ["n1", "n2"]) await house.fileNode(name);
    const session = await house.session("n1", 1);
    const at = house.cluster.world.clock.monotonicMs();
    house.silence("n1");
    const result = await house.execute({ nodeDown: { node: "n1", incarnation: 1, cause: LEAVING } });
    assert.equal(result.error, undefined);
    assert.equal(house.state().session(Number(session.id))?.owner, "n2");
    assert.ok(house.cluster.world.clock.monotonicMs() - at < 50);
  });

  it("works at the tenth failover as at the first", async () => {
    const house = await House.of(SEED);
    for (const name of ["n1", "n2"]) await house.fileNode(name);
    await house.session("n1", 1);
    for (let round = 1; round <= 10; round++) {
      const owner = house.state().session(1)?.owner ?? [...house.state().sessions()][0]?.owner ?? "";
      const incarnation = Number(house.state().node(owner)?.incarnation);
      house.silence(owner, incarnation);
      await house.cluster.world.until(
        `round ${round}`,
        () => house.state().node(owner)?.status === v1.NodeStatus.NODE_DOWN,
      );
      assert.notEqual([...house.state().sessions()][0]?.owner, owner);
      await house.fileNode(owner, incarnation + 1);
    }
    assert.equal([...house.state().failovers()].filter((f) => f.kind === "failover").length, 10);
  });
});
