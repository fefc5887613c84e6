import type { Runtime } from "../runtime/api.js";
import { isWithin } from "../runtime/is-within.js";
import { sleep } from "../runtime/wait.js";
import { type Condition, condition, conditionIf } from "../wire/conditions.js";
import {
  configuredMountPoints,
  HostMountPoint,
  pointsInUse,
  readMountTable,
  remountProblem,
} from "./mount-point.js";
import { otherMountWarnings } from "./other-mounts.js";
import type { Run } from "./program.js";
import { Remounts } from "./remounts.js";
import type { StorageFence } from "./storage-fence.js";

/** A share as far as its mount is concerned. */
export interface MountedShare {
  /** Its path; or, if a link leads from there to another mount, that mount's point. */
  readonly path: string;
  readonly isServed: boolean;
}

export interface HostRemountsEnv {
  readonly runtime: Runtime;
  readonly storage: StorageFence;
  readonly run: Run;
  /** The node's data directory. */
  readonly data: string;
  shares(): readonly MountedShare[];
  /** Whether the node's lease is in doubt because a share hangs or fails. */
  isStalled(): boolean;
  /** Whether the log has a fence of this node since this mount last worked. */
  wasFenced(point: string): boolean;
}

/** `install` may add the remount unit, or a mount point, while the node runs. */
const REVIEW_MS = 5_000;

/** Keeps one `Remounts` for each mount point that root has listed for the remount unit, and warns of mounts that would not return. */
export class HostRemounts {
  private readonly remounts = new Map<string, Remounts>();
  private listed: readonly string[] = [];
  /** By mount point in use: why the unit could not mount it; empty if it could. The point is empty on a host without the unit. */
  private problems = new Map<string, string>();
  private otherMounts: readonly string[] = [];
  private isStopped = false;

  constructor(private readonly env: HostRemountsEnv) {
    void (async () => {
      for (; !this.isStopped; await sleep(env.runtime.scheduler, REVIEW_MS, "routine")) await this.review();
    })();
  }

  get hasUnit(): boolean {
    return this.listed.length > 0;
  }

  /** Whether this mount needs no operator after a fence. */
  restores(point = this.listed[0] ?? ""): boolean {
    return this.remounts.has(point) && !this.problems.get(point);
  }

  /** How many of the mounts in use are missing, have ended or were evicted. */
  get lacks(): "none" | "some" | "all" {
    const isLacking = this.inUse.map((point) => Boolean(this.remounts.get(point)?.cause));
    return !isLacking.includes(true) ? "none" : isLacking.includes(false) ? "some" : "all";
  }

  /** See `Remounts.adopt`. False: the unit does not know this mount point. */
  async adopt(point: string, identity: string): Promise<boolean> {
    await this.remounts.get(point)?.adopt(identity);
    return this.remounts.has(point);
  }

  conditions(): Condition[] {
    const [first = ""] = this.listed;
    const replaced = [...this.remounts].flatMap(([point, { cause, failure }]) => {
      const text = `${cause}; the host mounts it again${failure && `, so far in vain: ${failure}`}`;
      return conditionIf("REMOUNTING", cause && (point === first ? text : `${point}: ${text}`));
    });
    const ofFirst = this.problems.get(first) ?? "";
    const ofOthers = [...this.problems.values()].filter((text) => text !== "" && text !== ofFirst);
    return [
      ...replaced,
      ...conditionIf("FENCE_LIMITED", ofFirst),
      ...[...ofOthers, ...this.otherMounts].map((text) => condition("MOUNT_WOULD_NOT_RETURN", text)),
    ];
  }

  stop(): void {
    this.isStopped = true;
    for (const remounts of this.remounts.values()) remounts.stop();
  }

  private get sharePaths(): string[] {
    return this.env.shares().map(({ path }) => path);
  }

  private get inUse(): string[] {
    return pointsInUse(this.listed, this.sharePaths);
  }

  private async review(): Promise<void> {
    this.listed = await configuredMountPoints();
    for (const point of this.listed) if (!this.remounts.has(point)) await this.add(point);
    const problems = new Map<string, string>();
    // The check starts programs, so a point that has passed is not checked again.
    for (const point of this.hasUnit ? this.inUse : [""])
      problems.set(point, this.problems.get(point) === "" ? "" : await remountProblem(this.env.run, point));
    this.problems = problems;
    this.otherMounts = otherMountWarnings(await readMountTable(), this.inUse, this.sharePaths);
  }

  private async add(path: string): Promise<void> {
    const { runtime, storage, data } = this.env;
    const point = await HostMountPoint.open(path, path === this.listed[0], data, runtime);
    if (this.isStopped) return;
    const remounts = new Remounts({
      runtime,
      storage,
      point,
      others: () => [...this.remounts.values()].filter((each) => each.path !== path),
      isInUse: () => this.inUse.includes(path),
      isStalled: () => this.env.isStalled() || this.servesNothing(path),
      wasFenced: () => this.env.wasFenced(path),
    });
    this.remounts.set(path, remounts);
  }

  /** A node that has suspended all shares of one mount may keep its lease for the others. */
  private servesNothing(point: string): boolean {
    const deeper = this.listed.filter((other) => other !== point && isWithin(point, other));
    const own = this.env
      .shares()
      .filter(({ path }) => isWithin(point, path) && !deeper.some((other) => isWithin(other, path)));
    return own.length > 0 && !own.some(({ isServed }) => isServed);
  }
}
