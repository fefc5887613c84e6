import type { LeaseKeeper } from "../../filenode/lease/lease-keeper.js";
import type { Replica } from "../../replica/api.js";
import type { Runtime, Timer } from "../../runtime/api.js";
import { every } from "../../runtime/wait.js";
import type { Vfs } from "../../vfs/api.js";
import type { ShareMonitor } from "../../vfs/shares/monitor.js";
import { v1 } from "../../wire/index.js";
import { PERMISSIONS_LABEL } from "../permissions-label.js";
import type { Share } from "./share-catalog.js";
import { type Condition, conditionIf, ofShare } from "../../wire/conditions.js";

/** The dependencies of `ServedShares`. */
export interface ServedSharesParts {
  readonly node: string;
  readonly runtime: Runtime;
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly lease: Pick<LeaseKeeper, "incarnation" | "addShare" | "dropShare" | "remounted">;
  /** Those that the node registers with. */
  readonly labels: Readonly<Record<string, string>>;
  /** What clients are served from; changed in place. */
  readonly forClients: Map<string, Vfs>;
  wanted(): readonly Share[];
  monitorOf(share: Share): ShareMonitor;
  vfsOf(monitor: ShareMonitor): Vfs;
  /** A share has been added to a running node. */
  added(): void;
}

interface Entry {
  readonly monitor: ShareMonitor;
  readonly path: string;
  /**
   * - new: not served until its storage has been found fit, so that a bad share cannot stop the others.
   * - served: the node holds its lease only while this share's storage responds, and while the share is not being checked.
   * - suspended: its check has rejected it, and the node serves the others, unless another node would serve more.
   * - leaving: closed to clients, and kept until its handles and operations have ended.
   */
  stage: "new" | "served" | "suspended" | "leaving";
}

const SETTLE_MS = 200;
const REVIEW_MS = 1_000;
/** The time in which the other nodes check a share that this one has suspended, and say so if they lack it too. */
const COMPARE_MS = 3_000;

/**
 * The shares that a node serves. They follow `wanted` while it runs.
 *
 * The nodes compare their shares by their records in the log. A node that lacks a share gives up its lease, and so its clients,
 * only if it has no share left, or another node serves all that it does and that one too. So the best nodes always go on.
 */
export class ServedShares {
  private readonly entries = new Map<string, Entry>();
  private phase: "starting" | "running" | "stopped" = "starting";
  private timer: Timer | null = null;
  private isPublishing = false;
  /** Since when another node serves more; null if none does. */
  private surpassedMs: number | null = null;
  /** The shares of this node that another one lacked at the latest review. */
  private lackedElsewhere = new Set<ShareMonitor>();
  private readonly endReviews: () => void;

  constructor(private readonly parts: ServedSharesParts) {
    this.follow();
    this.endReviews = every(parts.runtime.scheduler, REVIEW_MS, () => this.review());
  }

  /** For the node's record. */
  get names(): string[] {
    return this.monitors("served").map(({ share }) => share);
  }

  /** The monitors of all shares that are in force. */
  get all(): ShareMonitor[] {
    return [...this.monitors("served"), ...this.monitors("suspended"), ...this.monitors("new")];
  }

  /** The first share that the node must serve and cannot, which keeps it from serving any. */
  get blocking(): ShareMonitor | undefined {
    const { surpassedMs } = this;
    // A share that is rejected is about to be suspended. Only the first registration waits for that, and for the comparison.
    const goesOn = this.parts.lease.incarnation > 0 && this.hasShareLeft;
    const isSurpassed =
      surpassedMs !== null && this.parts.runtime.clock.monotonicMs() - surpassedMs > COMPARE_MS;
    for (const { monitor, stage } of this.entries.values()) {
      if (stage === "suspended" && isSurpassed && monitor.unserved !== "") return monitor;
      if (stage === "served" && monitor.unserved !== "" && !(monitor.isRejected && goesOn)) return monitor;
    }
    return undefined;
  }

  conditions(): Condition[] {
    const { blocking } = this;
    const absent = [
      ...this.monitors("suspended").filter((each) => each !== blocking),
      ...this.monitors("new"),
    ];
    const ofUnserved = absent.flatMap(({ share, checking, unserved }) =>
      conditionIf(checking ? "SHARE_CHECKING" : "SHARE_NOT_SERVED", unserved, ofShare(share)),
    );
    return [...ofUnserved, ...this.all.flatMap((monitor) => monitor.conditions())];
  }

  serves(share: string): boolean {
    return this.entries.get(share)?.monitor.unserved === "";
  }

  async untilActive(share: string): Promise<void> {
    await this.entries.get(share)?.monitor.untilActive();
  }

  /** Call it once the node has caught up with the cluster. Returns the monitors, which the caller starts. */
  begin(): ShareMonitor[] {
    this.follow();
    if (this.phase === "starting") this.phase = "running";
    return this.all;
  }

  stop(): void {
    this.phase = "stopped";
    this.endReviews();
    this.timer?.cancel();
    for (const { monitor } of this.entries.values()) monitor.stop();
  }

  /** Takes a step towards the wanted shares, and more until it is there. */
  follow(): void {
    if (this.phase === "stopped") return;
    const wanted = this.parts.wanted();
    for (const [name, entry] of this.entries) {
      const isWanted = wanted.some((share) => share.name === name && share.path === entry.path);
      if (!isWanted) this.close(entry);
      if (entry.stage !== "leaving") continue;
      // A share that was withheld starts anew at once: other nodes may use it for ever.
      if (!isWanted && this.parts.forClients.has(name) && isInUse(this.parts.replica.state, name)) continue;
      this.parts.forClients.delete(name);
      this.entries.delete(name);
    }
    for (const share of wanted) if (!this.entries.has(share.name)) this.add(share);
    for (const entry of this.entries.values())
      if (entry.stage === "new" && this.isDue(entry)) this.serve(entry);
    this.suspendAndResume();
    this.compare();
    const isSettled = this.publish() && this.names.length === this.entries.size;
    this.timer?.cancel();
    this.timer = isSettled ? null : this.parts.runtime.scheduler.after(SETTLE_MS, () => this.follow());
  }

  private get hasShareLeft(): boolean {
    for (const { monitor, stage } of this.entries.values())
      if (stage === "served" && !monitor.isRejected) return true;
    return false;
  }

  /** What each other file node that is up serves. */
  private get sharesOfOthers(): Set<string>[] {
    const { node, replica } = this.parts;
    return [...replica.state.nodes()]
      .filter(
        ({ name, status, shares }) => name !== node && status === v1.NodeStatus.NODE_UP && shares.length > 0,
      )
      .map(({ shares }) => new Set(shares));
  }

  /** A share that another node has lost may be gone here too. If it is idle, nothing else would notice that in time. */
  private review(): void {
    const served = this.monitors("served");
    if (this.phase !== "running" || served.length < 2) return;
    const others = this.sharesOfOthers;
    const lacked = served.filter(({ share }) => others.some((shares) => !shares.has(share)));
    const followIfRejected = (monitors: ShareMonitor[]) => {
      if (monitors.some(({ isRejected }) => isRejected) && this.hasShareLeft) this.follow();
    };
    for (const monitor of lacked)
      if (!this.lackedElsewhere.has(monitor)) void monitor.recheck().then(() => followIfRejected([monitor]));
    this.lackedElsewhere = new Set(lacked);
    followIfRejected(served);
  }

  /** The last share is not suspended: a record without shares stands for all of them. */
  private suspendAndResume(): void {
    for (const entry of this.entries.values())
      if (entry.stage === "suspended" && entry.monitor.unserved === "") this.resume(entry);
    const { hasShareLeft } = this;
    for (const entry of this.entries.values())
      if (entry.stage === "served" && entry.monitor.isRejected && hasShareLeft) this.suspend(entry);
    // The others may have been removed.
    if (this.names.length === 0)
      for (const entry of this.entries.values()) if (entry.stage === "suspended") this.resume(entry);
  }

  /** A node that is not up has no clients to keep, so it does not wait for the others' checks. */
  private compare(): void {
    const { node, replica, runtime, lease } = this.parts;
    const [own, suspended] = [this.names, this.monitors("suspended")];
    const servesMore = (shares: Set<string>) =>
      suspended.some(({ share }) => shares.has(share)) && own.every((share) => shares.has(share));
    const isUp = lease.incarnation > 0 && replica.state.node(node)?.status === v1.NodeStatus.NODE_UP;
    if (suspended.length === 0 || !this.sharesOfOthers.some(servesMore)) this.surpassedMs = null;
    else if (isUp) this.surpassedMs ??= runtime.clock.monotonicMs();
    else this.surpassedMs = -Infinity;
  }

  private monitors(wanted: Entry["stage"]): ShareMonitor[] {
    return [...this.entries.values()].flatMap(({ monitor, stage }) => (stage === wanted ? [monitor] : []));
  }

  private add(share: Share): void {
    const monitor = this.parts.monitorOf(share);
    this.entries.set(share.name, { monitor, path: share.path, stage: "new" });
    if (this.phase !== "running") return;
    this.parts.added();
    void monitor.start();
  }

  /** A node that starts must have every share that its sessions may use: those of its file, and those that any node has served. */
  private isDue({ monitor }: Entry): boolean {
    if (this.phase === "running") return monitor.unserved === "";
    const { state } = this.parts.replica;
    const record = state.cluster().shares.find(({ name }) => name === monitor.share);
    return !record?.definition || [...state.nodes()].some(({ shares }) => shares.includes(monitor.share));
  }

  private serve(entry: Entry): void {
    const { lease, forClients } = this.parts;
    const { monitor } = entry;
    monitor.onRemount = () => lease.remounted();
    this.resume(entry);
    forClients.set(monitor.share, this.parts.vfsOf(monitor));
  }

  private suspend(entry: Entry): void {
    entry.stage = "suspended";
    entry.monitor.suspend(true);
    this.parts.lease.dropShare(entry.monitor.share);
  }

  private resume(entry: Entry): void {
    const { monitor } = entry;
    entry.stage = "served";
    monitor.suspend(false);
    this.parts.lease.addShare(monitor.share, monitor.forProbes, () => monitor.isIdle);
  }

  private close(entry: Entry): void {
    if (entry.stage === "leaving") return;
    entry.stage = "leaving";
    entry.monitor.stop();
    this.parts.lease.dropShare(entry.monitor.share);
  }

  /** True if the node's record names the shares that it serves and their permissions, or its first registration will. */
  private publish(): boolean {
    const { node, replica, lease, labels } = this.parts;
    if (lease.incarnation === 0) return true;
    const record = replica.state.node(node);
    const shares = this.names;
    if (this.isPublishing || record?.incarnation !== lease.incarnation) return false;
    const hasPermissions = record.labels?.[PERMISSIONS_LABEL] === labels[PERMISSIONS_LABEL];
    if (hasPermissions && record.shares.join("/") === shares.join("/")) return true;
    if (record.status !== v1.NodeStatus.NODE_UP) return false;
    this.isPublishing = true;
    void replica
      .propose({ registerNode: { node: { ...record, labels, shares } } })
      .then(() => (this.isPublishing = false));
    return false;
  }
}

/** Whether a handle that `counts` is open on a share, or a file system operation is in flight there. */
export function isInUse(
  state: Replica["state"],
  share: string,
  counts: (handle: v1.IHandleRecord) => boolean = () => true,
): boolean {
  for (const handles of [state.handlesBelow(share, ""), state.handlesOfFile(share, "")])
    for (const handle of handles) if (counts(handle)) return true;
  return [...state.effects()].some((effect) => effect.share === share);
}
