import assert from "node:assert/strict";
import { type Coordinator, coordinatorDefaults, createCoordinator } from "../../src/coordinator/index.js";
import type { Scheduler } from "../../src/runtime/index.js";
import { createStateMachine } from "../../src/state/index.js";
import { v1 } from "../../src/wire/index.js";
import { MEMBERS_EVERY_MS } from "../../src/wire/lease-term.js";
import { limits } from "../../src/wire/limits.js";
import { conf, memberRecord, TestCluster } from "../replica/cluster.js";
import { seedOr } from "../soak.js";

const SEED = seedOr(1);
const IDS = [1, 2, 3];
const { leaseMs } = coordinatorDefaults;

/** Three hosts under virtual time, each with a coordinator and the heartbeats of a file node. */
class Hosts {
  private readonly coordinators = new Map<number, Coordinator>();
  /** As "from>to": heartbeats that are lost. */
  private readonly lost = new Set<string>();
  /** The timers that came due while a coordinator is paused. */
  private readonly paused = new Map<number, (() => void)[]>();

  private constructor(readonly cluster: TestCluster) {}

  static async start(): Promise<Hosts> {
    const hosts = new Hosts(await TestCluster.of(3, SEED, {}, createStateMachine));
    for (const id of IDS) hosts.addCoordinator(id);
    hosts.beat();
    const { world } = hosts.cluster;
    for (const [id, coordinator] of hosts.coordinators) {
      const node = { name: `n${id}`, incarnation: 1, grpcAddress: "a:1", httpAddress: "a:2", shares: [] };
      assert.ifError((await world.settled(coordinator.execute({ registerNode: { node } }))).error);
    }
    await world.pass(2 * leaseMs);
    return hosts;
  }

  /** As after a power failure. */
  async restart(id: number): Promise<void> {
    this.coordinators.get(id)?.stop();
    this.coordinators.delete(id);
    this.cluster.crash(id);
    await this.cluster.start(id);
    this.addCoordinator(id);
    await this.cluster.converged();
  }

  addCoordinator(id: number): void {
    const { world } = this.cluster;
    const scheduler: Scheduler = {
      ...world.scheduler,
      after: (delayMs, run) => world.scheduler.after(delayMs, () => this.paused.get(id)?.push(run) ?? run()),
    };
    const config = { ...coordinatorDefaults, raftId: id, name: `n${id}`, clusterId: "test" };
    const runtime = { ...world.runtime(id + 500), scheduler };
    this.coordinators.set(id, createCoordinator({ runtime, replica: this.cluster.replica(id), config }));
  }

  private beat(): void {
    for (const from of IDS) for (const to of IDS) if (!this.lost.has(`${from}>${to}`)) this.grants(to, from);
    this.cluster.world.scheduler.after(limits.leaseHeartbeatMsDefault, () => this.beat());
  }

  /** Sends one heartbeat. */
  grants(coordinator: number, node: number): boolean {
    const request = { node: `n${node}`, incarnation: 1, sequence: 1, leaseMs };
    return this.coordinators.get(coordinator)?.heartbeat(request).granted === true;
  }

  loseHeartbeats(from: number, to: number, isLost = true): void {
    if (isLost) this.lost.add(`${from}>${to}`);
    else this.lost.delete(`${from}>${to}`);
  }

  isolate(id: number): void {
    for (const other of othersOf(id)) {
      this.cluster.network.cut(id, other, true);
      this.loseHeartbeats(id, other);
      this.loseHeartbeats(other, id);
    }
  }

  /** Returns what ends the pause. */
  pause(id: number): () => void {
    const timers: (() => void)[] = [];
    this.paused.set(id, timers);
    return () => {
      this.paused.delete(id);
      for (const run of timers) run();
    };
  }

  isDown(id: number): boolean {
    return this.cluster.leader?.state.node(`n${id}`)?.status === v1.NodeStatus.NODE_DOWN;
  }
}

const othersOf = (id: number) => IDS.filter((other) => other !== id) as [number, number];

describe("a coordinator that rejoins the cluster", () => {
  for (const role of ["leader", "follower"])
    for (const first of ["the Raft links", "one node's heartbeats"])
      it(`has revoked no healthy node: a partitioned ${role}, ${first} back first`, async () => {
        const hosts = await Hosts.start();
        const { cluster } = hosts;
        const { raftId } = role === "leader" ? await cluster.ready() : cluster.follower();
        const [early, late] = othersOf(raftId);
        hosts.isolate(raftId);
        await cluster.world.pass(3 * leaseMs);
        assert.ok(hosts.isDown(raftId));

        const steps = [() => cluster.network.heal(), () => hosts.loseHeartbeats(early, raftId, false)];
        for (const step of first === "the Raft links" ? steps : steps.reverse()) {
          step();
          await cluster.world.pass(0.8 * leaseMs);
        }
        hosts.loseHeartbeats(late, raftId, false);
        await cluster.world.pass(2 * leaseMs);
        assert.deepEqual([hosts.grants(raftId, early), hosts.grants(raftId, late)], [true, true]);
      });

  it("has revoked no healthy node: paused, and the heartbeats of that time lost", async () => {
    const hosts = await Hosts.start();
    const { world } = hosts.cluster;
    const { raftId } = hosts.cluster.follower();
    const resume = hosts.pause(raftId);
    for (const id of IDS) hosts.loseHeartbeats(id, raftId);
    await world.pass(2 * leaseMs);
    resume();
    await world.pass(1.5 * leaseMs);
    for (const id of IDS) assert.ok(hosts.grants(raftId, id), `n${id}`);
  });

  it("helps to declare a node down that died meanwhile, two leases later", async () => {
    const hosts = await Hosts.start();
    const { cluster } = hosts;
    const { raftId } = cluster.follower();
    const [dead, alive] = othersOf(raftId);
    hosts.isolate(raftId);
    await cluster.world.pass(3 * leaseMs);
    cluster.network.heal();
    hosts.isolate(dead);
    hosts.loseHeartbeats(alive, raftId, false);
    await cluster.world.until("the dead node is down", () => hosts.isDown(dead), 2.5 * leaseMs);
    assert.ok(!hosts.isDown(alive));
  });

  it("is not one that waits for an election: a dead leader is down after one lease", async () => {
    const hosts = await Hosts.start();
    const { raftId } = await hosts.cluster.ready();
    hosts.isolate(raftId);
    await hosts.cluster.world.until("the leader's node is down", () => hosts.isDown(raftId), 1.2 * leaseMs);
  });
});

describe("a revocation of a node's lease", () => {
  it("outlasts a restart of its coordinator, since the leader still counts it", async () => {
    const hosts = await Hosts.start();
    const { raftId } = hosts.cluster.follower();
    const [revoked, healthy] = othersOf(raftId);
    hosts.loseHeartbeats(revoked, raftId);
    await hosts.cluster.world.pass(2 * leaseMs);
    await hosts.restart(raftId);
    assert.ok(!hosts.isDown(revoked));
    assert.deepEqual([hosts.grants(raftId, revoked), hosts.grants(raftId, healthy)], [false, true]);
  });

  it("counts only once it is on the disk", async () => {
    const hosts = await Hosts.start();
    const { cluster } = hosts;
    const leader = (await cluster.ready()).raftId;
    const [slow, node] = othersOf(leader);
    const { kv } = cluster.member(slow);
    const write = kv.write.bind(kv);
    const held: Parameters<typeof write>[] = [];
    kv.write = (...call) => void held.push(call);
    for (const coordinator of [leader, slow]) hosts.loseHeartbeats(node, coordinator);
    await cluster.world.pass(2 * leaseMs);
    assert.deepEqual([hosts.grants(slow, node), hosts.isDown(node)], [false, false]);
    kv.write = write;
    for (const call of held) write(...call);
    await cluster.world.until("the node is down", () => hosts.isDown(node), leaseMs / 10);
  });

  it("does not concern a new node with the name of a removed one", async () => {
    const hosts = await Hosts.start();
    const { cluster } = hosts;
    const leader = await cluster.ready();
    const node = { name: "n9", incarnation: 1, grpcAddress: "a:1", foreign: true };
    await cluster.world.settled(leader.propose({ registerNode: { node } }));
    await cluster.world.pass(3 * leaseMs);
    assert.ok(hosts.isDown(9));
    for (const command of [{ removeNode: { node: "n9" } }, { registerNode: { node } }])
      assert.ifError((await cluster.world.settled(leader.propose(command))).error);
    await hosts.restart(cluster.follower().raftId);
    for (const id of IDS) assert.ok(hosts.grants(id, 9), `n${id}`);
  });

  it("comes from a new member only after the nodes had time to learn of its vote", async () => {
    const hosts = await Hosts.start();
    const { cluster } = hosts;
    const leader = await cluster.ready();
    await cluster.add(4, conf());
    hosts.addCoordinator(4);
    const change = async (action: "add-learner" | "promote") =>
      assert.ifError(await cluster.world.settled(leader.changeMembers({ action, member: memberRecord(4) })));
    await change("add-learner");
    await cluster.world.pass(10 * leaseMs);
    await change("promote");
    await cluster.world.pass(MEMBERS_EVERY_MS + leaseMs);
    assert.ok(hosts.grants(4, 1));
    await cluster.world.pass(3 * leaseMs);
    assert.ok(!hosts.grants(4, 2));
  });
});
