import type { Bugs } from "../bug.js";

/** Known bugs of the consensus core. */
export const RAFT_BUGS = {
  commitPriorTerm: {
    rule: "L6",
    breaks: "leader commits entries of earlier terms by counting replicas",
    patches: [["raft/roles/replication.js", "log.term(index) !== core.term", "false"]],
  },
  quorumOffByOne: {
    rule: "L7",
    breaks: "commit index taken one position too high in the sorted acknowledgements",
    patches: [["raft/quorum.js", "scratch[position];", "scratch[Math.min(position + 1, count - 1)];"]],
  },
  jointCommitOneHalf: {
    rule: "L34",
    breaks: "in a joint configuration only the incoming half decides on commit",
    patches: [["raft/quorum.js", "if (outgoing.length === 0)", "if (true)"]],
  },
  jointVoteOneHalf: {
    rule: "L34",
    breaks: "in a joint configuration only the incoming half decides on elections",
    patches: [["raft/quorum.js", "if (left === right)", "if (true)"]],
  },
  learnersVoteInQuorum: {
    rule: "L34",
    breaks: "learners are counted as voters of the incoming half",
    patches: [
      [
        "raft/roles/replication.js",
        "jointIndex(core.config.incoming,",
        "jointIndex([...core.config.incoming, ...core.config.learners],",
      ],
    ],
  },
  nextBelowMatch: {
    rule: "L12",
    breaks: "a rejection may move next to or below match",
    patches: [
      [
        "raft/progress/progress.js",
        "return false; this.next = this.match + 1;",
        "return false; this.next = Math.max(hint + 1, 1);",
      ],
      ["raft/progress/progress.js", "Math.max(lowered, this.match + 1)", "Math.max(lowered, 1)"],
      ["raft/progress/progress.js", "this.check(); return true;", "return true;"],
      [
        "raft/roles/leader.js",
        "hint)) return; if (progress.state === ProgressState.Replicate)",
        "hint)) return; if (false)",
      ],
    ],
  },
  truncateAtPrev: {
    rule: "L9",
    breaks: "follower drops everything after the previous index of any append",
    patches: [
      ["raft/roles/follower.js", "if (message.index < log.committed)", "if (false)"],
      [
        "raft/log/raft-log.js",
        "while (from < count &&",
        "if (prevIndex >= this.committed) this.truncateAfter(prevIndex); while (from < count &&",
      ],
    ],
  },
  truncateCommitted: {
    rule: "L11",
    breaks: "an append from below the compaction boundary is a conflict: the log is dropped for it",
    patches: [
      [
        "raft/roles/follower.js",
        "const disputed =",
        "if (message.index < log.base) log.truncateAfter(log.base); const disputed =",
      ],
    ],
  },
  ackOwnLast: {
    rule: "L10",
    breaks: "follower acknowledges its own last index rather than what the append covered",
    patches: [["raft/roles/follower.js", "response.index = covered;", "response.index = log.last;"]],
  },
  commitUnverifiedTail: {
    rule: "L10",
    breaks: "follower moves commit over entries that the append did not cover",
    patches: [
      ["raft/roles/follower.js", "Math.min(message.commit, covered)", "Math.min(message.commit, log.last)"],
    ],
  },
  ackBeforeDurable: {
    rule: "L21",
    breaks: "append responses leave before the entries are durable",
    patches: [
      [
        "raft/core.js",
        "case MessageKind.AppendResponse:",
        "case MessageKind.AppendResponse: if (message.to !== this.id) break;",
      ],
    ],
  },
  voteBeforeDurable: {
    rule: "L5",
    breaks: "vote responses leave before the vote is durable",
    patches: [
      [
        "raft/core.js",
        "case MessageKind.PreVoteResponse:",
        "case MessageKind.PreVoteResponse: if (message.to !== this.id) break;",
      ],
    ],
  },
  voteRequestBeforeDurable: {
    rule: "L18",
    breaks: "vote requests leave before the entries they advertise are durable",
    patches: [["raft/core.js", "if (this.mode.voteRequestsAtOnce)", "if (true)"]],
  },
  selfCountBeforeDurable: {
    rule: "L20",
    breaks: "leader counts itself as soon as it has appended",
    patches: [
      [
        "raft/roles/proposal.js",
        'import { broadcastAppend, committedInTerm } from "./replication.js";',
        'import { broadcastAppend, committedInTerm, maybeCommit } from "./replication.js"; import { releaseHeldReads } from "./read-index.js";',
      ],
      [
        "raft/roles/proposal.js",
        "core.send(ack);",
        "core.send(ack); core.tracker.get(core.id)?.update(core.log.last); if (maybeCommit(core, lead)) releaseHeldReads(core, lead);",
      ],
    ],
  },
  applyBeforeDurable: {
    rule: "L20",
    breaks: "committed entries are handed out before the own disk has them",
    patches: [["raft/log/raft-log.js", "if (allowUndurable)", "if (true)"]],
  },
  completionsUncounted: {
    rule: "L27",
    breaks: "the completion of one write confirms all writes handed out so far",
    patches: [["raft/drain.js", "&& core.outstanding[0].seq <= seq", ""]],
  },
  voteTwice: {
    rule: "L5",
    breaks: "a second candidate of the same term gets the vote too",
    patches: [["raft/roles/election.js", "(pre && message.term > core.term)", "true"]],
  },
  voteForgottenAtRestart: {
    rule: "L5",
    breaks: "restart keeps the term and forgets the vote",
    patches: [["raft/core.js", "this.vote = durable.hardState.vote;", "this.vote = NONE;"]],
  },
  voteWithoutLogCheck: {
    rule: "L6",
    breaks: "vote for a candidate whose log is behind",
    patches: [["raft/roles/election.js", "core.log.isUpToDate(message.index, message.logTerm)", "true"]],
  },
  preVoteIgnoresLease: {
    rule: "L4",
    breaks: "votes are granted while a leader is being heard",
    patches: [["raft/roles/election.js", "if (message.forced)", "if (true)"]],
  },
  preCandidateKeepsLeader: {
    rule: "L2",
    breaks: "a pre-candidate still names its old leader",
    patches: [["raft/core.js", "this.votes = new Map(); this.leader = NONE;", "this.votes = new Map();"]],
  },
  lowerTermSilence: {
    rule: "L1",
    breaks: "messages of a leader or pre-candidate with a lower term are not answered",
    patches: [["raft/step.js", "respondToLowerTerm(core, message);", ""]],
  },
  staleTermAccepted: {
    rule: "L6",
    breaks: "appends of a deposed leader are accepted",
    patches: [
      ["raft/step.js", "message.term !== 0", "message.term !== 0 && message.kind !== MessageKind.Append"],
    ],
  },
  readWithoutOwnTerm: {
    rule: "L39",
    breaks: "reads are confirmed before an entry of the own term is committed",
    patches: [["raft/roles/read-index.js", "if (!committedInTerm(core))", "if (false)"]],
  },
  readWithoutQuorum: {
    rule: "L39",
    breaks: "leader answers a read without hearing from a quorum",
    patches: [["raft/roles/read-index.js", "if (leaseValid(core, lead))", "if (true)"]],
  },
  readPositionReused: {
    rule: "L40",
    breaks: "every round of reads has the same position",
    patches: [["raft/reads.js", "const position = this.position + 1;", "const position = 1;"]],
  },
  readsSurviveStepDown: {
    rule: "L39",
    breaks: "a deposed leader forgets its pending reads instead of failing them",
    patches: [["raft/core.js", "of lead.reads.takeAll()", "of []"]],
  },
  leaseDuringTransfer: {
    rule: "L38",
    breaks: "leader serves lease reads while it hands over",
    patches: [
      ["raft/roles/read-index.js", "if (lead.transfer !== null)", "if (false)"],
      ["raft/roles/transfer.js", "lead.lease.end();", ""],
    ],
  },
  leaseFromAck: {
    rule: "L41",
    breaks: "lease runs from the arrival of the acknowledgements",
    patches: [
      [
        "raft/roles/read-index.js",
        "lead.lease.confirmed(lead.reads.confirmedPosition(core.config), lease.durationMs);",
        "if (!lead.lease.ended) lead.lease.untilMs = lease.nowMs() + lease.durationMs;",
      ],
    ],
  },
  transferFlagKept: {
    rule: "L36",
    breaks: "the transfer outlives the leadership",
    patches: [
      ["raft/core.js", "this.lead = null;", "this.lead = null; this.kept = lead.transfer ?? this.kept;"],
      [
        "raft/core.js",
        "const lead = new LeaderState();",
        "const lead = new LeaderState(); lead.transfer = this.kept ?? null; this.kept = null;",
      ],
    ],
  },
  transferNoDeadline: {
    rule: "L37",
    breaks: "a transfer never gives up",
    patches: [["raft/roles/transfer.js", 'endTransfer(core, lead, "deadline");', ""]],
  },
  confChangeOverlap: {
    rule: "L29",
    breaks: "a second configuration change is accepted while one is unapplied",
    patches: [
      ["raft/roles/leader.js", "lead.pendingConfIndex = log.last;", "lead.pendingConfIndex = 0;"],
      ["raft/roles/proposal.js", "if (lead.pendingConfIndex > core.log.applied)", "if (false)"],
    ],
  },
  campaignUnapplied: {
    rule: "L32",
    breaks: "a member campaigns over configuration changes it has not applied",
    patches: [
      [
        "raft/roles/election.js",
        "if (core.log.hasUnappliedConfChange()) { core.trace(",
        "if (false) { core.trace(",
      ],
      ["raft/roles/election.js", "else if (core.log.hasUnappliedConfChange())", "else if (false)"],
    ],
  },
  jointSkipped: {
    rule: "L31",
    breaks: "a joint change takes effect without its joint phase",
    patches: [
      [
        "raft/conf/changer.js",
        "return this.leaveJoint();",
        "return { ok: true, config: this.config, tracker: this.tracker };",
      ],
      [
        "raft/conf/changer.js",
        "return this.enterJoint(change.transition !== ConfTransition.JointExplicit, change.changes);",
        "const joint = this.enterJoint(true, change.changes); return joint.ok ? new Changer(joint.config, joint.tracker, this.lastIndex, this.settings).leaveJoint() : joint;",
      ],
    ],
  },
  autoLeaveLost: {
    rule: "L30",
    breaks: "only the leader that entered the joint configuration leaves it",
    patches: [
      [
        "raft/roles/proposal.js",
        "!committedInTerm(core)) return;",
        "!committedInTerm(core) || core.log.term(core.confIndex) !== core.term) return;",
      ],
    ],
  },
  staleSessionAck: {
    rule: "L13",
    breaks: "acknowledgements from an earlier membership of a peer count",
    patches: [["raft/roles/leader.js", "message.session !== progress.session", "false"]],
  },
  heartbeatCommitUnclamped: {
    rule: "L21",
    breaks: "heartbeats carry the leader's commit, beyond what the follower has",
    patches: [["raft/roles/replication.js", "Math.min(progress.match, committed)", "committed"]],
  },
  staleSnapshotInstalled: {
    rule: "L26",
    breaks: "a snapshot at or below commit replaces the log",
    patches: [["raft/roles/follower.js", "if (meta.index <= log.committed)", "if (false)"]],
  },
  snapshotNotWaited: {
    rule: "L26",
    breaks: "entries are handed out for application before the snapshot below them is installed",
    patches: [["raft/log/raft-log.js", "if (this.snapshot !== null) return false;", ""]],
  },
  logTailUnpinned: {
    rule: "L42",
    breaks: "compaction ignores snapshots in flight",
    patches: [
      ["raft/member.js", "if (core.lead !== null) { const { items }", "if (false) { const { items }"],
    ],
  },
  windowLeak: {
    rule: "L16",
    breaks: "acknowledged messages stay in the append window",
    patches: [["raft/progress/inflights.js", "freeTo(index) {", "freeTo(index) { return;"]],
  },
  windowInMessagesOnly: {
    rule: "L14",
    breaks: "the append window is not bounded in bytes",
    patches: [["raft/progress/inflights.js", "|| this.bytes >= this.bytesMax", ""]],
  },
  fullWindowSilence: {
    rule: "L15",
    breaks: "nothing is sent to a peer whose append window is full",
    patches: [
      [
        "raft/roles/replication.js",
        "const count = entries.length;",
        "const count = entries.length; if (progress.state === ProgressState.Replicate && progress.inflights.full) return false;",
      ],
    ],
  },
  undurableTold: {
    rule: "L20",
    breaks: "a leader tells a follower that an entry is durable which its disk does not have",
    patches: [["raft/roles/pair-commit.js", "const { durable } = log;", "const durable = log.last;"]],
  },
  olderTermByTwo: {
    rule: "L6",
    breaks: "a follower commits an entry of an earlier term because two disks have it",
    patches: [["raft/roles/pair-commit.js", "if (log.term(index) !== core.term)", "if (false)"]],
  },
  toldNotRead: {
    rule: "L39",
    breaks: "a read at the leader ignores what a follower may have committed before it",
    patches: [
      ["raft/roles/pair-commit.js", "Math.max(lead.toldDurable, core.log.committed)", "core.log.committed"],
    ],
  },
  uncommittedUnbounded: {
    rule: "L17",
    breaks: "a leader without a quorum appends without bound",
    patches: [["raft/roles/proposal.js", "if (over)", "if (false)"]],
  },
} as const satisfies Bugs;
