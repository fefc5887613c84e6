import { type Index, type Message, MessageKind, type RaftId } from "../raft/index.js";
import type { v1 } from "../wire/index.js";
import { stepAside } from "./elections.js";
import type { Member } from "./member.js";
import type { Comparison } from "./member-state.js";
import { others } from "./membership.js";
import { propose } from "./proposing.js";
import { type Condition, conditionIf } from "../wire/conditions.js";

/** How often the members compare, and how often one that is wrong asks for the right state. */
const EVERY_MS = 1_000;

/**
 * Equal logs give equal states. Where they do not (a damaged disk, memory, a bug) the member that differs from the majority
 * must not go on: it stops serving and takes the state of the others. Once a second the leader names an entry; each member
 * tells all others the digest of its state at that entry.
 */
export function compareStates(member: Member, nowMs: number): void {
  const { comparison } = member;
  if (nowMs - comparison.lookMs < EVERY_MS) return;
  comparison.lookMs = nowMs;
  if (comparison.wrong !== "") return askForState(member);
  if (!member.role.isLeader) return;
  // The end of the log: no member has applied more than that, and on an idle cluster all have applied just that.
  const index = member.raft.status().lastIndex;
  tellAll(member, { index, ask: true });
  tellAt(member, index);
}

function tellAll(member: Member, stateDigest: v1.IStateDigest): void {
  for (const { raftId } of others(member))
    if (member.connected.has(raftId)) member.transport.send(raftId, { stateDigest });
}

/** Entries are applied one after the other. */
export function entryApplied(member: Member, index: Index): void {
  if (index === member.comparison.wanted) tellDigest(member, index);
}

export function digestReceived(member: Member, from: RaftId, said: v1.IStateDigest): void {
  const index = said.index ?? 0;
  if (said.rebuild) sendState(member, from, index);
  else if (said.ask) tellAt(member, index);
  else noteDigest(member, from, index, said.digest ?? 0);
}

/** What a member with a wrong state does not take: entries, so that the others' state can replace all that it has. */
export function ignores({ comparison }: Member, message: Message): boolean {
  return comparison.wrong !== "" && message.kind === MessageKind.Append;
}

/** The state is that of a snapshot now. */
export function stateReplaced({ comparison, log }: Member): void {
  if (comparison.wrong !== "") log.warn({}, "the state was restored from the other members");
  comparison.wrong = "";
  compareAt(comparison, 0);
}

/** In words for operators. */
export function differences({ comparison }: Member): Condition[] {
  return [comparison.wrong, comparison.disagreement].flatMap((text) => conditionIf("STATE_DIVERGED", text));
}

function tellAt(member: Member, index: Index): void {
  const applied = member.position.index;
  if (applied === index) tellDigest(member, index);
  // Past it already: the next one comes in a second.
  else if (applied < index) member.comparison.wanted = index;
}

function tellDigest(member: Member, index: Index): void {
  member.comparison.wanted = 0;
  if (member.comparison.wrong !== "") return;
  const digest = member.machine.digest();
  tellAll(member, { index, digest });
  noteDigest(member, member.raftId, index, digest);
}

function compareAt(comparison: Comparison, index: Index): void {
  comparison.at = index;
  comparison.digests = new Map();
}

function noteDigest(member: Member, from: RaftId, index: Index, digest: number): void {
  const { comparison } = member;
  if (index < comparison.at) return;
  if (index > comparison.at) compareAt(comparison, index);
  comparison.digests.set(from, digest);
  judge(member);
}

function judge(member: Member): void {
  const { comparison, position, log } = member;
  const { digests, at } = comparison;
  const own = digests.get(member.raftId);
  if (own === undefined || comparison.wrong !== "") return;
  const { voters } = position.confState;
  const told = voters.flatMap((voter) => digests.get(voter) ?? []);
  const most = told.find((digest) => told.filter((each) => each === digest).length > voters.length / 2);
  const differ = told.some((digest) => digest !== told[0]);
  comparison.disagreement =
    differ && most === undefined && told.length === voters.length
      ? `members have different states at log entry ${at}, and no majority agrees on one`
      : "";
  if (most === undefined || most === own) return;
  comparison.wrong = `the state of this member differs from that of the others at log entry ${at}: it adopts theirs`;
  log.error({ index: at, own, others: most }, "this member's state is wrong");
  if (member.role.isLeader) stepAside(member, "its state differs from that of the others");
  askForState(member);
}

function askForState(member: Member): void {
  const { role, raft, transport } = member;
  if (role.isLeader) return stepAside(member, "its state differs from that of the others");
  const index = raft.status().lastIndex;
  if (role.leaderId !== 0) transport.send(role.leaderId, { stateDigest: { index, rebuild: true } });
}

/** The snapshot has to reach behind all that the member has in its log, or it would not be taken. */
function sendState(member: Member, to: RaftId, behind: Index): void {
  if (!member.role.isLeader) return;
  if (member.stateWrites.written > behind) member.raft.sendSnapshot(to);
  else void propose(member, { advanceTime: {} });
}
