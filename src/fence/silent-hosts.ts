import { isFailoverPaused } from "../coordinator/pause.js";
import type { Replica } from "../replica/api.js";
import type { Runtime } from "../runtime/api.js";
import { every } from "../runtime/wait.js";
import { parseAddress } from "../wire/address.js";
import { v1 } from "../wire/index.js";
import { mountsOf, wasEvicted } from "./evictions.js";
import type { Endpoint } from "./silence.js";
import type { StorageFence } from "./storage-fence.js";

export interface SilentHostsEnv {
  readonly runtime: Pick<Runtime, "clock" | "scheduler" | "log">;
  readonly replica: Pick<Replica, "state" | "leader" | "readBarrier">;
  readonly storage: Pick<StorageFence, "kind" | "ownClients" | "hostOf">;
  /** How long a host has to be silent. A host whose node runs is fenced after the same time. */
  readonly leaseMs: number;
  readonly isSilent: (endpoint: Endpoint) => Promise<boolean>;
}

/** What this leader knows of the host of an incarnation that is down. */
interface Watched {
  readonly incarnation: number;
  /** When its mounts may be evicted; null while the host responds. */
  dueMs: number | null;
  isBusy: boolean;
  isEvicted: boolean;
}

const PROBE_EVERY_MS = 500;
const RETRY_MS = 5_000;
const CONFIRM_MS = 500;

/**
 * At the leader: evicts the mounts of a node that is down without a fence, once its host falls silent.
 *
 * A node that has stopped, or whose crash its watchdog has reported, needs no fence. But its mount keeps the capabilities for the
 * files and directories that it used last. If the host is then switched off, other hosts would wait for the MDS's timeout.
 * A host that lives rejects a connection to its stopped node, and keeps its mounts.
 *
 * No session waits for this eviction, and safety does not rest on it. If it hits a host that has just returned, the node there
 * mounts the storage again, as after an eviction by the MDS.
 */
export class SilentHosts {
  readonly stop: () => void;
  private readonly watched = new Map<string, Watched>();

  constructor(private readonly env: SilentHostsEnv) {
    this.stop = every(env.runtime.scheduler, PROBE_EVERY_MS, () => this.review());
  }

  private review(): void {
    const { replica } = this.env;
    if (!replica.leader().ready) return this.watched.clear();
    for (const { name, incarnation } of replica.state.nodes()) {
      const known = this.watched.get(name);
      this.watched.delete(name);
      if (!this.isUnfenced(name, incarnation)) continue;
      const host =
        known?.incarnation === incarnation
          ? known
          : { incarnation, dueMs: null, isBusy: false, isEvicted: false };
      this.watched.set(name, host);
      if (host.isBusy || host.isEvicted) continue;
      host.isBusy = true;
      void this.probe(name, host).finally(() => (host.isBusy = false));
    }
  }

  private async probe(node: string, host: Watched): Promise<void> {
    const { runtime, replica, storage, leaseMs } = this.env;
    const { clock, log } = runtime;
    const record = replica.state.node(node);
    const mounts = mountsOf(storage, record);
    if (!(await this.isHostSilent(record?.grpcAddress ?? "", mounts))) return void (host.dueMs = null);
    host.dueMs ??= clock.monotonicMs() + leaseMs;
    if (clock.monotonicMs() < host.dueMs) return;
    // This member may be the one that is cut off, and its state may lack the node's return.
    const read = await replica.readBarrier(clock.monotonicMs() + CONFIRM_MS).catch(() => null);
    if (read === null || !this.isUnfenced(node, host.incarnation)) return void (host.dueMs = null);
    try {
      await Promise.all(mounts.map(async (mount) => storage.ownClients?.evict(mount)));
      host.isEvicted = true;
      log.warn({ about: node, mounts }, "the mounts of a silent host were evicted");
    } catch (error) {
      host.dueMs = clock.monotonicMs() + RETRY_MS;
      log.warn({ about: node, error: String(error) }, "the mounts of a silent host could not be evicted yet");
    }
  }

  /** The mounts may be in another network than the node. A response in either shows that the host lives. */
  private async isHostSilent(nodeAddress: string, mounts: readonly string[]): Promise<boolean> {
    const { storage, isSilent } = this.env;
    const endpoint = parseAddress(nodeAddress);
    if (!endpoint || mounts.length === 0) return false;
    const hosts = new Set([endpoint.host, ...mounts.flatMap((mount) => storage.hostOf?.(mount) || [])]);
    const silences = [...hosts].map((host) => isSilent({ host, port: endpoint.port }));
    return (await Promise.all(silences)).every(Boolean);
  }

  /** `holdfast pause` announces work on the network, during which a host that lives may be silent. */
  private isUnfenced(node: string, incarnation: number): boolean {
    const { state } = this.env.replica;
    const record = state.node(node);
    if (record?.incarnation !== incarnation || record.status !== v1.NodeStatus.NODE_DOWN) return false;
    return !record.foreign && !isFailoverPaused(state, node) && !wasEvicted(state, node);
  }
}
