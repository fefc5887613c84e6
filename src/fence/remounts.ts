import type { Runtime } from "../runtime/api.js";
import { every } from "../runtime/wait.js";
import { isSameClient, type StorageFence } from "./storage-fence.js";

/** A client of the storage from which this node has served. */
export interface StorageClient {
  /** As `StorageFence.identify` returned it. */
  readonly identity: string;
  /** The id of its mount; empty once another client has taken its place. */
  readonly mountId: string;
}

/** The place at which this host mounts the storage. */
export interface MountPoint {
  /** Null if nothing is mounted. It never touches the storage. A later mount may get the id of an earlier one. */
  mountId(): Promise<string | null>;
  /** True if the mount will never work again, as after a crash of its FUSE daemon. False for one that hangs. */
  hasEnded(): Promise<boolean>;
  /** Ends the present mount by force, and mounts the storage. */
  remount(): Promise<void>;
  /** The clients outlast the node's process, and a boot. */
  readonly clients: readonly StorageClient[];
  /** Takes effect at once, and resolves when they are stored. */
  setClients(clients: readonly StorageClient[]): Promise<void>;
}

export interface RemountsEnv {
  readonly runtime: Pick<Runtime, "clock" | "scheduler" | "log">;
  readonly storage: Pick<StorageFence, "ownClients">;
  readonly point: MountPoint;
  /** Whether a share hangs or fails here. */
  isStalled(): boolean;
  /** Whether the log has a fence of this node since its mount last worked. */
  wasFenced(): boolean;
}

const CHECK_EVERY_MS = 1_000;
/** A query starts the storage's program. A short stall is usually another host's fence, which that would slow down. */
const QUERY_EVERY_MS = 4_000;

/**
 * Gets this host's storage back when the mount is missing, has ended or was evicted.
 *
 * A forced unmount ends the calls that hang in a mount, although their writes may still be on their way. The node would then
 * confirm its stop, and those writes would land on those of its heir. So a mount that only hangs is left alone, and every former
 * client is evicted before the next mount is made. That also frees the files which the client of an earlier boot still holds.
 *
 * The owner calls `adopt` before it serves from a mount, and must not serve if that rejects.
 */
export class Remounts {
  /** Why this host has no usable mount; empty if it has one. */
  cause = "";
  /** Why the latest attempt to mount again has failed. */
  failure = "";
  readonly stop: () => void;
  private readonly evicted = new Set<string>();
  private isReplacing = false;
  private queryAtMs = 0;

  constructor(private readonly env: RemountsEnv) {
    this.stop = every(env.runtime.scheduler, CHECK_EVERY_MS, () =>
      this.check().catch((error: Error) => {
        if (error.message !== this.failure)
          env.runtime.log.warn({ error: error.message }, "the storage cannot be mounted again yet");
        this.failure = error.message;
      }),
    );
  }

  async adopt(identity: string): Promise<void> {
    const { point } = this.env;
    const mountId = (await point.mountId()) ?? "";
    if (this.isReplacing) throw new Error("the storage is being mounted again");
    if (point.clients.some((client) => client.identity === identity && client.mountId === mountId)) return;
    const former = point.clients.filter((client) => !isSameClient(client.identity, identity));
    await point.setClients([...former.map((client) => ({ ...client, mountId: "" })), { identity, mountId }]);
  }

  private async check(): Promise<void> {
    const { point } = this.env;
    // A client that is adopted after this line may belong to a later mount than `mountId`.
    const { clients } = point;
    const mountId = await point.mountId();
    const current = clients.find((client) => client.mountId === mountId);
    this.cause = mountId === null ? "its storage is not mounted" : await this.diagnose(current);
    if (this.cause !== "") return this.replace(mountId, clients);
    this.failure = "";
    // If this fails, the storage's own timeout frees the client's files.
    for (const former of clients.filter((client) => client !== current))
      try {
        await this.evict(former);
      } finally {
        await this.forget([former]);
      }
  }

  private async diagnose(current: StorageClient | undefined): Promise<string> {
    const { point, storage, runtime } = this.env;
    const nowMs = runtime.clock.monotonicMs();
    if (!this.env.isStalled()) {
      this.queryAtMs = nowMs + QUERY_EVERY_MS;
      return "";
    }
    if (await point.hasEnded()) return "its mount has ended";
    const isDue = nowMs >= this.queryAtMs || this.cause !== "" || this.env.wasFenced();
    if (current === undefined || !isDue) return "";
    this.queryAtMs = nowMs + QUERY_EVERY_MS;
    return (await storage.ownClients?.isEvicted(current.identity)) ? "its mount was evicted" : "";
  }

  private async replace(mountId: string | null, clients: readonly StorageClient[]): Promise<void> {
    const { point, runtime } = this.env;
    for (const client of clients) await this.evict(client);
    this.isReplacing = true;
    try {
      // An operator, or systemd at boot, may have mounted meanwhile.
      if ((await point.mountId()) !== mountId || point.clients !== clients) return;
      await point.remount();
      await this.forget(clients);
      runtime.log.warn({ cause: this.cause }, "the storage was mounted again");
      this.cause = "";
    } finally {
      this.isReplacing = false;
    }
  }

  private async evict({ identity }: StorageClient): Promise<void> {
    if (!this.evicted.has(identity)) await this.env.storage.ownClients?.evict(identity);
    this.evicted.add(identity);
  }

  private forget(clients: readonly StorageClient[]): Promise<void> {
    const { point } = this.env;
    for (const { identity } of clients) this.evicted.delete(identity);
    return point.setClients(point.clients.filter((client) => !clients.includes(client)));
  }
}
