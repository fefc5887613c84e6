import type { Mount } from "../../vfs/shares/mounts.js";
import type { Replica } from "../../replica/api.js";
import type { Runtime } from "../../runtime/index.js";
import { sleep } from "../../runtime/wait.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { evictIfCrashed } from "./crashed-mount.js";
import { labelOf, lastEviction } from "./evictions.js";
import { type StorageFence, Unfenceable } from "./storage-fence.js";

/** What the mounts of a node stand on. */
export interface OwnMountsEnv {
  readonly node: string;
  readonly runtime: Runtime;
  readonly replica: Pick<Replica, "state" | "appliedIndex" | "propose">;
  readonly storage: StorageFence;
  /** Those with which the node registers; changed in place. */
  readonly labels: Record<string, string>;
  /** The incarnation that serves or is about to; zero: none does, and the next registers with `labels`. */
  serving(): number;
  mountOf(path: string): Promise<Mount | null>;
}

const RETRY_MS = 200;
const CHECK_AGAIN_MS = 10_000;

/** A node's side of a built-in fence: nothing is served from a mount before the log knows how to evict it. */
export class OwnMounts {
  private readonly current = new Map<string, { readonly identity: string; readonly point: string }>();
  private readonly troubles = new Map<string, string>();
  private checked: "no" | "running" | "yes" = "no";
  private checkAtMs = -Infinity;
  /** What had been applied when a mount last answered. */
  private workedRevision = 0;

  constructor(private readonly env: OwnMountsEnv) {}

  /** A share's path was opened, perhaps on a new mount. */
  async opened(share: string, path: string): Promise<void> {
    const { storage, labels, replica } = this.env;
    const label = labelOf(storage, share);
    const revision = replica.appliedIndex;
    const mount = await this.env.mountOf(path);
    try {
      const identity = await storage.identify(path, mount);
      const isNew = !this.isCurrent(identity);
      this.current.set(label, { identity, point: mount?.point ?? path });
      if (isNew && storage.kind === "ceph") this.watch(path, identity);
      // Descriptors on a mount that was replaced can still write.
      const all = new Set([...(labels[label]?.split(" ") ?? []), identity]);
      while ([...all].join(" ").length > limits.labelBytesMax) all.delete([...all][0] ?? "");
      labels[label] = [...all].join(" ");
      this.trouble(share, "");
      this.workedRevision = revision;
      this.check(identity);
    } catch (error) {
      // A node that could not be fenced from its start serves, and says so. One that could must not go on with another mount.
      if (!(error instanceof Unfenceable) || this.current.has(label)) throw error;
      this.trouble(
        share,
        `${this.env.node} could not be fenced, so its sessions would wait for it: ${error.message}`,
      );
    }
    await this.publish(label);
  }

  /** No descriptor of the former incarnation is open any more. */
  nextIncarnation(): void {
    for (const [label, { identity }] of this.current) this.env.labels[label] = identity;
  }

  /** For `status`. `isOut`: the node serves nothing at present. */
  problems(isOut: boolean): string[] {
    const { node, replica } = this.env;
    const problems = [...this.troubles.values()];
    const eviction = isOut ? lastEviction(replica.state, node) : undefined;
    if (Number(eviction?.revision ?? 0) <= this.workedRevision) return problems;
    const points = new Set([...this.current.values()].map(({ point }) => quoted(point)));
    const commands = [...points].map((point) => `umount -l ${point}; mount ${point}`).join("; ");
    return [
      `its mount was evicted (failover ${eviction?.id}); on ${node}: ${commands || "mount -a"}`,
      ...problems,
    ];
  }

  private isCurrent(identity: string): boolean {
    return [...this.current.values()].some((mount) => mount.identity === identity);
  }

  private watch(path: string, identity: string): void {
    const { storage, runtime } = this.env;
    evictIfCrashed(storage, runtime, { path, identity, isCurrent: () => this.isCurrent(identity) }).catch(
      (error: unknown) =>
        runtime.log.warn(
          { identity, error: String(error) },
          "this mount will not be evicted if the node crashes",
        ),
    );
  }

  private async publish(label: string): Promise<void> {
    const { node, replica, labels, runtime } = this.env;
    for (
      let incarnation;
      (incarnation = this.env.serving()) !== 0;
      await sleep(runtime.scheduler, RETRY_MS)
    ) {
      const record = replica.state.node(node);
      // Its registration is under way, perhaps with the former labels.
      if (record?.incarnation !== incarnation) continue;
      if (record.status !== v1.NodeStatus.NODE_UP || record.labels?.[label] === labels[label]) return;
      if (!(await replica.propose({ registerNode: { node: { ...record, labels } } })).error) return;
    }
  }

  /** In the background, until it has passed once. */
  private check(identity: string): void {
    const { storage, runtime, node } = this.env;
    if (this.checked !== "no" || runtime.clock.monotonicMs() < this.checkAtMs) return;
    this.checked = "running";
    storage.check(identity).then(
      () => {
        this.checked = "yes";
        this.trouble("", "");
        runtime.log.info({ fence: storage.kind, identity }, "the fence works");
      },
      (error: Error) => {
        this.checked = "no";
        this.checkAtMs = runtime.clock.monotonicMs() + CHECK_AGAIN_MS;
        this.trouble("", `${node} could not fence another node: ${error.message}`);
      },
    );
  }

  private trouble(about: string, text: string): void {
    if (text === "") return void this.troubles.delete(about);
    const line = `fence.${this.env.storage.kind}: ${text}`;
    if (!this.troubles.has(about)) {
      this.env.runtime.log.error({ why: text }, "the fence cannot work");
      process.stderr.write(`holdfast: ${line}\n`);
    }
    this.troubles.set(about, line);
  }
}

function quoted(path: string): string {
  return /^[\w@%+=:,./-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`;
}
