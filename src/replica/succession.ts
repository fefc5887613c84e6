/**
 * Which member should lead. All members rank each other alike: a disk that is not slow counts first, and then the number of
 * working links. Leadership moves of its own accord only up that ranking, so it does not move back and forth.
 */
import type { RaftId } from "../raft/index.js";
import type { v1 } from "../wire/index.js";
import type { Member } from "./member.js";
import { nameOf } from "./membership.js";
import { isSlowDisk, LASTING_ROUNDS, ownReport } from "./peer-reports.js";

/** A transfer that fails has held up all proposals for an election timeout, so the next one waits so many rounds more. */
const RETRY_ROUNDS = 3;
/** A move has helped once all members have kept up for so many rounds. */
const HELPED_ROUNDS = 8;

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
  const { peers } = member.reports;
  const report = peers.get(id)?.report;
  const rank = ({ links, diskMs }: v1.IPeerReport) =>
    (links ?? 0) - (isSlowDisk(member, diskMs ?? 0) ? peers.size + 1 : 0);
  return report?.hears ? rank(report) - rank(ownReport(member)) : 0;
}

/** Called once in each round of reports. Returns why this member should give its leadership away now, or null. */
export function successionReason(member: Member): string | null {
  const { reports, role } = member;
  if (reports.calmRounds >= HELPED_ROUNDS) reports.movedInTerm = 0;
  const successor = role.isLeader ? bestSuccessor(member) : 0;
  reports.outrankedRounds = advantageOf(member, successor) > 0 ? reports.outrankedRounds + 1 : 0;
  if (reports.outrankedRounds <= LASTING_ROUNDS) return null;
  reports.outrankedRounds = -RETRY_ROUNDS;
  const diskMs = ownReport(member).diskMs ?? 0;
  if (isSlowDisk(member, diskMs)) return `a write to the log takes ${diskMs} ms`;
  // A link that drops large packets fails only at the leader, so each leader would find that another member has more links.
  const { term } = member.raft.status();
  if (reports.movedInTerm !== 0 && reports.movedInTerm !== term) return null;
  reports.movedInTerm = term;
  return `${nameOf(member, successor)} reaches more members`;
}
