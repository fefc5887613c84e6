import type { Message, RaftId, RoleChange, Term } from "../raft/index.js";
import type { Timer } from "../runtime/api.js";
import { rememberCommitted } from "./forgotten.js";
import { leadershipOver } from "./forwarding.js";
import { giveAway, leaderSeen } from "./leadership.js";
import type { Member } from "./member.js";
import { rankAfter } from "./membership.js";
import { cancelSnapshots } from "./snapshot-sender.js";

/** The first in line campaigns within this time after the link broke. */
const FIRST_SPREAD_MS = 5;
/** Each place further back waits this much longer, so that one candidate usually has the field to itself. */
const RANK_STEP_MS = 60;
/** A pre-vote is asked for again after this time: the others may not have noticed the broken link yet. */
const AGAIN_MIN_MS = 20;
const AGAIN_SPREAD_MS = 20;
/** A vote that waits for disks is left alone for this long, and so is another member's election. */
const ELECTION_MS = 150;
/** After that long the election timeout is left to it. */
const GIVE_UP_MS = 1_000;

// ---- a new role ------------------------------------------------------------------------------------------------------

/** The core has another role, another term, or knows another leader. */
export function roleChanged(member: Member, change: RoleChange): void {
  const before = member.role;
  const isLeader = change.role === "leader";
  const same = before.isLeader === isLeader && before.term === change.term;
  const role = { isLeader, term: change.term, leaderId: change.leader, ready: same && before.ready };
  member.role = role;
  if (!same) leadershipOver(member, before.term);
  if (!same && isLeader) rememberCommitted(member);
  if (before.isLeader && !isLeader) {
    member.time.stopLeading();
    cancelSnapshots(member);
  }
  noteCause(member, change);
  member.reads.paused = false;
  leaderSeen(member);
  if (!same || role.leaderId !== before.leaderId) {
    member.log.info({ ...role, role: change.role, cause: member.elections.cause }, "role changed");
    member.onRole.emit(role);
  }
  member.schedule();
}

function noteCause(member: Member, { role, leader, term }: RoleChange): void {
  const { elections, raftId } = member;
  const stands = role === "pre-candidate" || role === "candidate";
  if (stands) member.meter.count("elections_started");
  if (stands && (role === "pre-candidate" || elections.lastRole === "follower")) {
    // A candidate that has not asked for a pre-vote was told to stand: the leader before hands over.
    const alone = member.raft.status().config.voters.every((voter) => voter === raftId);
    const told = role === "candidate" && !alone;
    elections.cause =
      elections.plannedFor ||
      (told
        ? "the previous leader transferred leadership"
        : "no heartbeat from a leader within the election timeout");
  } else if (role === "follower" && leader !== 0) {
    elections.cause = `member ${leader} was elected in term ${term}`;
  }
  if (leader !== 0) elections.plannedFor = "";
  elections.lastRole = role;
}

/** Gives the leadership to the fittest other member, if there is one. */
export function stepAside(member: Member, reason: string): void {
  if (!giveAway(member)) return;
  member.log.warn({ reason }, "transferring leadership to a fitter member");
  member.elections.cause = reason;
  member.meter.count("leader_self_demotions");
}

// ---- a broken link to the leader -------------------------------------------------------------------------------------

/**
 * A broken link to the leader is a hint that it died: its kernel closes the connections of a killed process within
 * milliseconds, long before an election timeout. It is only a hint. Safety never rests on it: candidates still need
 * votes of a majority, and a leader that lives wins its followers back with the next heartbeat.
 */
export function linkBroke(member: Member, peer: RaftId): void {
  const { elections, raft, role } = member;
  if (peer === 0 || peer !== role.leaderId || elections.lost === peer || standsNever(member)) return;
  const rank = rankAfter(peer, member.raftId, member.position.confState);
  raft.forgetLeader();
  if (rank < 0) return;
  elections.lost = peer;
  elections.lostSinceMs = member.clock.monotonicMs();
  elections.lostTerm = raft.status().term;
  elections.firstTry = tryLater(member, rank * RANK_STEP_MS + member.random.below(FIRST_SPREAD_MS));
}

/** A candidate that lacks the leader's last batch cannot win, so this member does not wait for its place in line. */
export function preVoteAsked(member: Member, { index }: Message): void {
  const { elections, raft, raftId, position } = member;
  if (elections.lost === 0 || elections.firstTry === null || index >= raft.status().lastIndex) return;
  elections.firstTry.cancel();
  elections.firstTry = null;
  tryLater(member, Math.max(0, rankAfter(elections.lost, raftId, position.confState) - 1) * FIRST_SPREAD_MS);
}

function standsNever({ stopping, dead, role }: Member): boolean {
  return stopping || dead !== null || role.isLeader;
}

function tryLater(member: Member, delayMs: number): Timer {
  const { lost } = member.elections;
  return member.scheduler.after(delayMs, () => {
    if (member.elections.lost === lost) tryToFollow(member, lost);
  });
}

function tryToFollow(member: Member, lost: RaftId): void {
  const { elections, raft } = member;
  const nowMs = member.clock.monotonicMs();
  elections.firstTry = null;
  const { role, term, leader } = raft.status();
  const back = leader !== 0 || member.connected.has(lost) || standsNever(member);
  if (back || nowMs - elections.lostSinceMs > GIVE_UP_MS) {
    elections.lost = 0;
    return;
  }
  const waitMs = role === "candidate" ? ownElection(member, nowMs, term) : othersElection(member, term);
  if (waitMs > 0) return void tryLater(member, waitMs);
  elections.candidateSinceMs = 0;
  elections.plannedFor = `the link to leader ${lost} broke`;
  // With a pre-vote, so that a living leader is not disturbed.
  raft.campaign();
  member.schedule();
  tryLater(member, AGAIN_MIN_MS + member.random.below(AGAIN_SPREAD_MS));
}

/** How long the votes that were asked for get before they are asked for again. */
function ownElection({ elections }: Member, nowMs: number, term: Term): number {
  if (elections.candidateSinceMs === 0) elections.candidateSinceMs = nowMs;
  elections.lostTerm = term;
  return nowMs - elections.candidateSinceMs < ELECTION_MS ? AGAIN_MIN_MS : 0;
}

/** Another member began a term: it gets time to win. */
function othersElection({ elections, random }: Member, term: Term): number {
  if (term <= elections.lostTerm) return 0;
  elections.lostTerm = term;
  return ELECTION_MS + random.below(AGAIN_SPREAD_MS);
}
