import type { Timer } from "../../runtime/api.js";
import { SharedRuns } from "../../runtime/shared-runs.js";
import { within } from "../../runtime/wait.js";
import { type Condition, shareCondition } from "../../wire/conditions.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Vfs, VfsSpace } from "../api.js";
import { type GateNode, shareGate } from "../share-gate.js";
import { Admission } from "./admission.js";
import { CoherenceProbe } from "./coherence-probe.js";
import { freePart } from "./free-space.js";
import type { ShareMonitorEnv } from "./monitor-env.js";
import { type GroupMember, MountGroup } from "./mount-group.js";
import { type HeldMount, ShareCheck } from "./share-check.js";
import { type Probed, ShareProbe } from "./share-probe.js";

/**
 * Probe intervals: while the nodes check each other's mounts; while there is a problem or something
 * uncommitted; and when healthy.
 */
const CURIOUS_MS = 250;
const POLL_MS = 1_000;
const REST_MS = 3_000;
const FIRST_PROBE_MS = 2_000;

/**
 * Monitors one share of this node: that its storage is supported, and cache coherent between nodes. A late mount or a remount is
 * picked up automatically.
 *
 * The monitor only decides when things happen. `ShareCheck` decides whether the directory may be served, `ShareProbe` does the work
 * in it, and `Admission` holds clients' calls back while an idle share is checked.
 */
export class ShareMonitor implements GroupMember, Probed {
  readonly share: string;
  /** This gate is unbounded; clients' calls go through `forClients`. */
  readonly vfs: Vfs;
  /** The gate of the canary, which must not wait behind clients' calls. */
  readonly forProbes: Vfs;
  readonly coherence: CoherenceProbe;
  /** The shares on the same mount. */
  group = new MountGroup();
  /** Called when another mount takes the place of one that was in use. */
  onRemount: () => void = () => {};
  /**
   * - probing: a round runs, or the timer will start one.
   * - resting: the share is idle, and nothing runs until its turn or a call.
   * - stopped: nothing runs again.
   */
  private state: "probing" | "resting" | "stopped" = "probing";
  private readonly check: ShareCheck;
  private readonly probe: ShareProbe;
  private readonly admission: Admission;
  private readonly checks = new SharedRuns();
  private checkedMs = -Infinity;
  private isServed = false;
  private isSuspended = false;
  private isReopening = false;
  private timer: Timer | null = null;
  /** What the log was last told to be wrong. */
  private logged = "";

  constructor(private readonly env: ShareMonitorEnv) {
    this.share = env.share;
    this.coherence = new CoherenceProbe(env.node, () =>
      Buffer.from(env.runtime.random.bytes(6)).toString("hex"),
    );
    this.check = new ShareCheck(env, this.coherence, (mount, former) => this.accepted(mount, former));
    this.vfs = shareGate(this.check.root);
    this.forProbes = shareGate(this.check.root, { budget: env.budget, group: () => this.probeGroup });
    this.probe = new ShareProbe(env, this.check, this);
    this.admission = new Admission(env, {
      isRepresentative: () => this.representative === this.share,
      isStopped: () => this.isStopped,
      wake: async () => {
        await this.runCheck();
        this.takeTurn();
        return this.check.hasPassed;
      },
    });
  }

  /** Resolves after the first round, or when that takes long: a hung share must not keep a coordinator from its start. */
  async start(): Promise<void> {
    await within(this.env.runtime.scheduler, FIRST_PROBE_MS, this.round());
  }

  stop(): void {
    this.state = "stopped";
    this.timer?.cancel();
    this.probe.endExchanges();
    this.group.remove(this);
    this.admission.releaseWaiting();
  }

  /** Only a share that is served has a canary. A full one takes no probe. `check host` looks for the probes in the shares of the file. */
  get rank(): number {
    if (!this.isServed || this.isSuspended) return 0;
    return freePart(this.space) === 0 ? 1 : this.env.isInFile ? 3 : 2;
  }

  get path(): string {
    return this.env.path;
  }

  get space(): VfsSpace | null {
    return this.probe.space;
  }

  get isIdle(): boolean {
    return this.admission.isIdle;
  }

  get representative(): string {
    return (this.group.representative ?? this).share;
  }

  untilActive(): Promise<void> {
    return this.admission.untilActive();
  }

  takeTurn(): void {
    this.admission.releaseWaiting();
    if (this.state !== "resting") return;
    this.state = "probing";
    void this.round();
  }

  reopen(): void {
    if (this.isReopening) return;
    this.isReopening = true;
    void this.runCheck().then(() => {
      this.isReopening = false;
      if (!this.mayRest) this.takeTurn();
    });
  }

  /** Checks the share now, also if it is idle. */
  async recheck(): Promise<void> {
    await this.runCheck();
    if (!this.mayRest) this.takeTurn();
  }

  /** While the node goes on without this share, calls to it are rejected, and another share represents its mount. */
  suspend(isSuspended: boolean): void {
    this.isSuspended = isSuspended;
    if (this.check.mount !== null) this.group.add(this);
  }

  /** The share as clients' calls reach it. */
  forClients(lease: GateNode["lease"], changes?: GateNode["changes"]): Vfs {
    const { node: name, budget } = this.env;
    const { root, mount } = this.check;
    this.isServed = true;
    if (mount !== null) this.group.add(this);
    // A share that is removed meanwhile has to end its operations in flight.
    const admit = () => (this.isSuspended && !this.isStopped ? this.rejectCall() : this.admit());
    const gate = shareGate(root, { budget, group: () => this.device }, { name, lease, changes, admit });
    return Object.assign(gate, { nodeDirectory: () => this.probe.nodeDirectory });
  }

  /** The first check of the share on this mount is in progress, and not overdue. */
  get checking(): boolean {
    return this.isReopening || this.check.isPending;
  }

  /** The check has found that the directory at the share's path, if there is one, must not be served. */
  get isRejected(): boolean {
    return !this.isReopening && this.check.isRejected;
  }

  /** Why this node does not serve the share; empty while it does. */
  get rejection(): string {
    return this.check.rejection || this.probe.leftToOthers;
  }

  /** `checking` and `rejection` in words that name the share. */
  get unserved(): string {
    if (this.checking) return `checking share ${this.share}`;
    const why = this.rejection;
    return why === "" ? "" : `share ${this.share} (${this.path}): ${why}`;
  }

  /** What is wrong with a share that is served all the same. */
  conditions(): Condition[] {
    const { share, probe } = this;
    const { incoherence } = probe;
    const found: Condition[] = [];
    if (incoherence !== "" && probe.leftToOthers === "") {
      const text = this.env.acceptIncoherent
        ? incoherence
        : `one node at a time serves it, since ${incoherence}`;
      found.push(shareCondition("STORAGE_INCOHERENT", share, text));
    }
    const separate = this.check.separateNodes;
    if (separate.length > 0) {
      const text = `${separate.join(", ")} has it, too, and is not seen in ${this.path}: is it the same storage at all nodes?`;
      found.push(shareCondition("STORAGE_NOT_SHARED", share, text));
    }
    return probe.openRoot === null ? found : [...found, probe.openRoot];
  }

  /** No call gets ahead of the tree's mark: a later start without the setting would open a tree that has none. */
  private admit(): Promise<void> | null {
    return this.admission.admit()?.then(async () => void (await this.probe.mark())) ?? this.probe.mark();
  }

  /** Clients repeat the call until their timeout, and keep their session for the other shares. */
  private async rejectCall(): Promise<void> {
    const message = `share ${this.share} is not available at ${this.env.node}`;
    throw new HoldfastError(ErrorCode.SHARE_UNAVAILABLE, message, {
      next: "holdfast status",
      retryAfterMs: 500,
    });
  }

  private get isStopped(): boolean {
    return this.state === "stopped";
  }

  /** Shares on one device hang together, so they share its threads. */
  private get device(): string {
    return this.check.mount?.device ?? this.path;
  }

  private get probeGroup(): string {
    return `${this.device} probes`;
  }

  private get nowMs(): number {
    return this.env.runtime.clock.monotonicMs();
  }

  private get mayRest(): boolean {
    return this.isIdle && this.check.place !== "" && this.check.isSettled && !this.probe.testsMount;
  }

  /** Checks the share if that is due, probes it, and plans the next round. */
  private async round(): Promise<void> {
    const { check } = this;
    if (check.place === "" || !check.isSettled || this.nowMs - this.checkedMs >= POLL_MS)
      await this.runCheck();
    // Idle shares queue in one lane, so that many of them at a start leave the storage to the clients.
    if (check.hasPassed)
      await this.inLane(this.isIdle ? "idle" : `upkeep ${this.share}`, () => this.runProbe());
    if (check.place !== "" && !this.isStopped) {
      this.probe.watchOthers();
      if (this.representative === this.share) this.group.passTurn(this.nowMs);
    }
    this.logChange();
    if (!this.isStopped) this.planRound();
  }

  private planRound(): void {
    const isOpen = this.check.place !== "";
    const isWell = isOpen && this.logged === "" && this.check.isSettled;
    const isCurious = isOpen && this.probe.testsMount && this.coherence.curious;
    const probeOrRest = () => {
      if (!this.mayRest) return void this.round();
      this.state = "resting";
      this.probe.endExchanges();
    };
    this.timer = this.env.runtime.scheduler.after(
      isCurious ? CURIOUS_MS : isWell ? REST_MS : POLL_MS,
      probeOrRest,
      isWell && !isCurious ? "routine" : undefined,
    );
  }

  private runCheck(): Promise<void> {
    const { check, probe } = this;
    return this.checks.run("", async () => {
      await this.inLane(`check ${this.share}`, async () => {
        await check.run();
        // The node's directory has to exist before the first call: an upload ends in the directory in which it began.
        if (check.rejection === "" && probe.nodeDirectory === "" && !this.isIdle)
          await probe.renewNodeDirectory();
      });
      this.checkedMs = this.nowMs;
      if (check.hasPassed) this.admission.open();
    });
  }

  private async runProbe(): Promise<void> {
    const { check, probe } = this;
    if (this.isStopped || !check.hasPassed) return;
    // Many new shares agree on their identities sooner if the rest waits.
    if (check.isSettled || !this.isIdle) {
      const { rank } = this;
      await probe.measureSpace();
      if (this.rank !== rank && !this.isStopped) this.group.add(this);
      await probe.renewNodeDirectory();
    }
    await probe.meetOthers();
    await probe.inspectTree(() => this.isStopped);
  }

  /** Runs a check or a probe. Its calls follow each other, so it takes one thread. */
  private async inLane(lane: string, part: () => Promise<void>): Promise<void> {
    const thread = this.env.budget.acquire({ group: this.probeGroup, lane, laneMax: 1 });
    await thread.turn;
    try {
      await part();
    } catch (thrown) {
      const error = HoldfastError.from(thrown);
      this.check.failed(error);
      this.env.runtime.log.debug({ share: this.share, error: error.message }, "a probe of a share failed");
    } finally {
      thread.release();
    }
  }

  /** The check has accepted another directory. */
  private accepted(mount: HeldMount, former: HeldMount | null): void {
    const isRemount = former !== null && former.id !== mount.id;
    if (isRemount || former === null) this.probe.onNewMount();
    this.moveTo(this.env.groups.of(mount.device, mount.id));
    if (!isRemount) return this.coherence.begin();
    this.coherence.remounted();
    this.onRemount();
  }

  private moveTo(group: MountGroup): void {
    if (group === this.group || this.isStopped) return;
    const former = this.group;
    this.group = group;
    former.remove(this);
    // The others move before the node registers again: each share that moved later would cost it another incarnation.
    former.reopenAll();
    group.add(this);
  }

  private logChange(): void {
    if (this.isReopening) return;
    const { share, path, unserved } = this;
    const errors = this.conditions().filter(({ severity }) => severity === "error");
    const present = [unserved, ...errors.map(({ text }) => text)].filter(Boolean).join("; ");
    if (present === this.logged) return;
    this.logged = present;
    const { log } = this.env.runtime;
    if (unserved !== "") log.error({ share, path, why: this.rejection }, "the share is not served");
    else if (present !== "")
      log.warn({ share, why: present }, "the share is served, but its storage is in doubt");
    else log.info({ share, mount: this.check.mount?.entry ?? null }, "the share is served");
  }
}
