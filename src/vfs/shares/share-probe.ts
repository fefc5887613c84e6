import type { Condition } from "../../wire/conditions.js";
import type { Vfs, VfsSpace } from "../api.js";
import type { CoherenceProbe } from "./coherence-probe.js";
import { othersServing, type ShareMonitorEnv } from "./monitor-env.js";
import type { MountGroup } from "./mount-group.js";
import { mayCache, type Mount, mountAdvice, mountProblem } from "./mounts.js";
import { renewNodeDirectory } from "./node-directory.js";
import { checkRoot } from "./open-root.js";
import type { ShareCheck } from "./share-check.js";
import { OthersWatch } from "./watch-others.js";

const SPACE_EVERY_MS = 5_000;

/** The share that is probed, as its monitor has it. */
export interface Probed {
  readonly vfs: Vfs;
  readonly forProbes: Vfs;
  readonly coherence: CoherenceProbe;
  readonly group: MountGroup;
  /** The share whose probes stand for this one's mount. */
  readonly representative: string;
}

/**
 * The work in a directory that has passed its check: it measures the free space, keeps the node's own files there, and exchanges
 * files with the other nodes, to find out whether the mount is coherent.
 */
export class ShareProbe {
  /** The free space of the root, as of a recent probe. */
  space: VfsSpace | null = null;
  /** Set while local users can enter the root past the share's permissions. */
  openRoot: Condition | null = null;
  /** Where this node keeps its temporary names; empty until it is made. */
  nodeDirectory = "";
  private measuredMs = -Infinity;
  private isExchanging = false;
  /** Null where the mount cannot cache. */
  private others: OthersWatch | null = null;
  /** The place for which `updateTree` is done. */
  private updated = "";
  /** The same for `markTree`. */
  private marked = "";
  private marking: Promise<void> | null = null;

  constructor(
    private readonly env: ShareMonitorEnv,
    private readonly check: ShareCheck,
    private readonly probed: Probed,
  ) {}

  /** This share is where a mount is tested: this node's, or that of a node with other mounts or an earlier release. */
  get testsMount(): boolean {
    return this.isRepresentative || this.probed.coherence.isAsked;
  }

  /** Why this mount must not be used together with the others, and what to do; empty when nothing is known against it. */
  get incoherence(): string {
    const { group } = this.probed;
    if (group.incoherence !== "") return group.incoherence;
    const problem = this.mount === null ? "" : mountProblem(this.mount);
    if (problem === "") return "";
    const isAlone = this.mountCoherence.present().length === 0 && othersServing(this.env).length === 0;
    return isAlone ? "" : problem;
  }

  /**
   * Why the share is left to other nodes; empty if it is not. A node with an incoherent mount serves only while no other does. It
   * does not begin beside one, and of several that have begun, the first by name goes on.
   */
  get leftToOthers(): string {
    const { node, acceptIncoherent } = this.env;
    const incoherence = acceptIncoherent ? "" : this.incoherence;
    if (incoherence === "") return "";
    const hasBegun = this.env.serving().includes(node);
    const others = othersServing(this.env).filter(
      (name) => !hasBegun || name < node || !this.mountCoherence.isIncoherent(name),
    );
    if (others.length === 0) return "";
    return `left to ${others.join(", ")}, since ${incoherence} (acceptIncoherent: true serves it all the same)`;
  }

  /** Call it when the share is on a mount that it has not had before. */
  onNewMount(): void {
    const { mount } = this;
    this.others =
      mount && mayCache(mount) ? new OthersWatch(this.probed.forProbes, this.env.runtime.scheduler) : null;
  }

  async measureSpace(): Promise<void> {
    const nowMs = this.env.runtime.clock.monotonicMs();
    if (nowMs - this.measuredMs < SPACE_EVERY_MS) return;
    this.measuredMs = nowMs;
    this.space = await this.probed.vfs.space().catch(() => this.space);
  }

  async renewNodeDirectory(): Promise<void> {
    const { node, runtime } = this.env;
    this.nodeDirectory = await renewNodeDirectory(this.probed.vfs, this.mount, node, runtime.clock.wallMs());
  }

  async meetOthers(): Promise<void> {
    const { coherence, vfs } = this.probed;
    const [nodes, incoherent] = [this.env.nodes(), this.incoherence !== ""];
    if (this.check.isSettled && !this.testsMount) {
      this.endExchanges();
      return coherence.listen(vfs, nodes);
    }
    this.isExchanging = true;
    if (this.testsMount) await coherence.exchange(vfs, nodes, incoherent, this.isRepresentative);
    else await coherence.greet(vfs, nodes, incoherent);
    this.reportFinding();
  }

  /** Checks the root's mode, and updates what the tree stores about itself. */
  async inspectTree(isStopped: () => boolean): Promise<void> {
    const { share, path, filePermissions: kind } = this.env;
    const { vfs } = this.probed;
    const root = kind && (await vfs.stat("", { bare: true }));
    this.openRoot = kind && root ? await checkRoot(share, path, kind, root.mode) : null;
    // A failure to mark the tree fails the calls of clients. It says nothing against the directory.
    if (!isStopped()) await this.mark()?.catch(() => {});
    if (this.updated !== this.check.place && (await this.env.updateTree?.(vfs, isStopped)))
      this.updated = this.check.place;
  }

  /** Null if the tree has its mark, or none is due yet. */
  mark(): Promise<void> | null {
    const { place } = this.check;
    if (place === "" || place === this.marked) return null;
    this.marking ??=
      this.env
        .markTree?.()
        ?.then(() => void (this.marked = place))
        .finally(() => (this.marking = null)) ?? null;
    return this.marking;
  }

  /** Watches in the background how soon the other nodes' changes become visible. */
  watchOthers(): void {
    if (this.testsMount)
      void this.others?.watch(this.probed.coherence.lives()).then(() => this.reportFinding());
  }

  endExchanges(): void {
    if (!this.isExchanging) return;
    this.isExchanging = false;
    this.probed.coherence.pause();
    this.reportFinding();
  }

  private get mount(): Mount | null {
    return this.check.mount?.entry ?? null;
  }

  private get isRepresentative(): boolean {
    return this.probed.representative === this.env.share;
  }

  /** The coherence probe that knows what the other nodes say at present. */
  private get mountCoherence(): CoherenceProbe {
    const { probed } = this;
    return (this.isExchanging ? probed : (probed.group.representative ?? probed)).coherence;
  }

  private reportFinding(): void {
    this.probed.group.report(this.env.share, this.finding());
  }

  /** What the exchanges in this share have found against the mount. */
  private finding(): string {
    const { coherence } = this.probed;
    const late = [...new Set([...coherence.lateFor(), ...(this.others?.late ?? [])])].sort();
    if (late.length > 0)
      return `changes by ${late.join(", ")} become visible late here, so writes can be lost: ${mountAdvice(this.mount)}`;
    const peers = coherence.present().length;
    const others = coherence.otherNumbers();
    if (others.length > 0 && others.length * 2 > peers)
      return (
        `${others.join(", ")} and ${this.env.node} see different inode numbers for one file, so locks do not meet and handles ` +
        "do not survive a failover: mount it at all nodes in the same way, with numbers of the server's"
      );
    return "";
  }
}
