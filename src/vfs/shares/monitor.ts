import type { Runtime, Timer } from "../../runtime/api.js";
import { SharedRuns } from "../../runtime/shared-runs.js";
import { within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs, VfsSpace } from "../api.js";
import { isDisconnected } from "../posix-errors.js";
import { type GateNode, shareGate, ShareRoot } from "../share-gate.js";
import type { ThreadBudget } from "../thread-budget.js";
import type { ShareOwnership } from "./share-ownership.js";
import { agreeOnFileIds, type FileIdRegister } from "./file-ids.js";
import { freePart } from "./free-space.js";
import { type Mount, mayCache, mountAdvice, mountProblem } from "./mounts.js";
import { renewNodeDirectory } from "./node-directory.js";
import { checkRoot, type FilePermissions } from "./open-root.js";
import { CoherenceProbe } from "./coherence-probe.js";
import { type GroupMember, MountGroup, type MountGroups } from "./mount-group.js";
import { OthersWatch } from "./watch-others.js";

/** A directory that was opened. */
export interface OpenedShare extends Vfs {
  place(): Promise<{ readonly directory: string; readonly mountId: string }>;
  close(): Promise<void>;
}

/** The dependencies of a share monitor. */
export interface ShareMonitorEnv {
  readonly node: string;
  readonly share: string;
  readonly path: string;
  /** The share is in the configuration file. */
  readonly isInFile?: boolean;
  readonly runtime: Runtime;
  /** Opens what is at the path now. */
  open(): Promise<OpenedShare>;
  /** The mount with this number; null where it is not known. */
  mount(id: string): Promise<Mount | null>;
  /** The nodes of the cluster that may have the share, too. */
  nodes(): readonly string[];
  /** Those of them that serve it at present. */
  serving(): readonly string[];
  readonly ownership: Pick<ShareOwnership, "check" | "known" | "accepted">;
  readonly fileIds: FileIdRegister;
  /** Of all shares of the node. */
  readonly budget: ThreadBudget;
  readonly groups: MountGroups;
  /** The operator accepts that several nodes serve a mount that is not coherent. */
  readonly acceptIncoherent: boolean;
  readonly filePermissions?: FilePermissions | undefined;
  /**
   * Why what the directory holds forbids serving it; empty if nothing does. Asked each time a directory is
   * opened for use.
   */
  contentRejection?(): Promise<string>;
  /** The same for what a restore into the directory can change. Asked at each check. */
  protectionDoubt?(): Promise<string>;
  /** Brings what the tree stores about itself up to date, once for each directory in use. False: ask again at the next probe. */
  updateTree?(vfs: Vfs, isStopped: () => boolean): Promise<boolean>;
}

/**
 * Probe intervals: while the nodes check each other's mounts; while there is a problem or something
 * uncommitted; and when healthy.
 */
const CURIOUS_MS = 250;
const POLL_MS = 1_000;
const REST_MS = 3_000;
const SPACE_EVERY_MS = 5_000;
const FIRST_PROBE_MS = 2_000;
/** A first check that takes longer is reported as a problem. */
const SLOW_CHECK_MS = 10_000;
const UNCHECKED = `its check has not finished in ${SLOW_CHECK_MS / 1_000} s: is there a quorum, or is the mount hung?`;
/** How long absent nodes are waited for, before the others agree which directory the share is. */
const AGREE_ALONE_MS = 10_000;

/**
 * Monitors one share of this node: that its storage is supported, and cache coherent between nodes. A late
 * mount or a remount is picked up automatically.
 *
 * A probe has two parts. The check opens the share's path, and decides whether that directory may be served. The upkeep writes the
 * node's own files there, among them those of the coherence probe.
 *
 * A share is idle if it has had no call for `REST_MS`, and another one represents its mount (`MountGroup`). Then it is probed only
 * at its turns. Its directory may be replaced or restored meanwhile, so the next call waits for a check.
 */
export class ShareMonitor implements GroupMember {
  readonly share: string;
  /** Unbounded; clients' calls go through `forClients`. */
  readonly vfs: Vfs;
  /** For the canary, which must not wait behind clients' calls. */
  readonly forProbes: Vfs;
  /** Called when another mount takes the place of one that was in use. */
  onRemount: () => void = () => {};
  /** For the operator, as of the last probe. It does not make the node degraded. */
  warning: string | null = null;
  /** Of the root, as of a recent probe. */
  space: VfsSpace | null = null;
  private measuredMs = -Infinity;
  private isServed = false;
  readonly coherence: CoherenceProbe;
  private readonly root: ShareRoot;
  private group = new MountGroup();
  private isExchanging = false;
  private readonly checks = new SharedRuns();
  private checkedMs = -Infinity;
  private calledMs = -Infinity;
  /** The check that calls wait for. If it rejects the share, it stays until another one passes. */
  private admission: Promise<void> | null = null;
  private readonly waitingForTurn: (() => void)[] = [];
  /** No probe runs or is planned. */
  private isResting = false;
  private isReopening = false;
  /** Null where the mount cannot cache. */
  private others: OthersWatch | null = null;
  private standing = false;
  private place = "";
  private mount: Mount | null = null;
  private mountId = "";
  private nodeDirectory = "";
  /** Shares on one device hang together. */
  private device: string;
  private tried = false;
  /** The place for which `updateTree` is done. */
  private updated = "";
  private timer: Timer | null = null;
  private stopped = false;
  private rejection = UNCHECKED;
  private told = "";
  private readonly begunMs: number;

  constructor(private readonly env: ShareMonitorEnv) {
    this.begunMs = env.runtime.clock.monotonicMs();
    this.share = env.share;
    this.root = new ShareRoot(env.share, () => env.fileIds.fileIds() === v1.FileIds.FILE_IDS_NUMBER);
    this.device = env.path;
    this.vfs = shareGate(this.root);
    this.forProbes = shareGate(this.root, { budget: env.budget, group: () => this.probeGroup });
    this.coherence = new CoherenceProbe(env.node, () =>
      Buffer.from(env.runtime.random.bytes(6)).toString("hex"),
    );
  }

  /** Resolves after the first probe, or when that takes long: a hung share must not keep a coordinator from its start. */
  async start(): Promise<void> {
    const first = this.probe().then(() => this.next());
    await within(this.env.runtime.scheduler, FIRST_PROBE_MS, first);
  }

  stop(): void {
    this.stopped = true;
    this.timer?.cancel();
    this.endExchanges();
    this.group.remove(this);
    this.releaseWaiting();
  }

  /** Only a share that is served has a canary. A full one takes no probe. `check host` looks for the probes in the shares of the file. */
  get rank(): number {
    if (!this.isServed) return 0;
    return freePart(this.space) === 0 ? 1 : this.env.isInFile ? 3 : 2;
  }

  get isIdle(): boolean {
    return this.representative !== this.share && this.nowMs - this.calledMs > REST_MS;
  }

  /** The share whose probes stand for this one's mount. */
  get representative(): string {
    return (this.group.representative ?? this).share;
  }

  /** For work that can wait: resolves at an idle share's next turn or call, and at once for any other. */
  async untilActive(): Promise<void> {
    if (this.isIdle && !this.stopped) await new Promise<void>((resolve) => this.waitingForTurn.push(resolve));
  }

  takeTurn(): void {
    this.releaseWaiting();
    if (!this.isResting || this.stopped) return;
    this.isResting = false;
    void this.probe().then(() => this.next());
  }

  reopen(): void {
    if (this.isReopening) return;
    this.isReopening = true;
    void this.check().then(() => {
      this.isReopening = false;
      if (!this.mayRest) this.takeTurn();
    });
  }

  /** The share as clients' calls reach it. */
  forClients(lease: GateNode["lease"], changes?: GateNode["changes"]): Vfs {
    const { node: name, budget } = this.env;
    this.isServed = true;
    if (this.standing) this.group.add(this);
    const admit = () => this.admit();
    const gate = shareGate(this.root, { budget, group: () => this.device }, { name, lease, changes, admit });
    return { ...gate, nodeDirectory: () => this.nodeDirectory };
  }

  get path(): string {
    return this.env.path;
  }

  /** The first check of the share on this mount is in progress, and not overdue. */
  get checking(): boolean {
    return this.isReopening || (this.rejection === UNCHECKED && this.nowMs - this.begunMs < SLOW_CHECK_MS);
  }

  /** Why this node does not serve the share; empty while it does. */
  get unserved(): string {
    if (this.checking) return `checking share ${this.share}`;
    const why = this.rejection || this.leftToOthers();
    return why === "" ? "" : `share ${this.env.share} (${this.env.path}): ${why}`;
  }

  /** What is wrong with a share that is served all the same. */
  get doubts(): string[] {
    const doubts: string[] = [];
    const tell = (text: string) => doubts.push(`share ${this.env.share}: ${text}`);
    const incoherence = this.incoherence();
    if (incoherence !== "" && this.leftToOthers() === "")
      tell(this.env.acceptIncoherent ? incoherence : `one node at a time serves it, since ${incoherence}`);
    const apart = this.apart();
    if (apart.length > 0)
      tell(
        `${apart.join(", ")} has it, too, and is not seen in ${this.env.path}: is it the same storage at all nodes?`,
      );
    return doubts;
  }

  /** Why this mount must not be used together with the others, and what to do; empty when nothing is known against it. */
  private incoherence(): string {
    if (this.group.incoherence !== "") return this.group.incoherence;
    const problem = this.mount === null ? "" : mountProblem(this.mount);
    if (problem === "") return "";
    const isAlone = this.mountCoherence.present().length === 0 && this.othersServing().length === 0;
    return isAlone ? "" : problem;
  }

  /** The probe that knows what the other nodes say at present. */
  private get mountCoherence(): CoherenceProbe {
    return (this.isExchanging ? this : (this.group.representative ?? this)).coherence;
  }

  /** What the exchanges in this share have found against the mount. */
  private finding(): string {
    const { coherence, mount } = this;
    const late = [...new Set([...coherence.lateFor(), ...(this.others?.late ?? [])])].sort();
    if (late.length > 0)
      return `changes by ${late.join(", ")} become visible late here, so writes can be lost: ${mountAdvice(mount)}`;
    const peers = coherence.present().length;
    const others = coherence.otherNumbers();
    if (others.length > 0 && others.length * 2 > peers)
      return (
        `${others.join(", ")} and ${this.env.node} see different inode numbers for one file, so locks do not meet and handles ` +
        "do not survive a failover: mount it at all nodes in the same way, with numbers of the server's"
      );
    return "";
  }

  /**
   * A node with an incoherent mount serves only while no other does. It does not begin beside one, and of several that have
   * begun, the first by name goes on.
   */
  private leftToOthers(): string {
    const { node, acceptIncoherent } = this.env;
    const incoherence = acceptIncoherent ? "" : this.incoherence();
    if (incoherence === "") return "";
    const hasBegun = this.env.serving().includes(node);
    const others = this.othersServing().filter(
      (name) => !hasBegun || name < node || !this.mountCoherence.isIncoherent(name),
    );
    if (others.length === 0) return "";
    return `left to ${others.join(", ")}, since ${incoherence} (acceptIncoherent: true serves it all the same)`;
  }

  private othersServing(): string[] {
    return this.env
      .serving()
      .filter((name) => name !== this.env.node)
      .sort();
  }

  private get probeGroup(): string {
    return `${this.device} probes`;
  }

  /** Nodes that serve another directory under the share's name, as long as nothing is committed that tells which is right. */
  private apart(): string[] {
    const { ownership, node } = this.env;
    if (!ownership.known || ownership.accepted !== "" || this.rejection !== "" || !this.waited) return [];
    const here = [node, ...this.coherence.present()];
    return this.env.serving().filter((name) => !here.includes(name));
  }

  private get nowMs(): number {
    return this.env.runtime.clock.monotonicMs();
  }

  /** The log says which directory the share is, and which ids its files have. Until then the nodes have to meet in it. */
  private get isSettled(): boolean {
    const { ownership, fileIds } = this.env;
    return ownership.accepted !== "" && fileIds.fileIds() !== v1.FileIds.FILE_IDS_UNSET;
  }

  /** A mount is tested in this share: this node's, or that of a node with other mounts or an earlier release. */
  private get testsMount(): boolean {
    return this.representative === this.share || this.coherence.isAsked;
  }

  /** The latest check has passed. Without identities no directory is checked twice, so a failure since then does not count. */
  private get hasPassed(): boolean {
    return this.rejection === "" && (this.place !== "" || !this.env.ownership.known);
  }

  private get mayRest(): boolean {
    return this.isIdle && this.place !== "" && this.isSettled && !this.testsMount;
  }

  private admit(): Promise<void> | null {
    const wasIdle = this.isIdle;
    this.calledMs = this.nowMs;
    if (wasIdle && !this.stopped) this.admission ??= this.wake();
    return this.admission;
  }

  private async wake(): Promise<void> {
    await this.check();
    this.takeTurn();
    if (this.hasPassed) return;
    // A share that is withheld gets no further check, and the operations in flight on it have to end.
    if (this.stopped) this.env.runtime.scheduler.after(POLL_MS, () => (this.admission = null));
    // No client takes this error as final. Its next attempt is denied, or goes to another node.
    const message = `share ${this.share} is not served by ${this.env.node}`;
    throw new HoldfastError(ErrorCode.LEASE_LOST, message, { next: "holdfast status", retryAfterMs: 100 });
  }

  private releaseWaiting(): void {
    for (const resolve of this.waitingForTurn.splice(0)) resolve();
  }

  private next(): void {
    if (this.stopped) return;
    const isWell = this.place !== "" && this.told === "" && this.isSettled;
    const isCurious = this.place !== "" && this.testsMount && this.coherence.curious;
    const probeOrRest = () => {
      this.isResting = this.mayRest;
      if (this.isResting) this.endExchanges();
      else void this.probe().then(() => this.next());
    };
    this.timer = this.env.runtime.scheduler.after(
      isCurious ? CURIOUS_MS : isWell ? REST_MS : POLL_MS,
      probeOrRest,
      isWell && !isCurious ? "routine" : undefined,
    );
  }

  private async probe(): Promise<void> {
    if (this.place === "" || !this.isSettled || this.nowMs - this.checkedMs >= POLL_MS) await this.check();
    // Idle shares queue in one lane, so that many of them at a start leave the storage to the clients.
    if (this.hasPassed) await this.inLane(this.isIdle ? "idle" : `upkeep ${this.share}`, () => this.keepUp());
    if (this.place !== "" && !this.stopped) {
      if (this.testsMount) void this.others?.watch(this.coherence.lives()).then(() => this.reportFinding());
      if (this.representative === this.share) this.group.passTurn(this.nowMs);
    }
    this.tell();
  }

  private check(): Promise<void> {
    return this.checks.run("", async () => {
      await this.inLane(`check ${this.share}`, async () => {
        this.rejection = await this.examine();
        if (this.rejection !== "") this.place = "";
        // Before the first call: an upload has to end in the directory in which it began.
        else if (this.nodeDirectory === "" && !this.isIdle) await this.renewNodeDirectory();
      });
      this.checkedMs = this.nowMs;
      if (this.hasPassed) this.admission = null;
    });
  }

  private async keepUp(): Promise<void> {
    if (this.stopped || !this.hasPassed) return;
    // Many new shares agree on their identities sooner if the rest waits.
    if (this.isSettled || !this.isIdle) {
      await this.measureSpace();
      await this.renewNodeDirectory();
    }
    await this.meetOthers();
    const kind = this.env.filePermissions;
    const root = kind && (await this.vfs.stat("", { bare: true }));
    this.warning = kind && root ? await checkRoot(this.share, this.path, kind, root.mode) : null;
    if (this.updated !== this.place && (await this.env.updateTree?.(this.vfs, () => this.stopped)))
      this.updated = this.place;
  }

  private async renewNodeDirectory(): Promise<void> {
    const { node, runtime } = this.env;
    this.nodeDirectory = await renewNodeDirectory(this.vfs, this.mount, node, runtime.clock.wallMs());
  }

  private async meetOthers(): Promise<void> {
    const { coherence, vfs } = this;
    const [nodes, incoherent] = [this.env.nodes(), this.incoherence() !== ""];
    if (this.isSettled && !this.testsMount) {
      this.endExchanges();
      return coherence.listen(vfs, nodes);
    }
    this.isExchanging = true;
    if (this.testsMount) await coherence.exchange(vfs, nodes, incoherent, this.representative === this.share);
    else await coherence.greet(vfs, nodes, incoherent);
    this.reportFinding();
  }

  private async measureSpace(): Promise<void> {
    if (this.nowMs - this.measuredMs < SPACE_EVERY_MS) return;
    this.measuredMs = this.nowMs;
    const { rank } = this;
    this.space = await this.vfs.space().catch(() => this.space);
    if (this.rank !== rank && !this.stopped) this.group.add(this);
  }

  private endExchanges(): void {
    if (!this.isExchanging) return;
    this.isExchanging = false;
    this.coherence.pause();
    this.reportFinding();
  }

  private reportFinding(): void {
    this.group.report(this.share, this.finding());
  }

  /** Runs a part of a probe. Its calls follow each other, so it takes one thread. */
  private async inLane(lane: string, part: () => Promise<void>): Promise<void> {
    const thread = this.env.budget.acquire({ group: this.probeGroup, lane, laneMax: 1 });
    await thread.turn;
    try {
      await part();
    } catch (thrown) {
      // The canary checks whether storage in use responds. The next probe reopens it: the open root may be
      // stale.
      const { code, message } = HoldfastError.from(thrown);
      if (this.rejection !== "") this.rejection = message;
      if (code !== ErrorCode.DISK_FULL) this.place = "";
      this.env.runtime.log.debug({ share: this.env.share, error: message }, "a probe of a share failed");
    } finally {
      thread.release();
    }
  }

  /** Why the directory at the path is not served; empty if it is, and then operations go to it. */
  private async examine(): Promise<string> {
    if (this.standing && !this.env.ownership.known) return "";
    const found = await this.env.open().catch((thrown: unknown) => HoldfastError.from(thrown));
    if (found instanceof HoldfastError) {
      if (!isDisconnected(found)) return `${found.message}; is the storage mounted?`;
      throw new HoldfastError(found.code, `the mount has failed (${found.message}): mount it again`);
    }
    let kept = false;
    try {
      const { directory, mountId } = await found.place();
      const place = `${directory} ${mountId}`;
      const held = place === this.place;
      // The nodes that are present were seen in the directory that is held; that says nothing of another one.
      const agreed = held && this.agreed();
      // Before anything is written: it may be another cluster's.
      const stranger = await this.env.ownership.check(found, { held, agreed });
      if (stranger !== "") return stranger;
      const doubt = (await this.env.protectionDoubt?.()) ?? "";
      if (doubt !== "") return doubt;
      // A node that serves and has not been met may be told birth times, and have an open with one in flight.
      const metAll = this.othersServing().every((name) => this.coherence.present().includes(name));
      const others = agreed && (metAll || this.waited) ? this.coherence.othersSeeBirths() : undefined;
      const unlike = await agreeOnFileIds(found, this.env.fileIds, others);
      if (unlike !== "") return unlike;
      if (held && this.tried) return "";
      const content = held ? "" : ((await this.env.contentRejection?.()) ?? "");
      if (content !== "") return content;
      const [device = ""] = directory.split(":");
      const fitness = await this.env.groups.of(device, mountId).tryShare(found, this.env.node);
      this.tried = fitness !== "full";
      if (fitness !== "full" && !fitness.fit) return fitness.why;
      if (held) return "";
      this.place = place;
      this.mount = await this.env.mount(mountId);
      this.root.replace(found);
      this.device = device;
      const isRemount = this.standing && mountId !== this.mountId;
      this.mountId = mountId;
      if (isRemount || !this.standing)
        this.others =
          this.mount && mayCache(this.mount)
            ? new OthersWatch(this.forProbes, this.env.runtime.scheduler)
            : null;
      this.moveTo(this.env.groups.of(device, mountId));
      if (isRemount) {
        this.coherence.remounted();
        this.onRemount();
      } else this.coherence.begin();
      this.standing = true;
      kept = true;
      return "";
    } finally {
      if (!kept) await found.close();
    }
  }

  private moveTo(group: MountGroup): void {
    if (group === this.group || this.stopped) return;
    const former = this.group;
    this.group = group;
    former.remove(this);
    // Before the node registers again: each share that moved later would cost it another incarnation.
    former.reopenAll();
    group.add(this);
  }

  /** True when a majority of the nodes see this very directory. */
  private agreed(): boolean {
    const here = [this.env.node, ...this.coherence.present()];
    const most = (names: readonly string[]) =>
      here.filter((name) => names.includes(name)).length * 2 > names.length;
    if (most(this.env.nodes())) return true;
    return this.waited && most(this.env.serving());
  }

  private get waited(): boolean {
    return this.nowMs - this.begunMs >= AGREE_ALONE_MS;
  }

  private tell(): void {
    if (this.isReopening) return;
    const present = [this.unserved, ...this.doubts].filter((text) => text !== "").join("; ");
    if (present === this.told) return;
    this.told = present;
    const { log } = this.env.runtime;
    const share = this.env.share;
    if (this.unserved !== "")
      log.error(
        { share, path: this.env.path, why: this.rejection || this.leftToOthers() },
        "the share is not served",
      );
    else if (present !== "")
      log.warn({ share, why: present }, "the share is served, but its storage is in doubt");
    else log.info({ share, mount: this.mount }, "the share is served");
  }
}
