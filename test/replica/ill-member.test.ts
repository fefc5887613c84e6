import assert from "node:assert/strict";
import { LaggingNodes } from "../../src/coordinator/lagging-nodes.js";
import type { ReplicaConfig } from "../../src/replica/index.js";
import { stalled } from "../../src/replica/ticks.js";
import { createStateMachine } from "../../src/state/index.js";
import { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { TestCluster } from "./cluster.js";

const STEP_MS = 100;
const ENTRY_BYTES = 4_000;

/** Three members with a file node each, whose leader watches for lag. The log grows by 40 kB a second. */
class LoadedCluster {
  readonly leaders: number[] = [];
  readonly firstTerm: number;
  private readonly watches;

  private constructor(
    readonly cluster: TestCluster,
    readonly ill: number,
  ) {
    this.firstTerm = cluster.leader?.leader().term ?? 0;
    this.watches = cluster.running.map(
      (replica) => new LaggingNodes({ replica, leaseMs: limits.leaseMsDefault, mayRevoke: () => true }),
    );
  }

  static async start(config: Partial<ReplicaConfig> = {}): Promise<LoadedCluster> {
    const cluster = await TestCluster.of(3, 1, config, createStateMachine);
    const leader = await cluster.ready();
    for (const name of ["n1", "n2", "n3"])
      await cluster.world.settled(leader.propose({ registerNode: { node: { name, incarnation: 1 } } }));
    const loaded = new LoadedCluster(cluster, cluster.follower().raftId);
    await loaded.work(2_000);
    return loaded;
  }

  /** Ends early once a lease is revoked. */
  async work(ms: number): Promise<void> {
    for (let passed = 0; passed < ms && this.revoked.length === 0; passed += STEP_MS) {
      const { leader, world } = this.cluster;
      if (leader !== undefined && leader.raftId !== this.leaders.at(-1)) this.leaders.push(leader.raftId);
      void leader?.propose({ storeKey: { key: "load", state: Buffer.alloc(ENTRY_BYTES) } });
      for (const watch of this.watches) watch.tick();
      await world.pass(STEP_MS);
    }
  }

  get revoked(): string[] {
    return [...(this.cluster.leader?.state.nodes() ?? [])]
      .filter((node) => node.revokedFor)
      .map(({ name }) => name);
  }

  /** Frames to the ill member queue on each link, and take `delayMs` besides. */
  throttle(bytesPerSecond: number, delayMs = 0): void {
    const { network, world } = this.cluster;
    const busyUntilMs = new Map<number, number>();
    const usualMs = network.latencyMs;
    network.copies = (from, to, frame) => {
      network.latencyMs = usualMs;
      if (to !== this.ill) return 1;
      const nowMs = world.clock.monotonicMs();
      const endMs = Math.max(nowMs, busyUntilMs.get(from) ?? 0) + (1_000 * sizeOf(frame)) / bytesPerSecond;
      busyUntilMs.set(from, endMs);
      network.latencyMs = endMs - nowMs + delayMs + usualMs;
      return 1;
    };
  }

  /** As with a wrong MTU: a large frame holds up its connection, which is made again after a second without one. */
  dropLargeFrames(): void {
    const { network, world } = this.cluster;
    const stuckUntilMs = new Map<number, number>();
    network.copies = (from, to, frame) => {
      if (to !== this.ill) return 1;
      const nowMs = world.clock.monotonicMs();
      if (sizeOf(frame) > 1_400) stuckUntilMs.set(from, nowMs + 1_000);
      return nowMs < (stuckUntilMs.get(from) ?? 0) ? 0 : 1;
    };
  }
}

const sizeOf = (frame: v1.IPeerFrame) => v1.PeerFrame.encode(frame).finish().length;

describe("a member that cannot follow the log", () => {
  const WITHIN_MS = limits.leaseMsDefault + 4_000;

  for (const bytesPerSecond of [10_000, 25_000])
    it(`loses its lease behind a link of ${bytesPerSecond} bytes a second, and shows its lag`, async () => {
      const loaded = await LoadedCluster.start();
      loaded.throttle(bytesPerSecond);
      await loaded.work(WITHIN_MS + (bytesPerSecond > 10_000 ? 1_000 : 0));
      assert.deepEqual(loaded.revoked, [`n${loaded.ill}`]);
      const ill = loaded.cluster.replica(loaded.ill);
      const behind = (loaded.cluster.leader?.appliedIndex ?? 0) - ill.appliedIndex;
      const { lagEntries } = ill.health();
      assert.ok(
        behind > 15 && lagEntries <= behind && lagEntries >= behind - 5,
        `${lagEntries} of ${behind}`,
      );
    });

  it("loses it in the same time although the leader changes", async () => {
    const loaded = await LoadedCluster.start();
    const { cluster } = loaded;
    const other = cluster.running.find(
      ({ raftId }) => raftId !== loaded.ill && raftId !== cluster.leader?.raftId,
    );
    loaded.throttle(10_000);
    await loaded.work(3_000);
    await cluster.world.settled(cluster.leader!.transferLeadership(other!.raftId));
    await loaded.work(WITHIN_MS - 3_000);
    assert.deepEqual(loaded.revoked, [`n${loaded.ill}`]);
  });

  it("loses it if large packets do not reach it, and leadership moves at most twice", async () => {
    const loaded = await LoadedCluster.start();
    loaded.dropLargeFrames();
    await loaded.work(WITHIN_MS);
    assert.deepEqual(loaded.revoked, [`n${loaded.ill}`]);
    await loaded.cluster.world.pass(20_000);
    assert.ok((loaded.cluster.leader?.leader().term ?? Infinity) <= loaded.firstTerm + 2);
  });

  it("steps down as the leader if its entries reach nobody, and one follower hears its heartbeats", async () => {
    const cluster = await TestCluster.of(3, 1, {}, createStateMachine);
    const ill = await cluster.ready();
    const deaf = cluster.follower().raftId;
    await cluster.world.pass(2_000);
    cluster.network.copies = (from, to, frame) =>
      from === ill.raftId && (to === deaf || sizeOf(frame) > 1_400) ? 0 : 1;
    void ill.propose({ storeKey: { key: "load", state: Buffer.alloc(ENTRY_BYTES) } });
    await cluster.world.until("another member leads", () => (cluster.leader ?? ill) !== ill, 10_000);
  });

  it("loses it behind a slow link although all event loops have stalled before, and keeps it while they do", async () => {
    const loaded = await LoadedCluster.start();
    loaded.throttle(10_000);
    for (let second = 0; second < 8; second++) {
      for (const { member } of loaded.cluster.running) stalled(member, 300);
      await loaded.work(1_000);
    }
    assert.deepEqual(loaded.revoked, []);
    await loaded.work(WITHIN_MS);
    assert.deepEqual(loaded.revoked, [`n${loaded.ill}`]);
  });

  for (const fault of ["a slow link", "a wrong MTU"])
    it(`knows that it is behind for as long as ${fault} lasts, also under a new leader`, async () => {
      const loaded = await LoadedCluster.start();
      const { cluster } = loaded;
      if (fault === "a slow link") loaded.throttle(10_000);
      else loaded.dropLargeFrames();
      await loaded.work(WITHIN_MS);
      const ill = cluster.replica(loaded.ill);
      await cluster.world.pass(1_000);
      const other = cluster.running.find((each) => each !== ill && each !== cluster.leader);
      void cluster.leader?.transferLeadership(other?.raftId ?? 0);
      for (let ms = 0; ms < 10_000; ms += STEP_MS) {
        void cluster.leader?.propose({ storeKey: { key: "load", state: Buffer.alloc(ENTRY_BYTES) } });
        await cluster.world.pass(STEP_MS);
        assert.ok(ill.health().isBehind, `after ${ms} ms`);
      }
      loaded.throttle(Infinity);
      await cluster.world.pass(60_000);
      assert.ok(!ill.health().isBehind);
    });

  it("knows that it is behind while no member hears it, before and after its lease is revoked", async () => {
    const loaded = await LoadedCluster.start();
    const { cluster, ill } = loaded;
    cluster.network.copies = (from) => (from === ill ? 0 : 1);
    await loaded.work(2_000);
    assert.deepEqual([loaded.revoked, cluster.replica(ill).health().isBehind], [[], true]);
    await loaded.work(WITHIN_MS);
    await cluster.world.pass(1_000);
    assert.deepEqual([loaded.revoked, cluster.replica(ill).health().isBehind], [[`n${ill}`], true]);
    loaded.throttle(Infinity);
    await cluster.world.pass(2_000);
    assert.ok(!cluster.replica(ill).health().isBehind);
  });

  it("keeps it during its first snapshot, and loses it once that has failed", async () => {
    const loaded = await LoadedCluster.start({ compactEntries: 4, compactKeepEntries: 1 });
    const { network, world } = loaded.cluster;
    const STALL_MS = 10_000;
    const sendSnapshot = () => new Promise((done) => world.scheduler.after(STALL_MS, () => done(false)));
    Object.assign(network, { sendSnapshot });
    network.cut(loaded.cluster.leader?.raftId ?? 0, loaded.ill);
    await loaded.work(800);
    network.heal();
    await loaded.work(STALL_MS - 1_000);
    assert.deepEqual(loaded.revoked, []);
    await loaded.work(1_000 + WITHIN_MS);
    assert.deepEqual(loaded.revoked, [`n${loaded.ill}`]);
  });

  it("causes no change of leader while it is being fenced", async () => {
    const { cluster, ill, firstTerm } = await LoadedCluster.start();
    const leader = cluster.leader ?? assert.fail("there is no leader");
    await cluster.world.settled(
      leader.propose({ nodeDown: { node: `n${ill}`, incarnation: 1, beginFence: true } }),
    );
    cluster.network.cut(leader.raftId, ill, true);
    await cluster.world.pass(6_000);
    assert.equal(cluster.leader?.leader().term, firstTerm);
  });

  it("keeps it while its delay does not grow", async () => {
    const loaded = await LoadedCluster.start();
    loaded.throttle(Infinity, 900);
    await loaded.work(20_000);
    assert.deepEqual(loaded.revoked, []);
  });

  it("keeps it if leadership can move around its broken link, also a second and a third time", async () => {
    const loaded = await LoadedCluster.start();
    const { cluster } = loaded;
    for (let i = 0; i < 3; i++) {
      cluster.network.cut(cluster.leader?.raftId ?? 0, loaded.ill, true);
      await loaded.work(8_000);
      cluster.network.heal();
      await loaded.work(4_000);
    }
    assert.deepEqual([loaded.revoked, loaded.leaders.length], [[], 4]);
  });
});
