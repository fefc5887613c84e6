import type { ClientNetwork } from "../../../src/client/connection/transport-api.js";
import type { StoreKind } from "../../../src/storage/index.js";
import type { v1 } from "../../../src/wire/index.js";
import { LockExclusion } from "../../../src/testing/checkers/index.js";
import { LogOracle } from "../log-oracle/index.js";
import type { ReplicaNode } from "../../../src/replica/replica.js";
import { NODE_EXIT } from "../../../src/runtime/exit-codes.js";
import { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import {
  CALM,
  SimClock,
  SimNetwork,
  SimPeerNetwork,
  SimProcess,
  Simulation,
  Violation,
} from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { ClusterClient } from "./cluster-client.js";
import { Watchdogs } from "./watchdogs.js";
import { ClusterChecks } from "./cluster-checks.js";
import { ClusterFaults } from "./cluster-faults.js";
import { DiskDamage } from "./disk-damage.js";
import { ClusterOperator } from "./cluster-operator.js";
import { addressOf, ClusterNode, type ClusterParts, memberOf } from "./cluster-node.js";
import { type ClusterSettings, drawClusterSettings } from "./cluster-settings.js";
import { fencedSettings, Fences } from "./fences.js";
import { FilePromises } from "./file-promises.js";
import { Population } from "./population.js";
import { calm } from "./scenes.js";
import { SimStreams } from "./stream-network.js";
import { Unmounted } from "./unmounted.js";
import { Upgrade } from "./upgrade.js";

/** Virtual time within which a healed cluster must serve everybody again. */
export const CLUSTER_BOUND_US = 60_000_000;
/** The longest deadline of clients whose timeout is not the point (`EditClient`), and what a step of theirs takes besides. */
const CALLS_BOUND_US = 20_000_000;
/** Network places of clients, apart from the nodes' ids. */
const CLIENT_PLACE = 100;

/**
 * The whole product but gRPC and RocksDB: replica, state machine, storage, coordinator, leases, file nodes and the
 * client library, on simulated disks, clocks, links and a shared directory in memory.
 */
export class ClusterWorld implements ClusterParts {
  readonly sim: Simulation;
  readonly settings: ClusterSettings;
  readonly network: SimNetwork<() => void>;
  readonly peers: SimPeerNetwork;
  readonly streams: SimStreams;
  readonly share: MemoryShare;
  /** Not scale-out: leases of every state are granted here, and contenders of absent holders wait. */
  readonly leased: MemoryShare;
  readonly moreShares;
  readonly oracle = new LogOracle((error) => this.fail(error));
  readonly shareTimes;
  readonly members: readonly v1.IMemberRecord[];
  readonly replica;
  readonly nodes: ClusterNode[] = [];
  readonly clients: ClusterClient[] = [];
  readonly population = new Population(this);
  readonly locks = new LockExclusion();
  readonly addresses: readonly string[];
  readonly promises = new FilePromises();
  private readonly checks = new ClusterChecks(this);
  readonly faults: ClusterFaults;
  readonly watchdogs: Watchdogs;
  readonly fences: Fences | null;
  readonly damage: DiskDamage;
  private readonly unmounted: Unmounted;
  private readonly operator: ClusterOperator;
  private readonly upgrade: Upgrade;
  private readonly clocks: Prng;
  private failure: unknown = null;
  hostile = true;
  writes = 0;
  reads = 0;

  /** With `scenes`, the faults and clients are those of the scenes alone. With `fenced`, the faults are those of `Fences`. */
  constructor(
    readonly seed: number,
    readonly scenes = false,
    fenced = false,
    readonly store: StoreKind = "journal",
  ) {
    this.sim = new Simulation(seed);
    const { seeds } = this.sim;
    const drawn = drawClusterSettings(seeds.stream("swarm"));
    const settings = scenes ? calm(drawn) : fenced ? fencedSettings(drawn) : drawn;
    this.settings = settings;
    this.network = new SimNetwork(this.sim, seeds.stream("network"), (_from, _to, run) => run());
    this.network.faults = { ...CALM, delayMeanUs: settings.networkDelayMeanUs, lossRate: settings.lossRate };
    this.peers = new SimPeerNetwork(this.sim, this.network);
    this.streams = new SimStreams(this.sim, this.network, seeds.stream("streams"));
    this.streams.delayMeanUs = settings.networkDelayMeanUs;
    this.streams.refuseRate = settings.refuseRate;
    this.streams.observer = {
      answered: (...call) => this.guard(() => this.checks.answered(...call)),
      noticed: (node, registered, request, notice) =>
        this.guard(() => this.checks.noticed(node, registered, request, notice)),
    };
    this.share = new MemoryShare(() => Math.floor(this.sim.nowUs / 1000));
    this.leased = new MemoryShare(() => Math.floor(this.sim.nowUs / 1000));
    this.moreShares = [{ record: { name: "ca", continuouslyAvailable: true }, share: this.leased }];
    this.shareTimes = { meanUs: settings.shareMeanUs, hungUntilUs: 0 };
    const ids = Array.from({ length: settings.nodes }, (_, i) => i + 1);
    this.addresses = ids.map(addressOf);
    this.members = ids.map(memberOf);
    this.replica = {
      compactEntries: settings.compactEntries,
      compactKeepEntries: Math.min(5_000, Math.floor(settings.compactEntries / 4)),
      snapshotChunkBytes: settings.snapshotChunkBytes,
      inflightMessagesMax: settings.inflightMessagesMax,
    };
    this.faults = new ClusterFaults(this, seeds.stream("faults"));
    this.watchdogs = new Watchdogs(this, seeds.stream("companions"));
    this.fences = fenced ? new Fences(this, seeds.stream("fences")) : null;
    this.damage = new DiskDamage(this);
    this.unmounted = new Unmounted(this);
    this.operator = new ClusterOperator(this, seeds.stream("operator"));
    this.upgrade = new Upgrade(this, seeds.stream("upgrade"));
    this.clocks = seeds.stream("clocks");
    for (const id of ids) this.makeNode(id, false);
    this.sim.tally.situation(`cluster of ${settings.nodes}`);
  }

  private makeNode(id: number, joins: boolean): ClusterNode {
    const { driftMax, kv } = this.settings;
    const node = new ClusterNode(id, this, 1 + driftMax * (2 * this.clocks.fraction() - 1), joins);
    node.disk.faults = kv;
    this.damage.prepare(node);
    this.nodes.push(node);
    return node;
  }

  /** A machine more, with an empty disk; it does not run yet and belongs to no cluster. */
  addNode(): ClusterNode {
    return this.makeNode(this.nodes.length + 1, true);
  }

  /** A member was removed: its process ends, and is not started again. */
  retire(id: number): void {
    const node = this.nodes.find((each) => each.id === id);
    if (node === undefined) return;
    this.sim.tally.situation("member removed and stopped");
    node.crash(false);
    node.retired = true;
  }

  /** The replica that leads and may propose, if there is one. */
  leader(): ReplicaNode | null {
    const leading = this.nodes.find((node) => !node.paused && node.replica?.leader().ready === true);
    return leading?.replica ?? null;
  }

  node(name: string): ClusterNode | undefined {
    return this.nodes.find((node) => node.name === name);
  }

  /** Everything that partitions can come between. */
  places(): number[] {
    const clients = this.clients.map(({ id }) => CLIENT_PLACE + id);
    return [...this.nodes.map(({ id }) => id), ...clients, ...this.population.places()];
  }

  clientNetwork(client: ClusterClient): ClientNetwork {
    return this.streams.clientNetwork(CLIENT_PLACE + client.id, client.process);
  }

  pause(us: number): Promise<void> {
    return new Promise((go) => this.sim.after(us, go));
  }

  get remembersDisks(): boolean {
    return this.damage.on || this.unmounted.on;
  }

  died(node: ClusterNode, reason: string, exitCode: number): void {
    if (exitCode === NODE_EXIT.dataDamaged) {
      this.damage.condemned(node, reason);
      return;
    }
    if (exitCode !== NODE_EXIT.diskFailed && exitCode !== NODE_EXIT.dataUnwritable) {
      this.fail(new Violation("node died", `${node.name}: ${reason}`));
      return;
    }
    const full = exitCode === NODE_EXIT.dataUnwritable;
    this.sim.tally.situation(full ? "start refused: disk full" : "node stopped because its disk failed");
    node.crash(!full);
    this.faults.restartLater(node);
  }

  /** A member whose disk is lost makes room for another one. */
  replaceMember(node: ClusterNode): Promise<void> {
    return this.operator.replace(node);
  }

  /** Sessions are never taken from a node that still serves: its process lives, and it has its lease by its own clock. */
  declaredDown(name: string, incarnation: number): void {
    const lease = this.node(name)?.lease;
    if (lease?.incarnation !== incarnation || lease.leftMs() <= 0) return;
    this.fail(new Violation("declared down while it serves", `${name}, incarnation ${incarnation}`));
  }

  changedWithoutLease(node: ClusterNode, operation: string, path: string): void {
    this.fail(new Violation("change without a lease", `${node.name}: ${operation} ${path}`));
  }

  /** A node that crashed comes back after a while. */
  restartLater(node: ClusterNode): void {
    this.faults.restartLater(node);
  }

  noteCrash(node: ClusterNode): void {
    if (node.replica?.leader().isLeader === true) this.sim.tally.situation("leader killed");
    const owned = node.replica === null ? 0 : [...node.replica.state.sessionsOf(node.name)].length;
    if (owned > 0) this.sim.tally.situation("owner of sessions killed");
  }

  /** Remembers the first thing that was wrong; it ends the run. */
  fail(error: unknown): void {
    this.failure ??= error;
  }

  guard(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.fail(error);
    }
  }

  private async advance(untilUs: number, done: () => boolean = () => false): Promise<void> {
    await this.sim.runAsyncUntil(untilUs, () => {
      this.guard(() => {
        this.damage.check();
        this.checks.nodes();
      });
      return this.failure !== null || done();
    });
    if (this.failure !== null) throw this.failure;
  }

  /** Faults and work, then work on a healed cluster, then a look at everything that was promised. */
  async run(): Promise<void> {
    if (!this.scenes && this.fences === null) this.upgrade.prepare();
    for (const node of this.nodes) node.start();
    await this.unmounted.play((untilUs, done) => this.advance(untilUs, done));
    for (let id = 1; id <= this.settings.clients; id++) {
      const prng = this.sim.seeds.stream(`client ${id}`);
      const clock = new SimClock(this.sim, 1, 5_000);
      const process = new SimProcess(this.sim, clock, this.sim.seeds.stream(`client process ${id}`));
      const client = new ClusterClient(id, this, process, prng);
      this.clients.push(client);
      this.population.calls.follow(`client ${id}`, client.run()).catch((error: unknown) => this.fail(error));
    }
    this.population.start();
    this.faults.start();
    this.fences?.start();
    this.damage.start();
    this.operator.start();
    await this.advance(this.sim.nowUs + this.settings.safetyUs);
    this.population.stop();
    this.heal();
    const healedUs = this.sim.nowUs;
    this.operator.settle().catch((error: unknown) => this.fail(error));
    await this.serveAll();
    await this.quiesce();
    await this.endCalls(healedUs);
    this.promises.inspect(this.share);
    this.population.check();
  }

  private heal(): void {
    this.hostile = false;
    this.network.faults = CALM;
    this.network.heal();
    this.streams.refuseRate = 0;
    this.shareTimes.hungUntilUs = 0;
    this.fences?.heal();
    for (const node of this.nodes) {
      const { faults } = node.disk;
      node.disk.faults = { ...faults, stallRate: 0, syncErrorRate: 0 };
      node.disk.hungUntilUs = 0;
      node.diskLow = false;
      node.disk.space.empty();
      node.pause(false);
      node.start();
    }
    this.upgrade.finish();
  }

  /** Every client must get operations done again. */
  private async serveAll(): Promise<void> {
    const goals = this.clients.map((client) => client.succeeded + 5);
    const served = (): boolean => this.clients.every((client, i) => client.succeeded >= (goals[i] as number));
    const begun = this.sim.nowUs;
    await this.advance(begun + CLUSTER_BOUND_US, served);
    if (!served()) {
      const behind = this.clients
        .filter((client, i) => client.succeeded < (goals[i] as number))
        .map(({ id }) => id);
      throw new Violation(
        "liveness",
        `clients ${behind.join(", ")} get nothing done ${CLUSTER_BOUND_US / 1e6} s after the faults`,
      );
    }
    this.sim.tally.situation("everybody served after the faults");
  }

  private async quiesce(): Promise<void> {
    for (const client of this.clients) client.stopped = true;
    let applied = "nothing";
    let running: string[] = [];
    let full: ClusterNode | undefined;
    let raised = false;
    const deadline = this.sim.nowUs + CLUSTER_BOUND_US;
    while (this.sim.nowUs < deadline) {
      await this.advance(this.sim.nowUs + 500_000);
      const leader = this.leader();
      if (leader === null) continue;
      const members = this.membersOf(leader);
      applied = members.map(({ replica }) => replica?.appliedIndex ?? -1).join();
      const agreed = members.every(({ replica }) => replica?.appliedIndex === leader.appliedIndex);
      running = this.operator.running(leader);
      // A write that found no space may say so a moment after there is room again; the guard's next look ends it.
      full = members.find(({ guard }) => guard?.full);
      raised = this.upgrade.done(leader);
      if (agreed && raised && this.damage.settled && running.length === 0 && full === undefined) {
        this.sim.tally.situation("nodes agree after the faults");
        this.operator.countEnded(leader);
        return;
      }
    }
    if (full !== undefined) throw new Violation("liveness", `${full.name} still holds its disk for full`);
    if (!raised) throw new Violation("liveness", "the cluster level was not raised");
    const lost = this.damage.settled ? "" : "; a lost disk was not replaced";
    if (running.length > 0) throw new Violation("liveness", `${running.join(", ")} at the end`);
    throw new Violation("liveness", `the nodes have applied ${applied} and do not agree${lost}`);
  }

  /** No client waits any more for a response to what it asked before the faults ended. */
  private async endCalls(healedUs: number): Promise<void> {
    const { calls } = this.population;
    if (!calls.ended) await this.advance(healedUs + CALLS_BOUND_US, () => calls.ended);
    calls.check(this.sim.nowUs - healedUs);
  }

  /** The nodes of the present configuration; one that was removed does not count, whether it knows of that or not. */
  private membersOf(leader: ReplicaNode): ClusterNode[] {
    const { voters, votersOutgoing, learners } = leader.raft.status().config;
    const ids = new Set([...voters, ...votersOutgoing, ...learners]);
    if (votersOutgoing.length > 0) throw new Violation("liveness", "the configuration is still joint");
    return this.nodes.filter(({ id }) => ids.has(id));
  }
}
