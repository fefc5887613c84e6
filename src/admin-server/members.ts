import type { MemberChange, Replica } from "../replica/api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { quoted } from "../wire/shell.js";
import { memberOf, movedMember } from "./member-request.js";
import { replaceMember } from "./replace-member.js";

/** The Raft group as this node sees it; only the leader knows each member's progress. */
export function listMembers(replica: Replica): v1.IListMembersReply {
  const { raft } = replica.status();
  const voters = new Set([...raft.config.voters, ...raft.config.votersOutgoing]);
  const records = new Map([...replica.state.members()].map((member) => [member.raftId, member]));
  const ids = new Set([...voters, ...raft.config.learners, ...raft.config.learnersNext]);
  const progress = new Map(raft.progress.map((each) => [each.id, each]));
  return {
    members: [...ids].sort((a, b) => a - b).map((raftId) => records.get(raftId) ?? { raftId }),
    progress: [...ids].map((raftId) => {
      const known = progress.get(raftId);
      return {
        raftId,
        voter: voters.has(raftId),
        state: known === undefined ? "" : raftId === raft.id ? "leader" : known.state,
        match: known?.match ?? 0,
        active: known?.answers ?? false,
      };
    }),
  };
}

/** Time as the calls here use it. */
export interface AdminTime {
  nowMs(): number;
  sleep(ms: number): Promise<void>;
}

/** Transfers leadership and waits until this node sees the new leader. */
export async function moveLeader(
  replica: Replica,
  request: v1.IMoveLeaderRequest,
  world: AdminTime,
  timeoutMs: number,
): Promise<v1.IMoveLeaderReply> {
  const began = world.nowMs();
  const nameOf = (id: number) => memberName(replica, id);
  const before = replica.leader();
  if (before.leaderId === 0) {
    throw new HoldfastError(ErrorCode.NO_QUORUM, "there is no leader to move", { next: "holdfast status" });
  }
  const target = request.to ? memberByName(replica, request.to) : bestFollower(replica);
  if (target === before.leaderId) {
    throw new HoldfastError(ErrorCode.NO_CHANGE, `${nameOf(target)} is already the leader`, {
      next: "holdfast status",
    });
  }
  // The leader rejects it too, but a forwarded transfer request gets no response.
  const votes = () => replica.status().raft.config.voters.includes(target);
  // This node may not have applied its promotion yet.
  if (!votes()) await replica.readBarrier(began + timeoutMs);
  if (!votes()) {
    throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, `${nameOf(target)} is a learner and cannot lead`, {
      next: `holdfast members promote ${quoted(nameOf(target))}`,
    });
  }
  const rejected = await replica.transferLeadership(target);
  if (rejected !== null) throw notMoved(rejected, nameOf(before.leaderId), nameOf(target));
  while (world.nowMs() - began < timeoutMs) {
    const now = replica.leader();
    if (now.leaderId !== 0 && now.leaderId !== before.leaderId) {
      return {
        from: nameOf(before.leaderId),
        to: nameOf(now.leaderId),
        tookMs: Math.round(world.nowMs() - began),
      };
    }
    await world.sleep(5);
  }
  throw new HoldfastError(
    ErrorCode.OUTCOME_UNKNOWN,
    `${nameOf(before.leaderId)} still leads after ${timeoutMs} ms; the transfer has started`,
    { next: "holdfast status" },
  );
}

/** Why the transfer failed. A timeout is not a rejection: the request may still be in flight. */
function notMoved(rejected: v1.IErrorDetail, from: string, to: string): HoldfastError {
  const error = HoldfastError.fromDetail(rejected);
  if (error.code !== ErrorCode.DEADLINE_EXCEEDED) return error;
  return new HoldfastError(
    ErrorCode.OUTCOME_UNKNOWN,
    `${to} has not taken over from ${from} in time, but may still do so`,
    { next: "holdfast status" },
  );
}

/** A member's name, or its id if the state does not know it yet; empty for zero. */
export function memberName(replica: Replica, raftId: number): string {
  if (raftId === 0) return "";
  for (const member of replica.state.members()) if (member.raftId === raftId) return member.name;
  return String(raftId);
}

function memberByName(replica: Replica, name: string): number {
  const all = [...replica.state.members()];
  const exact = all.find((member) => member.name === name || String(member.raftId) === name);
  if (exact !== undefined) return exact.raftId;
  throw new HoldfastError(
    ErrorCode.UNKNOWN_MEMBER,
    `there is no member ${name}; members are ${all.map((member) => member.name).join(", ") || "none"}`,
    { next: "holdfast members" },
  );
}

/** The most up-to-date voter; ties go to the lowest id. */
function bestFollower(replica: Replica): number {
  const { raft } = replica.status();
  const leader = replica.leader().leaderId;
  const others = raft.config.voters.filter((id) => id !== leader);
  const match = new Map(raft.progress.map((each) => [each.id, each.answers ? each.match : -1]));
  const [best] = others.sort((a, b) => (match.get(b) ?? 0) - (match.get(a) ?? 0) || a - b);
  if (best === undefined) {
    throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, "there is no other voter to lead", {
      next: "holdfast members",
    });
  }
  return best;
}

const ACTIONS: readonly string[] = [
  "add-learner",
  "promote",
  "remove",
  "demote",
] satisfies MemberChange["action"][];

/** Changes a member's addresses, not the Raft configuration. */
const UPDATE = "update";
/** Several changes of it. */
const REPLACE = "replace";

async function moveMember(replica: Replica, asked: v1.IMemberRecord): Promise<v1.IListMembersReply> {
  const member = movedMember(asked, [...replica.state.members()]);
  const { error } = await replica.propose({ setMember: { member } });
  if (error) throw HoldfastError.fromDetail(error);
  return listMembers(replica);
}

/** One membership change. */
export async function changeMembers(
  replica: Replica,
  request: v1.IChangeMembersRequest,
  used: readonly number[] = [],
): Promise<v1.IListMembersReply> {
  const action = request.action ?? "";
  if (action === UPDATE) return moveMember(replica, request.member ?? {});
  if (action === REPLACE) {
    await replica.readBarrier();
    await replaceMember(replica, request.member?.name ?? "", used);
    return listMembers(replica);
  }
  if (!ACTIONS.includes(action)) {
    throw new HoldfastError(
      ErrorCode.INVALID_ARGUMENT,
      `there is no member action ${JSON.stringify(action)}`,
      {
        next: `use one of ${[...ACTIONS, UPDATE, REPLACE].join(", ")}`,
      },
    );
  }
  const wanted = action as MemberChange["action"];
  const rejected = await replica.changeMembers({
    action: wanted,
    member: memberOf(wanted, request.member ?? {}, [...replica.state.members()], used),
    ...(request.ifConfIndex ? { ifConfIndex: Number(request.ifConfIndex) } : {}),
  });
  if (rejected !== null) throw HoldfastError.fromDetail(rejected);
  return listMembers(replica);
}

/** For how long, and how often, a rejected change is retried. */
const RETRY_FOR_MS = 500;
const RETRY_EVERY_MS = 25;

/**
 * `changeMembers` with retries. A new leader has not heard from all members yet, so it rejects changes that the next
 * heartbeats allow.
 */
export async function changeMembersWithRetries(
  replica: Replica,
  request: v1.IChangeMembersRequest,
  world: AdminTime,
  used: readonly number[] = [],
): Promise<v1.IListMembersReply> {
  const until = world.nowMs() + RETRY_FOR_MS;
  for (;;) {
    try {
      return await changeMembers(replica, request, used);
    } catch (thrown) {
      const error = HoldfastError.from(thrown);
      if (error.code !== ErrorCode.PRECONDITION_FAILED || world.nowMs() >= until) throw error;
    }
    await world.sleep(RETRY_EVERY_MS);
  }
}
