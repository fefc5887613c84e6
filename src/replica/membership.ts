import {
  type ConfChange,
  ConfChangeKind,
  type ConfState,
  ConfTransition,
  type Entry,
  EntryKind,
  type RaftId,
  type RaftStatus,
} from "../raft/index.js";
import type { PeerTarget } from "../transport/api.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import type { MemberChange } from "./api.js";
import type { Member } from "./member.js";

/** All members of a configuration, learners included. */
export function membersOf(conf: ConfState): Set<RaftId> {
  return new Set([...conf.voters, ...conf.votersOutgoing, ...conf.learners, ...conf.learnersNext]);
}

/**
 * The other members: all in the configuration, with addresses from the state or, as long as that knows none, from the
 * settings. Where both name one, and not the same, the member may have moved. A member that is joining has no configuration yet
 * and knows those that it was told of.
 */
export function others({ config, raftId: self, position, machine }: Member): PeerTarget[] {
  const configured = new Map(config.initialMembers.map((member) => [member.raftId ?? 0, member]));
  const known = new Map<RaftId, v1.IMemberRecord>(configured);
  for (const member of machine.members()) known.set(member.raftId, member);
  const inConf = membersOf(position.confState);
  const targets: PeerTarget[] = [];
  for (const raftId of inConf.size > 0 ? inConf : known.keys()) {
    const member = known.get(raftId);
    if (raftId === self || raftId === 0 || member === undefined) continue;
    const address = member.grpcAddress ?? "";
    const target = { raftId, address, name: member.name ?? String(raftId) };
    // By name: after a replacement the settings may still have the former id.
    const otherAddress = config.initialMembers.find(({ name }) => name === member.name)?.grpcAddress;
    const moved = otherAddress && otherAddress !== address;
    targets.push(moved ? { ...target, otherAddress } : target);
  }
  return targets;
}

/** Keeps links to the present members. */
export function linkMembers(member: Member): void {
  member.transport.setPeers(others(member));
}

/** Entries enter the log, and replace whatever it had from their first index on. */
export function noteLogged(member: Member, entries: readonly Entry[]): void {
  const first = entries[0]?.index ?? Infinity;
  if (member.loggedChanges.length > 0)
    member.loggedChanges = member.loggedChanges.filter(
      (index) => index > member.position.index && index < first,
    );
  for (const { kind, index } of entries) if (kind !== EntryKind.Normal) member.loggedChanges.push(index);
}

/**
 * The voters among which this member may help to form a majority outside the log; none if it may not. A majority of them
 * shares a member with each majority after one change, but not after two. The second change cannot be committed before a
 * member of that majority has it in its log, and from then on this member stands aside.
 */
export function currentVoters({ position, loggedChanges, raftId }: Member): RaftId[] {
  const { voters } = position.confState;
  const unapplied = loggedChanges.filter((index) => index > position.index).length;
  return voters.includes(raftId) && unapplied < 2 ? voters.toSorted((a, b) => a - b) : [];
}

export function nameOf(member: Member, id: RaftId): string {
  return others(member).find(({ raftId }) => raftId === id)?.name ?? String(id);
}

/**
 * The place of `self` among the voters that could follow `leader`, from zero, going round the ids: so all members agree which one
 * tries first when the leader dies. -1 for a member without a vote.
 */
export function rankAfter(leader: RaftId, self: RaftId, conf: ConfState): number {
  const voters = [...new Set([...conf.voters, ...conf.votersOutgoing])].filter((id) => id !== leader);
  const ring = [...voters.filter((id) => id > leader), ...voters.filter((id) => id < leader)];
  return ring.indexOf(self);
}

/** What travels with a membership change through the log: the member's record, and whether it is leaving. */
function changeContext(change: MemberChange): v1.ISetMember {
  const removed = change.action === "remove";
  const learner = change.action === "add-learner" || change.action === "demote";
  const { awaitsVote, ...member } = change.member;
  const stillAwaits = awaitsVote && change.action === "add-learner";
  return { member: { ...member, learner, ...(stillAwaits ? { awaitsVote } : {}) }, removed };
}

/** True when the member has a vote now, and would have none after the change. */
export function takesVote(change: MemberChange, status: RaftStatus): boolean {
  const goes = change.action === "remove" || change.action === "demote";
  return goes && status.config.voters.includes(change.member.raftId ?? 0);
}

/** The change in the core's form. */
export function toConfChange(change: MemberChange): ConfChange {
  const kind =
    change.action === "promote"
      ? ConfChangeKind.AddVoter
      : change.action === "remove"
        ? ConfChangeKind.RemoveNode
        : ConfChangeKind.AddLearner;
  return {
    transition: ConfTransition.Auto,
    changes: [{ kind, id: change.member.raftId ?? 0 }],
    context: v1.SetMember.encode(changeContext(change)).finish(),
  };
}

/**
 * Why a change must not be made now, or null. Rejects what would leave fewer living voters than a majority, a promotion
 * of a learner that still lacks much, and changes on top of a change in progress. `status` is the leader's.
 */
export function changeProblem(change: MemberChange, status: RaftStatus): v1.IErrorDetail | null {
  const id = change.member.raftId ?? 0;
  const name = change.member.name || `member ${id}`;
  const { config } = status;
  if (change.ifConfIndex !== undefined && change.ifConfIndex !== status.confIndex)
    return precondition(
      `the configuration was changed at index ${status.confIndex}, not ${change.ifConfIndex}`,
      "holdfast members list",
    );
  if (config.votersOutgoing.length > 0)
    return precondition("another membership change is in progress", "wait until it is done");
  const voter = config.voters.includes(id);
  const learner = config.learners.includes(id);
  switch (change.action) {
    case "add-learner":
      if (id < 1) return errorDetail(ErrorCode.INVALID_ARGUMENT, "a member needs an id of at least 1");
      if (voter || learner) return already(name, "a member");
      return change.replaces === undefined ? null : replacementProblem(change.replaces, name, status);
    case "promote":
      if (voter) return already(name, "a voter");
      if (!learner) return unknown(name);
      return lagProblem(id, name, status);
    case "demote":
      if (learner) return already(name, "a learner");
      return voter ? quorumProblem(id, name, status) : unknown(name);
    case "remove":
      if (learner) return null;
      return voter ? quorumProblem(id, name, status) : unknown(name);
  }
}

/** Only a member that is silent, and that could be removed, gets a successor. */
function replacementProblem(id: number, name: string, status: RaftStatus): v1.IErrorDetail | null {
  if (id === status.id || status.progress.some((p) => p.id === id && p.answers))
    return precondition(`${name} is alive, and has its data`, "holdfast members list");
  return status.config.voters.includes(id) ? quorumProblem(id, name, status) : null;
}

/** A learner may become a voter when it lacks at most this many entries. */
const LAG_MAX = 1_000;

function lagProblem(id: number, name: string, status: RaftStatus): v1.IErrorDetail | null {
  const progress = status.progress.find((p) => p.id === id);
  const lag = status.lastIndex - (progress?.match ?? 0);
  const follows = progress?.answers === true && progress.state === "replicate";
  if (follows && lag <= LAG_MAX) return null;
  const state = follows
    ? `lags by ${lag} entries (at most ${LAG_MAX})`
    : "does not respond or lacks most of the log";
  return precondition(`${name} ${state}; promoted now it could stall the cluster`, "holdfast members list");
}

/** The voters that remain and live must be a majority of those that remain. */
function quorumProblem(id: number, name: string, status: RaftStatus): v1.IErrorDetail | null {
  const remaining = status.config.voters.filter((voter) => voter !== id);
  if (remaining.length === 0) return precondition(`${name} is the last voter`, "promote another one first");
  const alive = status.progress.filter((p) => p.answers && remaining.includes(p.id));
  if (alive.length > remaining.length / 2) return null;
  return precondition(
    `without ${name} only ${alive.length} of ${remaining.length} voters would respond: the quorum would be lost`,
    "bring another voter back or add one first",
  );
}

function precondition(message: string, next: string): v1.IErrorDetail {
  return errorDetail(ErrorCode.PRECONDITION_FAILED, message, { next });
}

function already(name: string, what: string): v1.IErrorDetail {
  return errorDetail(ErrorCode.NO_CHANGE, `${name} is ${what} already`, { next: "holdfast members list" });
}

function unknown(name: string): v1.IErrorDetail {
  return errorDetail(ErrorCode.UNKNOWN_MEMBER, `${name} is not a member of the group`, {
    next: "holdfast members list",
  });
}
