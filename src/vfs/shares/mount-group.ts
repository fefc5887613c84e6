import type { Vfs } from "../api.js";
import type { CoherenceProbe } from "./coherence-probe.js";
import { type Fitness, tryStorage, tryWriting } from "./trial.js";

/** A share, as the others on its mount know it. */
export interface GroupMember {
  readonly share: string;
  /** A higher rank makes a better representative. */
  readonly rank: number;
  readonly coherence: CoherenceProbe;
  /** Probes the share once, even if it is idle. */
  takeTurn(): void;
  /** Serves nothing more until the share's path has been opened again. */
  reopen(): void;
}

const TURN_EVERY_MS = 3_000;

/**
 * The shares that a node has on one mount. What a mount supports, whether it responds and whether it caches is the same for all of
 * them, so only one, the representative, is probed all the time. Among equals it is the first by name, so that nodes with the same mounts meet in
 * the same directory. The others take turns, one every few seconds however many they are.
 */
export class MountGroup {
  representative: GroupMember | undefined;
  /** In the order of their next turns. */
  private readonly members = new Set<GroupMember>();
  /** By the share in which it was found. It outlasts that share, since the mount is no better without it. */
  private readonly findings = new Map<string, string>();
  private isFit: Promise<boolean> | null = null;
  private turnMs: number | null = null;

  constructor(private readonly onEmpty: () => void = () => {}) {}

  /** Call it again when the member's rank changes. */
  add(member: GroupMember): void {
    this.members.add(member);
    this.chooseRepresentative();
  }

  remove(member: GroupMember): void {
    if (!this.members.delete(member)) return;
    this.chooseRepresentative();
    if (this.members.size === 0) this.onEmpty();
  }

  /** One share was found on a new mount, so the others have probably moved too. */
  reopenAll(): void {
    for (const member of this.members) member.reopen();
  }

  /** Gives the next share its turn, if that is due. */
  passTurn(nowMs: number): void {
    this.turnMs ??= nowMs;
    if (nowMs - this.turnMs < TURN_EVERY_MS) return;
    this.turnMs = nowMs;
    const next = [...this.members].find((member) => member !== this.representative);
    if (next === undefined) return;
    this.members.delete(next);
    this.members.add(next);
    next.takeTurn();
  }

  /** Once one share has passed the whole trial, the others only have to be writable. */
  async tryShare(vfs: Vfs, node: string): Promise<Fitness> {
    if (this.isFit !== null && (await this.isFit)) return tryWriting(vfs, node);
    const trial = tryStorage(vfs, node);
    this.isFit = trial.then(
      (fitness) => fitness !== "full" && fitness.fit,
      () => false,
    );
    return trial;
  }

  /** What the coherence probe has found against the mount; empty if nothing. */
  get incoherence(): string {
    const [finding = ""] = this.findings.values();
    return finding;
  }

  report(share: string, incoherence: string): void {
    if (incoherence === "") this.findings.delete(share);
    else this.findings.set(share, incoherence);
  }

  private chooseRepresentative(): void {
    const former = this.representative;
    [this.representative] = [...this.members].sort((a, b) => b.rank - a.rank || (a.share < b.share ? -1 : 1));
    if (this.representative !== former) this.representative?.takeTurn();
  }
}

/** The groups of one node. Linux reuses the numbers of mounts, so a group ends with its last share. */
export class MountGroups {
  private readonly groups = new Map<string, MountGroup>();

  of(device: string, mountId: string): MountGroup {
    const key = `${device} ${mountId}`;
    const group = this.groups.get(key) ?? new MountGroup(() => this.groups.delete(key));
    this.groups.set(key, group);
    return group;
  }
}
