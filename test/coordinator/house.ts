import assert from "node:assert/strict";
import {
  type Coordinator,
  coordinatorDefaults,
  type CoordinatorDeps,
  createCoordinator,
} from "../../src/coordinator/index.js";
import type { Replica } from "../../src/replica/api.js";
import { createStateMachine } from "../../src/state/index.js";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { TestCluster } from "../replica/cluster.js";

export const LEASE_MS = 1_000;

/** A cluster with a coordinator at each member and file nodes that do nothing but register and send heartbeats. */
export class House {
  readonly coordinators = new Map<number, Coordinator>();
  private readonly beating = new Set<string>();
  readonly lost: string[] = [];

  private constructor(
    readonly cluster: TestCluster,
    private readonly more: (id: number) => Partial<CoordinatorDeps>,
  ) {}

  static async of(seed: number, more: (id: number) => Partial<CoordinatorDeps> = () => ({})): Promise<House> {
    const house = new House(await TestCluster.of(3, seed, {}, createStateMachine), more);
    for (const id of [1, 2, 3]) house.coordinate(id);
    return house;
  }

  coordinate(id: number): Coordinator {
    const replica = this.cluster.replica(id);
    const config = { ...coordinatorDefaults, raftId: id, name: `n${id}`, clusterId: "test" };
    const coordinator = createCoordinator({
      runtime: this.cluster.world.runtime(id + 500),
      replica,
      config,
      ...this.more(id),
    });
    this.coordinators.set(id, coordinator);
    return coordinator;
  }

  /** Any coordinator whose member runs. */
  get any(): Coordinator {
    const [first] = [...this.coordinators.values()];
    if (first === undefined) throw new Error("no coordinator runs");
    return first;
  }

  async execute(command: v1.ICommand, at: Coordinator = this.any): Promise<v1.ICommandResult> {
    const result = await this.cluster.world.settled(at.execute(command));
    // A follower may apply an entry before its leader does, and the tests look at the leader's state.
    const revision = Number(result.revision ?? 0);
    await this.cluster.world.until(
      `revision ${revision} at the leader`,
      () => this.reader.appliedIndex >= revision,
    );
    return result;
  }

  async fileNode(name: string, incarnation = 1): Promise<void> {
    const node = { name, incarnation, grpcAddress: `${name}:1`, httpAddress: `${name}:2`, shares: [] };
    assert.equal((await this.execute({ registerNode: { node } })).error, undefined);
    this.beating.add(`${name}/${incarnation}`);
    this.beat(name, incarnation);
  }

  private beat(node: string, incarnation: number): void {
    if (!this.beating.has(`${node}/${incarnation}`)) return;
    for (const coordinator of this.coordinators.values()) {
      const response = coordinator.heartbeat({ node, incarnation, sequence: 1, leaseMs: LEASE_MS });
      if (response.error?.code === ErrorCode.LEASE_LOST) this.lost.push(`${node}/${incarnation}`);
    }
    this.cluster.world.scheduler.after(200, () => this.beat(node, incarnation));
  }

  resume(name: string, incarnation = 1): void {
    this.beating.add(`${name}/${incarnation}`);
    this.beat(name, incarnation);
  }

  silence(name: string, incarnation = 1): void {
    this.beating.delete(`${name}/${incarnation}`);
  }

  /** The whole node dies: member and coordinator. */
  kill(id: number): void {
    this.coordinators.get(id)?.stop();
    this.coordinators.delete(id);
    this.cluster.crash(id);
  }

  async session(node: string, client: number): Promise<v1.ISessionRecord> {
    const clientGuid = Buffer.alloc(16, client);
    const result = await this.execute({
      openSession: {
        clientGuid,
        principal: "p",
        clientName: "c",
        timeoutMs: 60_000,
        node,
        nodeIncarnation: 1,
        resumeToken: Buffer.alloc(16, 9),
      },
    });
    assert.equal(result.error, undefined, JSON.stringify(result.error));
    assert.ok(result.session);
    return result.session;
  }

  private get reader(): Replica {
    const leader = this.cluster.leader ?? this.cluster.running[0];
    if (leader === undefined) throw new Error("nobody runs");
    return leader;
  }

  state() {
    return this.reader.state;
  }
}
