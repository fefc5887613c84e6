import type { Replica } from "../../replica/api.js";
import { memberName } from "../members.js";
import type { LeaderNote, LeadershipView } from "./world.js";

/** Elections are rare, and the latest notes are enough to show an election storm. */
const NOTES_MAX = 64;

/** The leadership changes and transfer requests that this node has seen since it started. */
export class LeaderLog {
  private readonly notes: (Omit<LeaderNote, "text"> & { text(): string })[] = [];
  private known = "";

  constructor(private readonly replica: Replica) {
    replica.onRoleChange(() => this.observe());
  }

  /** An operator requested a leadership transfer at this node. */
  asked(to: string, reason: string): void {
    const target = to === "" ? "" : ` to ${to}`;
    const why = reason === "" ? "" : ` (${reason})`;
    this.note(() => `leadership transfer requested${target}${why}`);
  }

  view(): LeadershipView {
    const { replica } = this;
    const { raft, lastElectionCause } = replica.status();
    const { leaderId, ready } = replica.leader();
    return {
      self: raft.id,
      leaderId,
      term: raft.term,
      ready: leaderId !== raft.id || ready,
      problems: replica.conditions(),
      voters: raft.config.voters,
      learners: raft.config.learners,
      cause: lastElectionCause,
      notes: this.notes.map((each) => ({ ...each, text: each.text() })),
    };
  }

  private observe(): void {
    const { leaderId, term, isLeader } = this.replica.leader();
    const key = `${leaderId} ${term}`;
    if (key === this.known) return;
    this.known = key;
    const why = isLeader ? `: ${this.replica.status().lastElectionCause}` : "";
    // The name is looked up when it is shown: before the first entries are applied no member has one.
    this.note(() =>
      leaderId === 0
        ? `no leader is known to this node in term ${term}`
        : `${memberName(this.replica, leaderId)} leads in term ${term}${why}`,
    );
  }

  private note(text: () => string): void {
    this.notes.push({
      revision: this.replica.appliedIndex,
      clusterTimeMs: Math.round(this.replica.clusterTimeMs()),
      wallMs: Date.now(),
      text,
    });
    if (this.notes.length > NOTES_MAX) this.notes.shift();
  }
}
