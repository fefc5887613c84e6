import type { Replica } from "../replica/api.js";
import type { Scheduler } from "../runtime/api.js";
import { every } from "../runtime/wait.js";
import type { EventRing } from "./event-ring.js";
import {
  type Condition,
  type ConditionCode,
  keyOf,
  lineOf,
  ofNode,
  type Severity,
} from "../wire/conditions.js";
import type { v1 } from "../wire/index.js";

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
  /** Those of the node, and those of the cluster as the node sees it. */
  conditions(): readonly Condition[];
}

/** The interval for state that has no change notification. A lease that is lost and regained within it is not reported. */
const POLL_MS = 500;
/** A shorter condition gets no event. */
const LASTING_POLLS = 2;
/** Every start has these until shares and peers respond, which is worth an event only when it takes long. */
const USUAL_AT_START: readonly ConditionCode[] = [
  "LEADER_UNKNOWN",
  "MEMBER_WAITING",
  "LEASE_NOT_HELD",
  "SHARE_CHECKING",
];
const START_POLLS = 20;

/** The kind of the event with which a condition begins. The one with which it ends has "-over" appended. */
const KINDS: Record<Severity, string> = {
  critical: "problem",
  error: "problem",
  warning: "warning",
  note: "note",
};

interface Seen {
  readonly condition: Condition;
  /** Polls that have yet to find it before it gets its event; zero once it has. */
  readonly pollsLeft: number;
}

/**
 * Records this node's local events, which are in no log: changes of the leader, its lease, its disk, and the conditions.
 * They carry the node's name and are ordered by revision among the replicated events.
 */
export class NodeNotes {
  private leader = 0;
  private term = 0;
  private leaseHeld = false;
  private full = false;
  /** By code and subject. */
  private readonly seen = new Map<string, Seen>();
  private isFirstPoll = true;
  private clusterTimeMs = 0;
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
  note(kind: string, text: string, about: v1.IEventTopic = {}): void {
    const { node, replica, ring } = this.env;
    // A leader that steps down falls back to the time of its last entry, and events of one revision are listed by time.
    this.clusterTimeMs = Math.max(this.clusterTimeMs, Math.round(replica.clusterTimeMs()));
    ring.push([
      {
        revision: ring.noteRevision(replica.appliedIndex),
        clusterTimeMs: this.clusterTimeMs,
        wallMs: Date.now(),
        node,
        seenBy: node,
        kind,
        text,
        ...about,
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
    this.pollConditions();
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

  private pollConditions(): void {
    const present = new Set<string>();
    for (const given of this.env.conditions()) {
      const condition = { ...given, subject: given.subject || ofNode(this.env.node) };
      const key = keyOf(condition);
      if (present.has(key)) continue;
      present.add(key);
      const isUsual = this.isFirstPoll && USUAL_AT_START.includes(condition.code);
      const before = this.seen.get(key)?.pollsLeft ?? (isUsual ? START_POLLS : LASTING_POLLS);
      this.seen.set(key, { condition, pollsLeft: Math.max(0, before - 1) });
      if (before === 1) this.noteCondition(condition, "", lineOf(condition));
    }
    this.isFirstPoll = false;
    for (const [key, { condition, pollsLeft }] of this.seen) {
      if (present.has(key)) continue;
      this.seen.delete(key);
      if (pollsLeft === 0) this.noteCondition(condition, "-over", `resolved: ${condition.text}`);
    }
  }

  private noteCondition({ code, severity, subject }: Condition, suffix: string, text: string): void {
    this.note(KINDS[severity] + suffix, text, { code, subject });
  }
}
