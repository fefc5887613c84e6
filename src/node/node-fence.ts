import type { CoordinatorDeps } from "../coordinator/index.js";
import type { LeaseKeeper } from "../filenode/lease/lease-keeper.js";
import { SelfFence } from "../filenode/lease/self-fence.js";
import type { Replica } from "../replica/api.js";
import type { Runtime } from "../runtime/index.js";
import type { NodeConfig } from "./config.js";
import { fenceCommand } from "../fence/command.js";
import { hostsOf, mountOf, storageFenceOf } from "./configured-fence.js";
import { Evictions } from "../fence/evictions.js";
import { Launcher } from "../fence/launcher.js";
import { OwnMounts } from "../fence/own-mounts.js";
import { closeMonitorConnections } from "../fence/monitor-connections.js";
import { isSilent } from "../fence/silence.js";

/** What a node's fence stands on. */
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

/** See `nodeFence`. */
export class NodeFence {
  readonly forCoordinator: Pick<CoordinatorDeps, "fence" | "fenceBegan" | "unfence" | "stopOwn">;
  /** Null without the file node's role. */
  lease: LeaseKeeper | null = null;
  private readonly launcher = new Launcher();
  private readonly selfFence: SelfFence;
  private readonly evictions: Evictions | null;
  private readonly mounts: OwnMounts | null;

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
    const [node, hosts] = [config.name, hostsOf(config)];
    this.mounts =
      storage && new OwnMounts({ node, hosts, runtime, replica, storage, labels, serving, mountOf });
    const { command = [], commandTimeoutMs: timeoutMs } = config.fence;
    this.forCoordinator = {
      fence: this.evictions?.fence ?? fenceCommand({ command, timeoutMs, log: runtime.log, run }),
      fenceBegan: this.evictions?.began,
      unfence: this.evictions?.unfence,
      stopOwn: (incarnation) => selfFence.stop(incarnation),
    };
  }

  /** For the gates of the shares to count in. */
  get changes(): SelfFence["changes"] {
    return this.selfFence.changes;
  }

  async opened(share: string, path: string): Promise<void> {
    await this.mounts?.opened(share, path);
  }

  async beforeNextIncarnation(): Promise<void> {
    await this.selfFence.beforeNextIncarnation();
    this.mounts?.nextIncarnation();
  }

  /** For `status`. */
  problems(): string[] {
    const isOut = this.lease !== null && this.lease.leftMs() <= 0 && this.lease.withheld !== "";
    const ofOthers = this.parts.replica.leader().isLeader ? this.evictions?.problems() : undefined;
    return [...(this.mounts?.problems(isOut) ?? []), ...(ofOthers ?? [])];
  }

  /** For `status` too, but the node is healthy all the same. */
  warnings(): readonly string[] {
    return this.mounts?.warnings ?? [];
  }

  notes(): readonly string[] {
    return this.mounts?.notes ?? [];
  }

  close(): void {
    this.selfFence.close();
    this.launcher.close();
  }
}
