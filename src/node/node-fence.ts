import type { CoordinatorDeps } from "../coordinator/index.js";
import type { LeaseKeeper } from "../filenode/lease/lease-keeper.js";
import { SelfFence } from "../filenode/lease/self-fence.js";
import type { Replica } from "../replica/api.js";
import type { Runtime } from "../runtime/index.js";
import type { NodeConfig } from "./config.js";
import { fenceCommand } from "../fence/command.js";
import { hostsOf, mountOf, storageFenceOf, wantsRemounts } from "./configured-fence.js";
import { Evictions } from "../fence/evictions.js";
import { Launcher } from "../fence/launcher.js";
import { isInContainer, OwnMounts } from "../fence/own-mounts.js";
import { closeMonitorConnections } from "../fence/monitor-connections.js";
import { HostRemounts, type MountedShare } from "../fence/host-remounts.js";
import { restReason } from "../fence/rest.js";
import { isSilent } from "../fence/silence.js";
import { SilentHosts } from "../fence/silent-hosts.js";
import type { StorageFence } from "../fence/storage-fence.js";
import { isWithin } from "../runtime/is-within.js";
import { sleep } from "../runtime/wait.js";
import { type Condition, conditionIf } from "../wire/conditions.js";

const RETRY_MS = 500;

/** The dependencies of a node's fence. */
interface FenceParts {
  readonly config: NodeConfig;
  readonly runtime: Runtime;
  readonly replica: Replica;
}

/** The fence that runs a program, with all that the roles of a node need for it. Null: the configuration has none. */
export function nodeFence(parts: FenceParts, labels: Record<string, string>): NodeFence | null {
  const { command, ceph, gluster } = parts.config.fence;
  return (command ?? ceph ?? gluster) === undefined ? null : new NodeFence(parts, labels);
}

/**
 * Connects the parts of fencing in one node: the leader's evictions, the node's own mounts and their return, and the
 * conditions under which its next incarnation may register.
 */
export class NodeFence {
  readonly forCoordinator: Pick<
    CoordinatorDeps,
    "fence" | "fenceBegan" | "unfence" | "stopOwn" | "lacksMount"
  >;
  /** Null without the file node's role. */
  lease: LeaseKeeper | null = null;
  /** Whether the file node has a share open, and fit to be served. */
  serves: (share: string) => boolean = () => false;
  private readonly launcher = new Launcher();
  private readonly selfFence: SelfFence;
  private readonly evictions: Evictions | null;
  private readonly mounts: OwnMounts | null;
  private readonly storage: StorageFence | null;
  private readonly silentHosts: SilentHosts | null;
  /** Null on a host that does not mount its storage again. */
  private readonly remounts: HostRemounts | null = null;
  /** Failed fsyncs for which the storage has yet to confirm an eviction. */
  private unexplainedSyncs = 0;
  private isClosed = false;

  constructor(
    private readonly parts: FenceParts,
    labels: Record<string, string>,
  ) {
    const { config, runtime, replica } = parts;
    const { run } = this.launcher;
    const selfFence = new SelfFence(runtime.scheduler, () => this.lease);
    const storage = storageFenceOf(config, run);
    storage?.start?.({ runtime, isSilent, closeMonitorConnections });
    const serving = () => selfFence.serving;
    this.selfFence = selfFence;
    this.evictions = storage && new Evictions(storage, () => replica.state);
    // A container's address falls silent when its node stops, although its host and the mount live.
    this.silentHosts =
      storage?.ownClients && !isInContainer(process.env)
        ? new SilentHosts({ runtime, replica, storage, isSilent, leaseMs: config.options.leaseMs })
        : null;
    const [node, hosts] = [config.name, hostsOf(config)];
    const adopt = async (point: string, identity: string) =>
      (await this.remounts?.adopt(point, identity)) ?? false;
    const shares = () => config.shares.map(({ name }) => name);
    this.storage = storage;
    this.mounts =
      storage &&
      new OwnMounts({ node, hosts, runtime, replica, storage, labels, serving, shares, mountOf, adopt });
    const { command = [], commandTimeoutMs: timeoutMs } = config.fence;
    this.forCoordinator = {
      fence: this.evictions?.fence ?? fenceCommand({ command, timeoutMs, log: runtime.log, run }),
      fenceBegan: this.evictions?.began,
      unfence: this.evictions?.unfence,
      stopOwn: (incarnation) => selfFence.stop(incarnation),
      lacksMount: () => this.lacksMount,
    };
    if (storage !== null && wantsRemounts(config))
      this.remounts = new HostRemounts({
        runtime,
        storage,
        run,
        data: config.data,
        shares: () => this.mountedShares,
        isStalled: () => this.lease?.isStalled ?? false,
        wasFenced: (point) => this.mounts?.evictionOf(point) !== undefined,
      });
  }

  /**
   * An fsync on a share has failed with EIO, and `exit` ends the process. Linux's CephFS client also returns that after an
   * eviction, which must not cost the node its vote. So on CephFS only the incarnation ends, until Ceph has said which it is.
   */
  async syncFailed(share: string, exit: () => void): Promise<void> {
    const clients = this.storage?.ownClients;
    const identities = this.mounts?.identitiesOf(share) ?? [];
    if (clients === undefined) return exit();
    this.unexplainedSyncs++;
    this.lease?.remounted();
    for (; !this.isClosed; await sleep(this.parts.runtime.scheduler, RETRY_MS)) {
      const evicted = await Promise.all(identities.map((each) => clients.isEvicted(each))).catch(() => null);
      if (evicted !== null) return evicted.includes(true) ? void this.unexplainedSyncs-- : exit();
    }
  }

  /** For the gates of the shares to count in. */
  get changes(): SelfFence["changes"] {
    return this.selfFence.changes;
  }

  async opened(share: string, path: string): Promise<void> {
    await this.mounts?.opened(share, path);
  }

  async beforeNextIncarnation(): Promise<void> {
    for (; ; await sleep(this.parts.runtime.scheduler, RETRY_MS)) {
      await this.selfFence.beforeNextIncarnation();
      if (this.unexplainedSyncs === 0 && this.rest === "") break;
      if (this.isClosed) throw new Error("the node is stopping");
    }
    this.mounts?.nextIncarnation();
  }

  conditions(): Condition[] {
    const ofOthers = this.parts.replica.leader().isLeader ? this.evictions?.conditions() : undefined;
    return [
      ...(this.remounts?.conditions() ?? []),
      ...conditionIf("NODE_RESTING", this.rest),
      ...(this.mounts?.conditions(this.awaitingOperator) ?? []),
      ...(ofOthers ?? []),
    ];
  }

  /**
   * Whether this node could not take a fenced node's sessions. One that lacks only some of its mounts still can while it has its
   * lease, as when a second file system is down for all hosts.
   */
  private get lacksMount(): boolean {
    const lacks = this.remounts?.lacks ?? "none";
    return lacks === "all" || (lacks === "some" && this.isOut) || this.awaitingOperator.length > 0;
  }

  /** The evicted mounts that keep this node from serving, and that the host does not mount again. */
  private get awaitingOperator(): (string | undefined)[] {
    const { mounts, remounts } = this;
    if (mounts === null || !this.isOut) return [];
    return mounts.awaitingOperator((point) => remounts?.restores(point) ?? false);
  }

  private get mountedShares(): MountedShare[] {
    return this.parts.config.shares.map(({ name, path }) => {
      const point = this.mounts?.pointOf(name) ?? path;
      return { path: isWithin(point, path) ? path : point, isServed: this.serves(name) };
    });
  }

  private get isOut(): boolean {
    return this.lease !== null && this.lease.leftMs() <= 0 && this.lease.withheld !== "";
  }

  /** A host that an operator has mounted again does not rest. */
  private get rest(): string {
    const { config, runtime, replica } = this.parts;
    if (!this.remounts?.hasUnit) return "";
    return restReason(replica.state, config.name, config.fence.restMs, runtime.clock.wallMs());
  }

  close(): void {
    this.isClosed = true;
    this.remounts?.stop();
    this.silentHosts?.stop();
    this.selfFence.close();
    this.launcher.close();
  }
}
