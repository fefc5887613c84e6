import type { Mount } from "../vfs/shares/mounts.js";
import type { Replica } from "../replica/api.js";
import type { Runtime } from "../runtime/index.js";
import { sleep } from "../runtime/wait.js";
import { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { quoted } from "../wire/shell.js";
import { layoutLines } from "./colocation.js";
import { evictIfCrashed } from "./crashed-mount.js";
import { evictionsOf, labelOf } from "./evictions.js";
import { type StorageFence, Unfenceable } from "./storage-fence.js";
import { type Condition, condition } from "../wire/conditions.js";

/** The dependencies of `OwnMounts`. */
export interface OwnMountsEnv {
  readonly node: string;
  readonly runtime: Runtime;
  readonly replica: Pick<Replica, "state" | "appliedIndex" | "propose">;
  readonly storage: StorageFence;
  /** The addresses or names of the cluster's hosts. */
  readonly hosts: readonly string[];
  /** Those with which the node registers; changed in place. */
  readonly labels: Record<string, string>;
  /** The incarnation that serves or is about to; zero: none does, and the next registers with `labels`. */
  serving(): number;
  /** The names of the shares that are in force. */
  shares(): readonly string[];
  mountOf(path: string): Promise<Mount | null>;
  /** Awaited before anything is served from a mount; if it rejects, nothing is. True: the host replaces this mount by itself. */
  adopt(point: string, identity: string): Promise<boolean>;
}

const RETRY_MS = 200;
/** What fails or warns is tried again, so that `status` follows an operator's repair. */
const AFTER_FAILURE_MS = 10_000;
const AFTER_WARNING_MS = 60_000;
/** Storage on the cluster's hosts may lose a standby or gain a client at any time. */
const AFTER_NOTE_MS = 600_000;

/** Kubernetes, podman and deploy/Dockerfile set these variables; a service of systemd has neither. */
export const isInContainer = (env: NodeJS.ProcessEnv): boolean =>
  Boolean(env["KUBERNETES_SERVICE_HOST"] || env["container"]);

/** A container cannot mount. */
function containerCure(node: string, env: NodeJS.ProcessEnv): string | null {
  if (env["KUBERNETES_SERVICE_HOST"])
    return `delete the pod of ${node}, and every other pod on its host that uses the volume: a restarted container gets the same mount`;
  if (isInContainer(env))
    return `stop the containers of ${node} and its watchdog, mount the storage again on their host, and start them`;
  return null;
}

/** A node's side of a built-in fence: nothing is served from a mount before the log knows how to evict it. */
export class OwnMounts {
  private readonly current = new Map<string, { readonly identity: string; readonly point: string }>();
  private readonly troubles = new Map<string, string>();
  /** By share: the latest call of `opened`. */
  private readonly openings = new Map<string, symbol>();
  private isChecking = false;
  /** Why the fence works only slowly, or not for good. */
  private warnings: readonly string[] = [];
  /** The pause to expect, if the storage runs on the cluster's hosts. */
  private notes: readonly string[] = [];
  /** By mount point: what had been applied when its mount last responded. */
  private readonly workedRevisions = new Map<string, number>();

  constructor(private readonly env: OwnMountsEnv) {}

  /** A share's path was opened, perhaps on a new mount. */
  async opened(share: string, path: string): Promise<void> {
    const opening = Symbol(share);
    this.openings.set(share, opening);
    const revision = this.env.replica.appliedIndex;
    const mount = await this.env.mountOf(path);
    const isSettled = async () => this.openings.get(share) !== opening || this.register(share, path, mount);
    if (await this.register(share, path, mount)) this.workedRevisions.set(mount?.point ?? path, revision);
    // At boot, glusterd may come up after the mount.
    else this.repeat(async () => ((await isSettled()) ? null : AFTER_FAILURE_MS), AFTER_FAILURE_MS);
  }

  /** False: the mount cannot be fenced. */
  private async register(share: string, path: string, mount: Mount | null): Promise<boolean> {
    const { storage, labels } = this.env;
    const label = labelOf(storage, share);
    try {
      const identity = await storage.identify(path, mount);
      const isAutomatic = await this.env.adopt(mount?.point ?? path, identity);
      const isNew = !this.isCurrent(identity);
      this.current.set(label, { identity, point: mount?.point ?? path });
      if (isNew && !isAutomatic && storage.kind === "ceph") this.watch(path, identity);
      // Descriptors on a mount that was replaced can still write.
      const all = new Set([...(labels[label]?.split(" ") ?? []), identity]);
      while ([...all].join(" ").length > limits.labelBytesMax) all.delete([...all][0] ?? "");
      labels[label] = [...all].join(" ");
      this.trouble(share, "");
      if (!this.isChecking) this.repeat(() => this.check(label), 0);
      this.isChecking = true;
    } catch (error) {
      // A node that could not be fenced from its start serves, and says so. One that could must not go on with another mount.
      if (!(error instanceof Unfenceable) || this.current.has(label)) throw error;
      this.trouble(
        share,
        `${this.env.node} could not be fenced, so its sessions would wait for it: ${error.message}`,
      );
    }
    await this.publish(label);
    return this.current.has(label);
  }

  /** No descriptor of the former incarnation is open any more. */
  nextIncarnation(): void {
    for (const [label, { identity }] of this.current) this.env.labels[label] = identity;
  }

  /** The mount point from which a share was last served; undefined if it has not been. */
  pointOf(share: string): string | undefined {
    return this.current.get(labelOf(this.env.storage, share))?.point;
  }

  /** The fence that has evicted this mount since it last worked. */
  evictionOf(point = ""): v1.IFailoverRecord | undefined {
    const [latest] = evictionsOf(this.env.replica.state, this.env.node);
    return Number(latest?.revision ?? 0) > (this.workedRevisions.get(point) ?? 0) ? latest : undefined;
  }

  /**
   * The points of the shares' mounts that a fence has evicted, and that wait for an operator. A process that has served no share
   * yet knows no point, and has undefined for it.
   */
  awaitingOperator(isAutomatic: (point?: string) => boolean): (string | undefined)[] {
    const points = new Set(this.env.shares().flatMap((share) => this.pointOf(share) ?? []));
    return (points.size > 0 ? [...points] : [undefined]).filter(
      (point) => !isAutomatic(point) && this.evictionOf(point) !== undefined,
    );
  }

  /** The mounts on which this incarnation may have descriptors of a share. */
  identitiesOf(share: string): string[] {
    return this.env.labels[labelOf(this.env.storage, share)]?.split(" ") ?? [];
  }

  /** `evicted`: those of `awaitingOperator` that keep the node from serving. */
  conditions(evicted: readonly (string | undefined)[]): Condition[] {
    const { node } = this.env;
    const found = [
      ...[...this.troubles.values()].map((text) => condition("FENCE_UNUSABLE", text)),
      ...this.warnings.map((text) => condition("FENCE_LIMITED", text)),
      ...this.notes.map((text) => condition("STORAGE_COLOCATED", text)),
    ];
    const eviction = evicted.length === 0 ? undefined : this.evictionOf(evicted[0]);
    if (eviction === undefined) return found;
    // A mount comes after those above it.
    const points = evicted.flatMap((point) => point ?? []).sort();
    // With -f, calls that hang in the old mount end. The node waits for them before it serves again.
    const commands = points
      .map(quoted)
      .map((point) => `umount -fl ${point}; mount ${point}`)
      .join("; ");
    const cure = containerCure(node, process.env) ?? `on ${node}: ${commands || "mount -a"}`;
    return [condition("MOUNT_EVICTED", `its mount was evicted (failover ${eviction.id}); ${cure}`), ...found];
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
      // Its registration is in progress, perhaps with the former labels.
      if (record?.incarnation !== incarnation) continue;
      if (record.status !== v1.NodeStatus.NODE_UP || record.labels?.[label] === labels[label]) return;
      if (!(await replica.propose({ registerNode: { node: { ...record, labels } } })).error) return;
    }
  }

  /** Resolves with when to check again. */
  private async check(label: string): Promise<number | null> {
    const { storage, runtime, node, hosts } = this.env;
    const identity = this.current.get(label)?.identity ?? "";
    try {
      const named = (text: string) => `fence.${storage.kind}: ${text}`;
      const ofFence = await storage.check(identity);
      const layout = await layoutLines(storage.layout(identity, hosts));
      const warnings = [...ofFence, ...layout.warnings].map(named);
      for (const why of warnings)
        if (!this.warnings.includes(why)) runtime.log.warn({ why }, "the fence is limited");
      if (this.warnings.length + this.notes.length === 0)
        runtime.log.info({ fence: storage.kind, identity }, "the fence works");
      this.warnings = warnings;
      this.notes = layout.notes.map(named);
      this.trouble("", "");
      if (warnings.length > 0) return AFTER_WARNING_MS;
      return this.notes.length > 0 ? AFTER_NOTE_MS : null;
    } catch (error) {
      this.trouble("", `${node} could not fence another node: ${(error as Error).message}`);
      return AFTER_FAILURE_MS;
    }
  }

  /** In the background, until `step` resolves with null, or rejects. */
  private repeat(step: () => Promise<number | null>, firstMs: number): void {
    const { scheduler, log } = this.env.runtime;
    void (async () => {
      for (let waitMs: number | null = firstMs; waitMs !== null; waitMs = await step())
        await sleep(scheduler, waitMs);
    })().catch((error: unknown) => log.warn({ error: String(error) }, "the fence was not checked again"));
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
