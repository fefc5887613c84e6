import assert from "node:assert/strict";
import {
  type Coordinator,
  coordinatorDefaults,
  createCoordinator,
  localCoordinatorClient,
} from "../../src/coordinator/index.js";
import { type HeartbeatNetwork, LeaseKeeper } from "../../src/filenode/lease/lease-keeper.js";
import { SelfFence } from "../../src/filenode/lease/self-fence.js";
import type { ReplicaConfig } from "../../src/replica/index.js";
import { createStateMachine } from "../../src/state/index.js";
import { v1 } from "../../src/wire/index.js";
import { TestCluster } from "../replica/cluster.js";
import { seedOr } from "../soak.js";

const SEED = seedOr(1);
const STEP_MS = 100;

/** Members in virtual time, each with a coordinator and the lease keeper of a file node. The fence only takes notes. */
export class LeaseCluster {
  readonly coordinators = new Map<number, Coordinator>();
  readonly keepers = new Map<number, LeaseKeeper>();
  readonly fenced: string[] = [];
  /** The nodes that have been seen without their lease. */
  readonly lapsed = new Set<number>();
  /** As "from>to". */
  private readonly broken = new Set<string>();

  private constructor(readonly cluster: TestCluster) {
    cluster.network.copies = (from, to) => (this.broken.has(`${from}>${to}`) ? 0 : 1);
  }

  /** Also returns the ids of the leader and of its followers. */
  static async start(config: Partial<ReplicaConfig> = {}): Promise<[LeaseCluster, number, number, number]> {
    const hosts = new LeaseCluster(await TestCluster.of(3, SEED, config, createStateMachine));
    for (const id of [1, 2, 3]) hosts.coordinate(id);
    await hosts.cluster.world.pass(500);
    for (const id of [1, 2, 3]) await hosts.cluster.world.settled(hosts.keeper(id).start());
    await hosts.cluster.world.pass(3_000);
    const { raftId } = hosts.leader;
    return [hosts, raftId, ...([1, 2, 3].filter((id) => id !== raftId) as [number, number])];
  }

  coordinate(id: number): void {
    const runtime = this.cluster.world.runtime(id + 500);
    const selfFence = new SelfFence(runtime.scheduler, () => this.keeper(id));
    const coordinator = createCoordinator({
      runtime,
      replica: this.cluster.replica(id),
      config: { ...coordinatorDefaults, raftId: id, name: `n${id}`, clusterId: "test" },
      fence: async (node) => `fence ${this.fenced.push(node)}`,
      stopOwn: (incarnation) => selfFence.stop(incarnation),
    });
    let incarnation = 0;
    const keeper = new LeaseKeeper({
      runtime,
      coordinator: localCoordinatorClient(coordinator),
      network: this.heartbeats(id),
      shares: new Map(),
      node: { name: `n${id}`, grpcAddress: "a:1", shares: [] },
      nextIncarnation: async () => {
        await selfFence.beforeNextIncarnation();
        await new Promise((done) => this.disk(id).write([], { sync: true }, done));
        return ++incarnation;
      },
      onRegistered() {},
    });
    this.coordinators.set(id, coordinator);
    this.keepers.set(id, keeper);
  }

  private heartbeats(from: number): HeartbeatNetwork {
    let respond: Parameters<HeartbeatNetwork["onResponse"]>[0] = () => {};
    return {
      setCoordinators() {},
      onResponse: (listener) => (respond = listener),
      send: (name, request) => {
        const to = Number(name.slice(1));
        const response = this.broken.has(`${from}>${to}`)
          ? undefined
          : this.coordinators.get(to)?.heartbeat(request);
        if (response !== undefined && !this.broken.has(`${to}>${from}`)) respond(name, response);
      },
    };
  }

  get leader() {
    return this.cluster.leader ?? assert.fail("there is no leader");
  }

  keeper(id: number): LeaseKeeper {
    return this.keepers.get(id) ?? assert.fail(`n${id} does not run`);
  }

  disk(id: number) {
    return this.cluster.member(id).kv;
  }

  isDown(id: number): boolean {
    return this.leader.state.node(`n${id}`)?.status === v1.NodeStatus.NODE_DOWN;
  }

  breakLink(from: number, to: number): void {
    this.broken.add(`${from}>${to}`);
  }

  cut(a: number, b: number): void {
    this.breakLink(a, b);
    this.breakLink(b, a);
  }

  heal(): void {
    this.broken.clear();
  }

  kill(id: number): void {
    this.keeper(id).stop();
    this.keepers.delete(id);
    this.coordinators.get(id)?.stop();
    this.coordinators.delete(id);
    this.cluster.crash(id);
  }

  propose(command: v1.ICommand): Promise<v1.ICommandResult> {
    return this.cluster.world.settled(this.leader.propose(command));
  }

  /** Time passes while entries are committed. No incarnation may hold its lease once it is down. */
  async work(forMs: number): Promise<void> {
    for (let passedMs = 0; passedMs < forMs; passedMs += STEP_MS) {
      void this.cluster.leader?.propose({ advanceTime: {} });
      await this.cluster.world.pass(STEP_MS);
      for (const [id, keeper] of this.keepers) {
        const record = this.cluster.leader?.state.node(`n${id}`);
        if (keeper.leftMs() <= 0) this.lapsed.add(id);
        else if (record?.incarnation === keeper.incarnation)
          assert.ok(!this.isDown(id), `n${id} is down, and holds its lease`);
      }
    }
  }
}
