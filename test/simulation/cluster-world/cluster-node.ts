import type { CoordinatorConfig } from "../../../src/coordinator/config.js";
import { coordinatorDefaults } from "../../../src/coordinator/index.js";
import type { Transfers } from "../../../src/coordinator/transfers.js";
import type { FileNodeOptions } from "../../../src/filenode/core.js";
import {
  type CoordinatorRole,
  fileNodeWiring,
  wireCoordinator,
  wireLease,
} from "../../../src/node/wiring.js";
import { EFFECTS_DIRECTORY } from "../../../src/vfs/paths.js";
import { createFileNode, type FileNodeImpl } from "../../../src/filenode/file-node.js";
import type { HeartbeatNetwork, LeaseKeeper } from "../../../src/filenode/lease/lease-keeper.js";
import { SelfFence } from "../../../src/filenode/lease/self-fence.js";
import type { Vfs } from "../../../src/vfs/api.js";
import { shareGate, ShareRoot } from "../../../src/vfs/share-gate.js";
import type { Coordinator } from "../../../src/coordinator/index.js";
import type { Log, Runtime } from "../../../src/runtime/api.js";
import { createReplica, type ReplicaConfig, replicaDefaults } from "../../../src/replica/index.js";
import type { ReplicaNode } from "../../../src/replica/replica.js";
import { createStateMachine, EventKind, NEWEST_LEVEL, type StateMachine } from "../../../src/state/index.js";
import { NODE_EXIT, NodeExitError } from "../../../src/runtime/exit-codes.js";
import { claimStorage } from "../../../src/node/open-storage.js";
import { loadExit, rejectedExit, replicaExit, storageExit } from "../../../src/node/storage-exits.js";
import { DiskGuard, isDamage, type NodeStorage, type StoreKind } from "../../../src/storage/index.js";
import type { v1 } from "../../../src/wire/index.js";
import type { LogOracle } from "../log-oracle/index.js";
import type { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import {
  SimClock,
  SimDisk,
  type SimNetwork,
  type SimPeerNetwork,
  SimProcess,
  type Simulation,
} from "../../../src/testing/sim/index.js";
import { JournalDisk } from "../../../src/testing/sim/journal-disk.js";
import type { AdmitPeer } from "../../../src/transport/handshake.js";
import type { Introductions, PeerEvents, Transport } from "../../../src/transport/api.js";
import { Watchdogs } from "./watchdogs.js";
import type { Fences } from "./fences.js";
import { smbListener } from "./smb-listener.js";
import { type HeldWrites, type InKernel, type ShareTimes, processVfs } from "./sim-vfs.js";
import type { SimStreams } from "./stream-network.js";

/** What the nodes of one cluster share. */
export interface ClusterParts {
  readonly sim: Simulation;
  /** What the nodes store their data in; the journal unless it says otherwise. */
  readonly store?: StoreKind;
  readonly network: SimNetwork<() => void>;
  readonly peers: SimPeerNetwork;
  readonly streams: SimStreams;
  readonly share: MemoryShare;
  readonly shareTimes: ShareTimes;
  readonly members: readonly v1.IMemberRecord[];
  readonly replica: Partial<ReplicaConfig>;
  /** Shares beside "demo", each a directory of its own. */
  readonly moreShares?: readonly { readonly record: v1.IShareRecord; readonly share: MemoryShare }[];
  /** Sees every command that any node applies; see `LogOracle`. */
  readonly oracle?: LogOracle;
  node(name: string): ClusterNode | undefined;
  /**
   * Nodes remember the disks of their peers and reject another one under the same identity. It costs a write at each
   * first meeting; where no disk is ever exchanged it would find nothing.
   */
  readonly remembersDisks?: boolean;
  /** True: a blocked direction spares the responses to heartbeats, whose connection was dialled the other way. */
  readonly cutsOneConnection?: boolean;
  readonly watchdogs?: Watchdogs;
  /** Null or absent: the cluster has no fence. */
  readonly fences?: Pick<Fences, "comparesStalls" | "fence" | "mountOf" | "takenOver" | "watch"> | null;
  /** An incarnation of a node is declared down. */
  declaredDown?(name: string, incarnation: number): void;
  /** A node's process ended by itself, with one of `NODE_EXIT`. */
  died(node: ClusterNode, reason: string, exitCode: number): void;
  /** A node hands a change of a client's file to the kernel while it holds no lease. */
  changedWithoutLease(node: ClusterNode, operation: string, path: string): void;
}

/** Sizes that fit a simulated node, which writes little. */
const GUARDED = {
  reserveBytes: 256 * 1024,
  fullBytes: 512 * 1024,
  intervalMs: 1_000,
};

/** Where a node is reached. */
export function addressOf(id: number): string {
  return `10.0.0.${id}:7401`;
}

export function memberOf(raftId: number): v1.IMemberRecord {
  return { raftId, name: `n${raftId}`, incarnation: 1, grpcAddress: addressOf(raftId) };
}

/** One node with both roles: disk, clock, and a process that comes and goes. */
export class ClusterNode {
  readonly name: string;
  disk: SimDisk;
  readonly clock: SimClock;
  life = 0;
  process: SimProcess | null = null;
  replica: ReplicaNode | null = null;
  coordinator: Coordinator | null = null;
  lease: LeaseKeeper | null = null;
  transfers: Transfers | null = null;
  machine: StateMachine | null = null;
  diskLow = false;
  /** What its kernel keeps back: outlives the process that wrote it. */
  heldWrites: HeldWrites | null = null;
  /** Watches the disk of the present process; it declares a full one before or after a write has failed. */
  guard: DiskGuard | null = null;
  paused = false;
  /** Nodes of one cluster may differ in it. */
  private readonly defersCommits: boolean;
  /** Of the present process, for its watchdog. */
  private secret: Uint8Array | null = null;
  private inKernel: InKernel = { changes: 0 };
  /** The newest cluster version that its program can apply; a process that runs keeps what it was started with. */
  newestLevel = NEWEST_LEVEL;
  /** Removed from the members, and stopped for good. */
  retired = false;
  /** It ended with a code that asks for a person: its supervisor does not start it again. */
  condemned = false;
  /** Where its processes differ from the defaults. */
  protected readonly coordinatorConfig: Partial<CoordinatorConfig> = {};
  protected readonly fileNodeOptions: Partial<FileNodeOptions> = { delegateAfter: 2 };
  protected readonly log: Log | undefined;

  constructor(
    readonly id: number,
    protected readonly parts: ClusterParts,
    rate: number,
    /** It is added to a cluster that is there: it starts with no members, and gets them by a snapshot. */
    private readonly joins = false,
  ) {
    const { sim } = parts;
    this.name = `n${id}`;
    this.disk = this.newDisk(`disk ${id}`);
    this.clock = new SimClock(sim, rate, 1_000 * id);
    this.defersCommits = !sim.seeds.stream(`commit policy ${id}`).chance(0.15);
  }

  private newDisk(stream: string): SimDisk {
    const { sim, store } = this.parts;
    return new (store === "rocksdb" ? SimDisk : JournalDisk)(sim, sim.seeds.stream(stream));
  }

  /** Leaves an empty disk in the place of this one; answers what mounts it again. The process has to be gone. */
  unmount(): () => void {
    const { disk } = this;
    this.disk = this.newDisk(`no disk ${this.id}`);
    this.disk.faults = disk.faults;
    return () => {
      this.disk = disk;
    };
  }

  get running(): boolean {
    return this.process !== null;
  }

  /** Starts a process; what goes wrong on the way ends it. */
  start(): void {
    if (this.process !== null || this.retired || this.condemned) return;
    this.life++;
    const { sim } = this.parts;
    const process = new SimProcess(
      sim,
      this.clock,
      sim.seeds.stream(`process ${this.id}.${this.life}`),
      this.log,
    );
    this.process = process;
    this.secret = this.parts.watchdogs?.secretFor(this) ?? null;
    this.inKernel = { changes: 0 };
    this.boot(process).catch((error: unknown) => this.ended(process, error));
  }

  private ended(process: SimProcess, error: unknown): void {
    if (!process.alive) return;
    const code = error instanceof NodeExitError ? error.exitCode : NODE_EXIT.failed;
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.parts.died(this, text, code);
  }

  /** As `openNodeStorage` does it, on the simulated disk. */
  private async openStorage(process: SimProcess, runtime: Runtime, guard: DiskGuard): Promise<NodeStorage> {
    const { parts, name, id } = this;
    try {
      const kv = this.disk.store({
        bind: (run) => process.bind(run),
        scheduler: runtime.scheduler,
        makeRoom: () => guard.ranOut(),
      });
      const initialMembers = this.joins ? null : parts.members.map(({ raftId }) => raftId ?? 0);
      return await claimStorage(kv, runtime, { clusterId: "sim", name, raftId: id }, initialMembers);
    } catch (thrown) {
      throw storageExit(name, thrown);
    }
  }

  /** As `startReplica` does it, over simulated links. */
  private peerLinks(
    process: SimProcess,
    storage: NodeStorage,
    events: PeerEvents,
    introductions: Introductions,
  ): Transport {
    const { parts } = this;
    const { identity } = storage;
    if (identity === null) throw new Error("invariant: the storage was initialised");
    const known: PeerEvents = {
      onFrames: (from, frames) => events.onFrames(from, frames),
      onConnected: (peer) => events.onConnected(peer),
      onDisconnected: (peer, reason) => events.onDisconnected(peer, reason),
      onSnapshot: (from, first) => events.onSnapshot(from, first),
      onRefused: (peer, rejection, here) => events.onRefused?.(peer, rejection, here),
    };
    const admit: AdmitPeer = parts.remembersDisks ? (said) => storage.admitPeer(said) : () => null;
    return parts.peers.join(this.id, this.life, process, known, {
      self: { ...identity, introductions },
      admit,
    });
  }

  private async boot(process: SimProcess): Promise<void> {
    const { parts, name, id } = this;
    const runtime = process.runtime();
    const guard = this.guardDisk(runtime);
    // Before the database: with a full disk it opens on what was set aside.
    await guard.start();
    const storage = await this.openStorage(process, runtime, guard);
    storage.onFailure((error) => {
      const exitCode = isDamage(error) ? NODE_EXIT.dataDamaged : NODE_EXIT.diskFailed;
      this.ended(process, replicaExit(error.message, exitCode));
    });
    const replica = await createReplica({
      runtime,
      config: {
        ...replicaDefaults,
        raftId: id,
        name,
        clusterId: "sim",
        newestLevel: this.newestLevel,
        initialMembers: parts.members,
        shares: [
          { name: "demo", continuouslyAvailable: true, scaleOut: true },
          ...(parts.moreShares ?? []).map(({ record }) => record),
        ],
        ...parts.replica,
      },
      storage,
      createTransport: (events, introductions) => this.peerLinks(process, storage, events, introductions),
      createStateMachine: () => {
        const machine = createStateMachine();
        this.machine = parts.oracle?.follow(machine) ?? machine;
        return this.machine;
      },
      diskLow: () => this.diskLow || guard.full,
      onFatal: (reason, exitCode) => this.ended(process, replicaExit(reason, exitCode)),
      onExpelled: (rejection) => this.ended(process, rejectedExit(name, name, rejection)),
    }).catch((thrown: unknown) => {
      throw loadExit(name, thrown);
    });
    this.replica = replica;
    const { fences } = parts;
    replica.onEvents((events) => {
      for (const { kind, nodeRecord } of events) {
        const [about, incarnation] = [nodeRecord?.name ?? "", nodeRecord?.incarnation ?? 0];
        if (kind === EventKind.nodeUp) fences?.takenOver(about, incarnation - 1);
        if (kind !== EventKind.nodeDown) continue;
        parts.declaredDown?.(about, incarnation);
        fences?.takenOver(about, incarnation);
      }
    });
    const selfFence = new SelfFence(runtime.scheduler, () => this.lease);
    const role = wireCoordinator({
      runtime,
      replica,
      config: { ...coordinatorDefaults, ...this.coordinatorConfig, raftId: id, name, clusterId: "sim" },
      ...(fences && { fence: (node) => fences.fence(this, node), stopOwn: (own) => selfFence.stop(own) }),
      lacksMount: () => this.lacksMount(),
    });
    const { coordinator } = role;
    this.coordinator = coordinator;
    this.transfers = role.transfers;
    const shares = new Map([["demo", this.vfs(process, parts.share)]]);
    for (const { record, share } of parts.moreShares ?? [])
      shares.set(record.name ?? "", this.vfs(process, share));
    const lease = wireLease(role, {
      network: this.heartbeats(process),
      shares,
      node: { name, grpcAddress: addressOf(id), httpAddress: "", labels: {}, shares: [...shares.keys()] },
      nextIncarnation: (above) =>
        fences
          ? selfFence.beforeNextIncarnation().then(() => storage.nextFileNodeIncarnation(above))
          : storage.nextFileNodeIncarnation(above),
      ...(this.secret === null ? {} : { endDigest: Watchdogs.digest(this.secret) }),
      inUse: () => fileNode.core.sessions.size > 0,
      onRegistered: () => fileNode.start(),
    });
    this.lease = lease;
    if (!fences?.comparesStalls) coordinator.stalledToo = () => false;
    const gated = ([share, vfs]: [string, Vfs]) => {
      const root = new ShareRoot(share).replace(vfs);
      return [share, shareGate(root, undefined, { name, lease, changes: selfFence.changes })] as const;
    };
    const served = fences ? new Map([...fences.watch(this, shares)].map(gated)) : shares;
    const fileNode = createFileNode({
      ...fileNodeWiring(role),
      lease,
      shares: served,
      deferCommits: this.defersCommits,
      ...this.fileNodeOptions,
    });
    await this.serve(process, role, lease, fileNode);
  }

  protected lacksMount(): boolean {
    return false;
  }

  /** Takes clients, and registers. */
  protected async serve(
    process: SimProcess,
    role: CoordinatorRole,
    lease: LeaseKeeper,
    fileNode: FileNodeImpl,
  ): Promise<void> {
    const { parts, id } = this;
    const { name, runtime, replica, witness } = role;
    const smb = smbListener({
      name,
      runtime,
      node: fileNode,
      shares: () => replica.state.cluster().shares ?? [],
    });
    parts.streams.listen(addressOf(id), { node: name, place: id, process, fileNode, witness, smb });
    await lease.start();
  }

  private guardDisk(runtime: Runtime): DiskGuard {
    const guard = new DiskGuard(this.disk.space, runtime, GUARDED);
    const { tally } = this.parts.sim;
    guard.onChange((full) => tally.situation(full ? "disk declared full" : "full disk left without help"));
    this.guard = guard;
    return guard;
  }

  private vfs(process: SimProcess, share: MemoryShare): ReturnType<typeof processVfs> {
    const { sim, shareTimes, fences } = this.parts;
    return processVfs(
      sim,
      sim.seeds.stream(`share ${this.id}.${this.life}`),
      share,
      this.name,
      process,
      fences ? { ...shareTimes, mount: fences.mountOf(this) } : shareTimes,
      (operation, path) => this.changing(operation, path),
      () => this.heldWrites,
      this.inKernel,
    );
  }

  /** No owner touches a file once its lease is over (guarantees.md). Temporary names belong to no owner. */
  private changing(operation: string, path: string): void {
    if (path === EFFECTS_DIRECTORY || path.startsWith(`${EFFECTS_DIRECTORY}/`)) return;
    if (this.lease !== null && this.lease.leftMs() > 0) return;
    this.parts.changedWithoutLease(this, operation, path);
  }

  private heartbeats(process: SimProcess): HeartbeatNetwork {
    const { parts, id } = this;
    let listener: (coordinator: string, response: v1.IHeartbeatResponse) => void = () => undefined;
    return {
      setCoordinators: () => undefined,
      onResponse: (to) => {
        listener = to;
      },
      send: (name, request) => {
        const target = parts.node(name);
        if (target === undefined || !process.alive) return;
        const respond = (): void => {
          const { coordinator, process: server } = target;
          if (coordinator === null || server === null) return;
          server.bind(() => {
            const response = coordinator.heartbeat(request);
            const [from, to] = parts.cutsOneConnection ? [id, target.id] : [target.id, id];
            parts.network.send(
              from,
              to,
              process.bind(() => listener(name, response)),
            );
          })();
        };
        parts.network.send(id, target.id, respond);
      },
    };
  }

  /** The process ends; with the power gone too, unsynced writes are lost, those of the share that lay in its cache too. */
  crash(powerLost: boolean): void {
    if (this.process === null) return;
    this.process.end();
    this.process = null;
    this.parts.streams.listen(addressOf(this.id), null);
    this.replica?.abandon();
    this.replica = null;
    this.coordinator = null;
    this.transfers = null;
    this.guard = null;
    this.lease = null;
    this.machine = null;
    this.paused = false;
    this.disk.crash(powerLost);
    const { secret, inKernel } = this;
    if (!powerLost && secret !== null) this.parts.watchdogs?.ended(this, secret, () => inKernel.changes);
    if (!powerLost) return;
    this.parts.share.loseUnsyncedOf(this.name, this.disk.prng);
    for (const { share } of this.parts.moreShares ?? []) share.loseUnsyncedOf(this.name, this.disk.prng);
  }

  pause(paused: boolean): void {
    if (this.process === null || this.paused === paused) return;
    this.paused = paused;
    this.process.pause(paused);
  }
}
