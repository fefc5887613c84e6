import type { DropReason, Effects, Index, RaftId } from "../raft/index.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { MemberChange } from "./api.js";
import type { Member } from "./member.js";
import type { Handover, Spreading } from "./member-state.js";
import { changeProblem, nameOf, takesVote, toConfChange } from "./membership.js";
import { outcomeUnknown } from "./proposals.js";
import { readBarrier } from "./reads.js";
import { advantageOf, bestSuccessor, isFullerThanLeader } from "./succession.js";

// ---- who leads -------------------------------------------------------------------------------------------------------

/** Resolves with null when `to` leads, or with why it does not. */
export function transferLeadership(member: Member, to: RaftId): Promise<v1.IErrorDetail | null> {
  if (member.role.leaderId === to) return Promise.resolve(transferError(to, "target-is-leader"));
  if (isFullerThanLeader(member, to))
    return Promise.resolve(
      errorDetail(ErrorCode.PRECONDITION_FAILED, `the disk of ${nameOf(member, to)} is nearly full`, {
        next: "free space on it, or choose another member",
      }),
    );
  const reason = member.raft.transferLeader(to);
  member.schedule();
  if (reason !== null) return Promise.resolve(transferError(to, reason));
  return handoverTo(member, to, electionTimeouts(member, 3));
}

function handoverTo({ waits }: Member, to: RaftId, deadlineMs: number): Promise<v1.IErrorDetail | null> {
  return new Promise((done) => waits.handovers.push({ to, deadlineMs, done }));
}

function electionTimeouts({ clock, config }: Member, count: number): number {
  return clock.monotonicMs() + count * config.tickMs * config.electionTicks;
}

/** Gives the leadership to the fittest other one, without waiting; false when all would lead worse. */
export function giveAway(member: Member): boolean {
  const target = bestSuccessor(member);
  return target !== 0 && advantageOf(member, target) >= 0 && member.raft.transferLeader(target) === null;
}

/** Gives it to the fittest other one in any case, and waits: another one leads when it resolves, if that was possible in time. */
export async function handOver(member: Member): Promise<void> {
  const target = bestSuccessor(member);
  if (!member.role.isLeader || target === 0 || member.raft.transferLeader(target) !== null) return;
  member.schedule();
  await handoverTo(member, target, electionTimeouts(member, 1));
}

/** The core says how a transfer ended. Success shows as a new leader. */
export function transferEnded(
  member: Member,
  { target, reason }: NonNullable<Effects["transferEnded"]>,
): void {
  if (reason !== null) endHandovers(member, (h) => h.to === target, transferError(target, reason));
}

/** Another leader may be known. */
export function leaderSeen(member: Member): void {
  const { leaderId } = member.role;
  if (leaderId !== 0) endHandovers(member, (h) => h.to === leaderId, null);
}

function endHandovers(
  { waits }: Member,
  which: (handover: Handover) => boolean,
  error: v1.IErrorDetail | null,
): void {
  const ended = waits.handovers.filter(which);
  if (ended.length === 0) return;
  waits.handovers = waits.handovers.filter((handover) => !ended.includes(handover));
  for (const { done } of ended) done(error);
}

/** A rejection of the core in words. */
function transferError(target: RaftId, reason: DropReason): v1.IErrorDetail {
  switch (reason) {
    case "target-is-leader":
      return errorDetail(ErrorCode.NO_CHANGE, `member ${target} is already the leader`);
    case "target-not-voter":
      return errorDetail(ErrorCode.PRECONDITION_FAILED, `member ${target} is a learner`, {
        next: "holdfast members list",
      });
    case "no-leader":
    case "not-leader":
      return errorDetail(ErrorCode.NO_QUORUM, "no leader is known", { retryAfterMs: 100 });
    default:
      return errorDetail(ErrorCode.PRECONDITION_FAILED, `member ${target} did not take over: ${reason}`, {
        next: "holdfast status",
      });
  }
}

// ---- who belongs -----------------------------------------------------------------------------------------------------

/** Resolves with null when the change is applied here, or with why it was rejected. */
export function changeMembers(member: Member, change: MemberChange): Promise<v1.IErrorDetail | null> {
  const { raft } = member;
  const status = raft.status();
  const problem = leaderOnly(member) ?? changeProblem(change, status);
  if (problem !== null) return Promise.resolve(problem);
  const vote = takesVote(change, status);
  if (vote && change.member.raftId === status.id) return makeWay(member);
  const result = raft.proposeConfChange(toConfChange(change), change.ifConfIndex);
  member.schedule();
  if (!result.ok)
    return Promise.resolve(
      errorDetail(ErrorCode.PRECONDITION_FAILED, `the change was rejected: ${result.reason}`, {
        next: "holdfast members list",
        retryAfterMs: 100,
      }),
    );
  const { index } = result;
  const applied = new Promise<v1.IErrorDetail | null>(
    (done) => void member.waits.changes.push({ index, done }),
  );
  return vote ? applied.then((error) => error ?? whenKnown(member, index)) : applied;
}

/**
 * A leader does not take its own vote away; its successor does that. The others would apply the change only after they have heard
 * of the commit. An operator who reads "done" and stops the process before that would leave them waiting for a vote that is gone.
 */
async function makeWay(member: Member): Promise<v1.IErrorDetail> {
  const target = bestSuccessor(member);
  if (target === 0)
    return errorDetail(
      ErrorCode.PRECONDITION_FAILED,
      `member ${member.raftId} leads, and no other voter can take over`,
      { next: "holdfast status" },
    );
  const failed = await transferLeadership(member, target);
  return failed ?? leaderOnly(member) ?? errorDetail(ErrorCode.NOT_LEADER, `member ${target} leads`);
}

function leaderOnly({ role, machine }: Member): v1.IErrorDetail | null {
  if (role.ready) return null;
  for (const { raftId, name, grpcAddress } of machine.members()) {
    if (raftId !== role.leaderId || role.isLeader) continue;
    const leader = { node: name, grpcAddress: grpcAddress };
    return errorDetail(ErrorCode.NOT_LEADER, `${leader.node} leads`, { leader });
  }
  return errorDetail(ErrorCode.NO_QUORUM, "no leader is ready", { retryAfterMs: 200 });
}

/**
 * An entry was applied. A change that waits for its index is done if the entry is that change; a later leader may have put
 * something else there.
 */
export function changeApplied({ waits }: Member, index: Index, isChange: boolean): void {
  if (waits.changes.length === 0) return;
  const due = waits.changes.filter((change) => change.index <= index);
  waits.changes = waits.changes.filter((change) => change.index > index);
  for (const change of due)
    change.done(change.index === index && isChange ? null : outcomeUnknown("another leader overwrote it"));
}

/** Resolves when all present voters that can be reached know it, at the latest after a few election timeouts. */
function whenKnown(member: Member, index: Index): Promise<null> {
  return new Promise((done) => {
    member.waits.spreading.push({ index, deadlineMs: electionTimeouts(member, 3), done: () => done(null) });
    spread(member);
  });
}

// The next heartbeat tells a follower that what it has is committed; its response shows that it knows.
function spread(member: Member): void {
  const { waits, role, clock } = member;
  if (waits.spreading.length === 0) return;
  const { progress } = member.raft.status();
  const waiting: Spreading[] = [];
  for (const change of waits.spreading) {
    const { index, deadlineMs, done } = change;
    const told = () => done(null);
    if (clock.monotonicMs() >= deadlineMs || !role.isLeader) told();
    else if (progress.some((p) => !p.isLearner && p.answers && p.match < index)) waiting.push(change);
    else readBarrier(member, deadlineMs).then(told, told);
  }
  waits.spreading = waiting;
}

// ---- both ------------------------------------------------------------------------------------------------------------

/** At each tick. */
export function checkWaits(member: Member, nowMs: number): void {
  if (member.waits.handovers.length > 0) {
    leaderSeen(member);
    const late = errorDetail(ErrorCode.DEADLINE_EXCEEDED, "the leadership did not move in time", {
      next: "holdfast status",
    });
    endHandovers(member, ({ deadlineMs }) => deadlineMs <= nowMs, late);
  }
  spread(member);
}

/** The member ends. */
export function closeWaits(member: Member): void {
  const { waits } = member;
  endHandovers(member, () => true, errorDetail(ErrorCode.STOPPING, "this member is stopping"));
  for (const { done } of waits.changes.splice(0)) done(outcomeUnknown("this member stopped"));
  for (const { done } of waits.spreading.splice(0)) done(null);
}
