import type { Runtime } from "../runtime/api.js";
import { isWithin } from "../runtime/is-within.js";
import { every } from "../runtime/wait.js";
import { isSameClient, type StorageFence } from "./storage-fence.js";

/** A client of the storage from which this node has served. */
export interface StorageClient {
  /** As `StorageFence.identify` returned it. */
  readonly identity: string;
  /** The id of its mount; empty once another client has taken its place. */
  readonly mountId: string;
}

/** A place at which this host mounts the storage. */
export interface MountPoint {
  readonly path: string;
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
  /** Those of the host's other mount points. */
  others(): readonly Remounts[];
  /** False while no share needs this mount. */
  isInUse(): boolean;
  /** Whether a share hangs or fails here. */
  isStalled(): boolean;
  /** Whether the log has a fence of this node since its mount last worked. */
  wasFenced(): boolean;
}

const CHECK_EVERY_MS = 1_000;
/** A query starts the storage's program. A short stall is usually another host's fence, which that would slow down. */
const QUERY_EVERY_MS = 4_000;

/**
 * Gets one of this host's mounts back when it is missing, has ended or was evicted.
 *
 * A forced unmount ends the calls that hang in a mount, although their writes may still be on their way. The node would then
 * confirm its stop, and those writes would land on those of its heir. So a mount that only hangs is left alone, and every former
 * client is evicted before the next mount is made. That also frees the files which the client of an earlier boot still holds.
 *
 * The unmount also detaches the mounts below this one. Each of them is then missing, and returns in the same way.
 *
 * The owner calls `adopt` before it serves from a mount, and must not serve if that rejects.
 */
export class Remounts {
  /** Why this point has no usable mount; empty if it has one. */
  cause = "";
  /** Why the latest attempt to mount again has failed. */
  failure = "";
  readonly stop: () => void;
  private readonly evicted = new Set<string>();
  /** The client of the present mount, as of the latest check. */
  private current: StorageClient | undefined;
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

  get path(): string {
    return this.env.point.path;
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
    this.current = current;
    if (!this.env.isInUse()) this.cause = "";
    else this.cause = mountId === null ? "its storage is not mounted" : await this.diagnose(current);
    if (this.cause !== "") return this.replace(mountId, clients);
    this.failure = "";
    // If this fails, the storage's own timeout frees the client's files.
    for (const former of clients.filter((client) => client !== current))
      try {
        if (!this.servesElsewhere(former)) await this.evict(former);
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
    for (const client of clients)
      if (mountId !== null || !this.servesElsewhere(client)) await this.evict(client);
    // The way to this point leads through the mounts above it, whose replacement would detach the new mount.
    if (this.env.others().some(({ path, cause }) => cause !== "" && isWithin(path, point.path))) return;
    this.isReplacing = true;
    try {
      // An operator, or systemd at boot, may have mounted meanwhile.
      if ((await point.mountId()) !== mountId || point.clients !== clients) return;
      await point.remount();
      await this.forget(clients);
      runtime.log.warn({ point: point.path, cause: this.cause }, "the storage was mounted again");
      this.cause = "";
    } finally {
      this.isReplacing = false;
    }
  }

  /** The kernel makes one client of the CephFS mounts that have the same key and options. */
  private servesElsewhere({ identity }: StorageClient): boolean {
    return this.env
      .others()
      .some(({ current, cause }) => cause === "" && current && isSameClient(current.identity, identity));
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
