import type { Replica } from "../replica/api.js";
import type { Scheduler } from "../runtime/api.js";
import { every } from "../runtime/wait.js";
import type { EventRing } from "./event-ring.js";

/** What the notes of a node stand on. */
export interface NodeNotesEnv {
  readonly node: string;
  readonly replica: Pick<Replica, "appliedIndex" | "clusterTimeMs" | "leader" | "status" | "onRoleChange">;
  readonly scheduler: Scheduler;
  readonly ring: EventRing;
  /** A member's name; its number where it is not known yet. */
  nameOf(raftId: number): string;
  /** Of the file node; undefined without that role. */
  leaseLeftMs(): number | undefined;
  /** Why no lease is asked for; empty when nothing is wrong. */
  withheld(): string;
  diskFull(): boolean;
  /** What else is wrong here, in words. */
  problems(): readonly string[];
}

/** Between two looks at what tells no change by itself. A lease that is lost and held again in between was never missed. */
const LOOK_MS = 500;
/** What is over sooner was none, as at each start until shares and peers have answered. */
const LASTING_LOOKS = 2;

interface Problem {
  readonly text: string;
  /** At which it was there. */
  readonly looks: number;
}

/**
 * Notes what this node sees by itself and no log tells: who leads, its lease, its disk, and what else is wrong with it. In
 * the order of revisions beside what the log tells, as events that carry the node's name.
 */
export class NodeNotes {
  private leader = 0;
  private term = 0;
  private leaseHeld = false;
  private full = false;
  /** By the text without its figures, which change all the time. */
  private readonly problems = new Map<string, Problem>();
  private readonly endings: readonly (() => void)[];

  constructor(private readonly env: NodeNotesEnv) {
    // The first look is not at once: the start itself holds the event loop, and is no problem.
    const endLooks = every(env.scheduler, LOOK_MS, () => this.look());
    this.endings = [env.replica.onRoleChange(() => this.lookAtLeader()), endLooks];
  }

  stop(): void {
    for (const end of this.endings) end();
  }

  /** Puts down that something happened here now. */
  note(kind: string, text: string): void {
    const { node, replica, ring } = this.env;
    ring.push([
      {
        revision: ring.noteRevision(replica.appliedIndex),
        clusterTimeMs: Math.round(replica.clusterTimeMs()),
        wallMs: Date.now(),
        node,
        seenBy: node,
        kind,
        text,
      },
    ]);
  }

  private lookAtLeader(): void {
    const { replica } = this.env;
    const { leaderId, term, isLeader } = replica.leader();
    if (leaderId === this.leader && (leaderId === 0 || term === this.term)) return;
    if (leaderId !== 0) this.note("leader-changed", `${this.env.nameOf(leaderId)} leads in term ${term}`);
    else this.note("leader-lost", `no leader is known to this node in term ${term}`);
    if (isLeader)
      this.note("leader-elected", `elected in term ${term}: ${replica.status().lastElectionCause}`);
    this.leader = leaderId;
    this.term = term;
  }

  private look(): void {
    this.lookAtLease();
    const full = this.env.diskFull();
    if (full !== this.full)
      this.note(
        full ? "disk-full" : "disk-has-room",
        full
          ? "the data directory's disk is full: requests that need space are rejected"
          : "the data directory's disk has free space again",
      );
    this.full = full;
    this.lookAtProblems();
  }

  private lookAtLease(): void {
    const left = this.env.leaseLeftMs();
    if (left === undefined || left > 0 === this.leaseHeld) return;
    this.leaseHeld = left > 0;
    const why = this.env.withheld();
    if (this.leaseHeld) this.note("lease-held", "the node lease is held: files are served");
    else
      this.note(
        "lease-lost",
        `the node lease has expired: no files are served${why === "" ? "" : `; ${why}`}`,
      );
  }

  private lookAtProblems(): void {
    const present = new Map(this.env.problems().map((text) => [text.replaceAll(/\d+/g, "#"), text]));
    for (const [key, text] of present) {
      const problem = { text, looks: (this.problems.get(key)?.looks ?? 0) + 1 };
      this.problems.set(key, problem);
      if (problem.looks === LASTING_LOOKS) this.note("problem", text);
    }
    for (const [key, { text, looks }] of this.problems) {
      if (present.has(key)) continue;
      this.problems.delete(key);
      if (looks >= LASTING_LOOKS) this.note("problem-over", `resolved: ${text}`);
    }
  }
}
