import type { Replica } from "../replica/api.js";
import type { Scheduler } from "../runtime/api.js";
import { every } from "../runtime/wait.js";
import type { EventRing } from "./event-ring.js";

/** The dependencies of `NodeNotes`. */
export interface NodeNotesEnv {
  readonly node: string;
  readonly replica: Pick<Replica, "appliedIndex" | "clusterTimeMs" | "leader" | "status" | "onRoleChange">;
  readonly scheduler: Scheduler;
  readonly ring: EventRing;
  /** A member's name, or its id if that is not known yet. */
  nameOf(raftId: number): string;
  /** Of the file node; undefined without that role. */
  leaseLeftMs(): number | undefined;
  /** Why no lease is requested; empty when nothing is wrong. */
  withheld(): string;
  diskFull(): boolean;
  /** The node's other problems. */
  problems(): readonly string[];
}

/** The interval for state that has no change notification. A lease that is lost and regained within it is not reported. */
const POLL_MS = 500;
/** A shorter problem is not reported: every start has some until shares and peers respond. */
const LASTING_POLLS = 2;

interface Problem {
  readonly text: string;
  /** Consecutive polls that found it. */
  readonly polls: number;
}

/**
 * Records this node's local events, which are in no log: changes of the leader, its lease, its disk and its other problems.
 * They carry the node's name and are ordered by revision among the replicated events.
 */
export class NodeNotes {
  private leader = 0;
  private term = 0;
  private leaseHeld = false;
  private full = false;
  /** Keyed by the text without its numbers, which keep changing. */
  private readonly problems = new Map<string, Problem>();
  private readonly endings: readonly (() => void)[];

  constructor(private readonly env: NodeNotesEnv) {
    // The first poll is delayed: the start itself blocks the event loop, which is not a problem.
    const stopPolling = every(env.scheduler, POLL_MS, () => this.poll());
    this.endings = [env.replica.onRoleChange(() => this.pollLeader()), stopPolling];
  }

  stop(): void {
    for (const end of this.endings) end();
  }

  /** Records a local event. */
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

  private pollLeader(): void {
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

  private poll(): void {
    this.pollLease();
    const full = this.env.diskFull();
    if (full !== this.full)
      this.note(
        full ? "disk-full" : "disk-has-room",
        full
          ? "the data directory's disk is full: requests that need space are rejected"
          : "the data directory's disk has free space again",
      );
    this.full = full;
    this.pollProblems();
  }

  private pollLease(): void {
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

  private pollProblems(): void {
    const present = new Map(this.env.problems().map((text) => [text.replaceAll(/\d+/g, "#"), text]));
    for (const [key, text] of present) {
      const problem = { text, polls: (this.problems.get(key)?.polls ?? 0) + 1 };
      this.problems.set(key, problem);
      if (problem.polls === LASTING_POLLS) this.note("problem", text);
    }
    for (const [key, { text, polls }] of this.problems) {
      if (present.has(key)) continue;
      this.problems.delete(key);
      if (polls >= LASTING_POLLS) this.note("problem-over", `resolved: ${text}`);
    }
  }
}
