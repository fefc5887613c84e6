/**
 * Which member should lead. All members rank each other alike: that one can accept writes counts first, then a disk that is not
 * slow, and then the number of working links. Leadership moves of its own accord only up that ranking.
 */
import type { RaftId } from "../raft/index.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { Member } from "./member.js";
import { nameOf } from "./membership.js";
import { DISK_STALL_MS, heardReports, isSlowDisk, LASTING_ROUNDS, ownReport } from "./peer-reports.js";

/** A transfer that fails has held up all proposals for an election timeout, so the next one waits so many rounds more. */
const RETRY_ROUNDS = 3;
/** A move has helped once all members have kept up for so many rounds. */
const HELPED_ROUNDS = 8;
/** Time for several elections among the others. */
const RESIGNED_ROUNDS = 12;
const HANDOVER_RETRY_MS = 100;

/** The living voter that ranks highest, and among equals has most of the log; zero for none. */
export function bestSuccessor(member: Member): RaftId {
  const [best] = member.raft
    .status()
    .progress.filter(
      ({ id, isLearner, answers }) =>
        id !== member.raftId && !isLearner && answers && member.connected.has(id),
    )
    .sort((a, b) => advantageOf(member, b.id) - advantageOf(member, a.id) || b.match - a.match);
  return best?.id ?? 0;
}

/** Positive if the peer would lead better than this member, and negative if worse. Zero for one that has not reported. */
export function advantageOf(member: Member, id: RaftId): number {
  const report = member.reports.peers.get(id)?.report;
  return report?.hears ? rankOf(member, report) - rankOf(member, ownReport(member)) : 0;
}

function rankOf(member: Member, report: v1.IPeerReport): number {
  const [links, diskMs] = [report.links ?? 0, report.diskMs ?? 0];
  const isSlow = isSlowDisk(member, diskMs);
  const reachesMajority = 2 * (links + 1) > member.position.confState.voters.length;
  // Free space is of no use on a disk that hangs, or at a member that cannot be elected.
  const acceptsWrites = !report.diskLow && reachesMajority && !(isSlow && diskMs >= DISK_STALL_MS);
  const allLinks = member.reports.peers.size + 1;
  return links + (isSlow ? 0 : allLinks) + (acceptsWrites ? 2 * allLinks : 0);
}

/** True if the member's disk is nearly full, and that of the leader is not: it would give the leadership back at once. */
export function isFullerThanLeader(member: Member, id: RaftId): boolean {
  const isLow = (of: RaftId) =>
    of === member.raftId ? member.deps.diskLow() : !!member.reports.peers.get(of)?.report.diskLow;
  return isLow(id) && !isLow(member.role.leaderId);
}

/** A full leader's response to a command that needs space. While a member with space is about to lead, callers try again. */
export function lackOfSpace(member: Member): v1.IErrorDetail {
  const [node, successor] = [member.config.name, bestSuccessor(member)];
  if (advantageOf(member, successor) <= 0 || member.reports.peers.get(successor)?.report.diskLow)
    return errorDetail(
      ErrorCode.DISK_FULL,
      `the disk of leader ${node} is nearly full; only what frees space is accepted`,
      { node, next: "free space on its disk; it resumes automatically", retryAfterMs: 1_000 },
    );
  const text = `the disk of leader ${node} is nearly full, so it hands over to ${nameOf(member, successor)}`;
  return errorDetail(ErrorCode.OVERLOADED, text, { node, retryAfterMs: HANDOVER_RETRY_MS });
}

/** Called once in each round of reports. Returns why this member should give its leadership away now, or null. */
export function successionReason(member: Member): string | null {
  const { reports, role } = member;
  if (reports.calmRounds >= HELPED_ROUNDS) reports.movedInTerm = 0;
  if (reports.resignedRounds > 0) reports.resignedRounds--;
  const successor = role.isLeader ? bestSuccessor(member) : 0;
  reports.outrankedRounds = advantageOf(member, successor) > 0 ? reports.outrankedRounds + 1 : 0;
  if (reports.outrankedRounds <= LASTING_ROUNDS) return null;
  reports.outrankedRounds = -RETRY_ROUNDS;
  if (member.deps.diskLow()) return "its disk is nearly full";
  const diskMs = ownReport(member).diskMs ?? 0;
  if (isSlowDisk(member, diskMs)) return `a write to the log takes ${diskMs} ms`;
  // A transfer needs a successor with the whole log. If this member's entries reach nobody, only an election helps.
  const { term, commit, lastIndex } = member.raft.status();
  if (reports.waitedAtCommit === commit) return resign(member);
  reports.waitedAtCommit = commit < lastIndex ? commit : null;
  // The next leader would begin the fence again, while the sessions of that node wait.
  if ([...member.machine.nodes()].some(({ fencing }) => fencing)) return null;
  // A link that drops large packets fails only at the leader, so each leader would find that another member has more links.
  const hasMoved = reports.movedInTerm !== 0 && reports.movedInTerm !== term;
  if (hasMoved || heardReports(member).some(({ moved }) => moved)) return null;
  reports.movedInTerm = term;
  return `${nameOf(member, successor)} reaches more members`;
}

function resign({ raft, reports, elections, log }: Member): null {
  elections.cause = "its entries reach no majority";
  log.warn({ reason: elections.cause }, "stepping down");
  reports.resignedRounds = RESIGNED_ROUNDS;
  reports.waitedAtCommit = null;
  raft.stepDown?.();
  return null;
}
