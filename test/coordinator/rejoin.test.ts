import assert from "node:assert/strict";
import { type Coordinator, coordinatorDefaults, createCoordinator } from "../../src/coordinator/index.js";
import type { Scheduler } from "../../src/runtime/index.js";
import { createStateMachine } from "../../src/state/index.js";
import { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { TestCluster } from "../replica/cluster.js";

const SEED = Number(process.env["SEED"] ?? 1);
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

  private addCoordinator(id: number): void {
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
