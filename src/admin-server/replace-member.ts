import type { Replica } from "../replica/api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";

/**
 * Gives a member that has lost its data a new id, with the same name and addresses. The successor is added first: from that
 * entry on the log says what is left to do, and any leader does it (`continueReplacements`).
 * @param used the ids of the members whose disks this node has met
 */
export async function replaceMember(replica: Replica, name: string, used: readonly number[]): Promise<void> {
  const members = [...replica.state.members()];
  const member = newestOf(members, name);
  if (member === undefined)
    throw new HoldfastError(ErrorCode.UNKNOWN_MEMBER, `there is no member ${name}`, {
      next: "holdfast members",
    });
  const byHand = `holdfast members remove ${name}, then holdfast members add`;
  const raftId = Math.max(...used, ...members.map((each) => each.raftId)) + 1;
  if (raftId > limits.raftIdMax)
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `no member id is left above ${raftId - 1}`, {
      next: byHand,
    });
  const follows = replica.status().raft.progress.some(({ id, answers }) => id === member.raftId && answers);
  const isSuccessor = member.learner && (!used.includes(member.raftId) || (member.awaitsVote && follows));
  const awaitsVote = !member.learner || member.awaitsVote;
  const successor = { ...member, raftId, awaitsVote };
  // A repetition is proposed too, so that only a leader responds to it.
  const added = await replica.changeMembers(
    isSuccessor
      ? { action: "add-learner", member }
      : { action: "add-learner", member: successor, replaces: member.raftId },
  );
  if (added !== null && added.code !== ErrorCode.NO_CHANGE) throw HoldfastError.fromDetail(added);
  const rejected = await removePredecessors(replica);
  if (rejected !== null) throw HoldfastError.fromDetail(rejected);
}

/** At the leader: removes the members that have a successor, and promotes the learners that await their vote and have caught up. */
export async function continueReplacements(replica: Replica): Promise<void> {
  if ((await removePredecessors(replica)) !== null) return;
  for (const member of [...replica.state.members()])
    if (member.awaitsVote) await replica.changeMembers({ action: "promote", member });
}

async function removePredecessors(replica: Replica): Promise<v1.IErrorDetail | null> {
  const members = [...replica.state.members()];
  for (const member of members.filter((each) => each !== newestOf(members, each.name))) {
    const rejected = await replica.changeMembers({ action: "remove", member });
    if (rejected !== null) return rejected;
  }
  return null;
}

/** Two members have one name only while the one with the higher id replaces the other. */
export function newestOf<Member extends { readonly name: string; readonly raftId: number }>(
  members: readonly Member[],
  name: string,
): Member | undefined {
  return members.filter((each) => each.name === name).sort((a, b) => b.raftId - a.raftId)[0];
}
