import { v1 } from "../wire/index.js";
import { isServable } from "../wire/oldest-version.js";
import type { ProposeOptions, Sender } from "./api.js";
import { budgetOf, reserve } from "./budget.js";
import type { Incoming } from "./member-state.js";
import { forward, reject } from "./forwarding.js";
import { overloaded } from "./health.js";
import { encodeLogRecord, growsState } from "./log-record.js";
import type { Member } from "./member.js";
import type { Proposal, ProposalDone } from "./proposals.js";
import { lackOfSpace } from "./succession.js";

/** Commands appended by one call of the core, so that one turn stays short. */
const PROPOSE_BATCH_MAX = 4_096;
/** With more entries in progress followers are not told of the leader's disk. */
const TOLD_ENTRIES_MAX = 16;

/** Takes a command of this process, and gives its result, or why there is none. */
export function propose(
  member: Member,
  command: v1.ICommand,
  options?: ProposeOptions,
): Promise<v1.ICommandResult> {
  const deadlineMs = options?.deadlineMs ?? member.clock.monotonicMs() + member.config.proposeTimeoutMs;
  return new Promise((resolve) => {
    proposeEncoded(
      member,
      v1.Command.encode(command).finish(),
      deadlineMs,
      resolve,
      options?.sender,
      undefined,
      options?.onlyInTerm,
    );
  });
}

export function proposeEncoded(
  member: Member,
  command: Uint8Array,
  deadlineMs: number,
  done: ProposalDone,
  sender?: Sender,
  loadBytes?: number,
  onlyInTerm?: number,
): void {
  const { refusal, book } = member;
  if (refusal !== null) return done({ error: refusal });
  if (!book.add(command, deadlineMs, done, onlyInTerm, sender, loadBytes)) {
    member.meter.count("proposals_overloaded");
    return done({ error: overloaded(member.config.name, book.size) });
  }
  member.schedule();
}

/** Appends a command that has to be applied before the leader is ready, once the leader has applied all of its log. */
export function proposeFirst(member: Member, command: v1.ICommand | null): void {
  const { raft, position, raftId, boot, time } = member;
  if (command === null || position.index < raft.status().lastIndex) return;
  raft.propose([encodeLogRecord(time.lastStamp, raftId, boot, 0, v1.Command.encode(command).finish())]);
}

/**
 * Moves on whatever can move now: into the log when this member leads, else to the leader of exactly the present term. All
 * commands of a turn make one append, or one frame.
 */
export function proposeWaiting(member: Member): void {
  const { book, passed, role, clock } = member;
  if (book.waiting === 0 && passed.incoming.length === 0) return;
  const nowMs = clock.monotonicMs();
  book.rejectOtherTerms(role.term);
  if (role.isLeader) {
    if (role.ready && !gathering(member)) append(member, nowMs);
  } else if (role.leaderId !== 0 && nowMs >= passed.refusedUntilMs && member.connected.has(role.leaderId)) {
    // A leader of an older release is ready below the oldest version, where a member may not know this program's commands.
    if (!isServable(member.machine.cluster())) return;
    const waiting = book.takeWaiting();
    book.markSent(waiting, role.term, nowMs);
    forward(member, waiting);
  }
}

/**
 * Group commit: while a round is in progress, commands gather until they are as many as it has. A round costs its disk
 * writes, messages and wake-ups whatever it holds, so many small ones are what a busy cluster cannot afford; and with
 * little in progress none waits. The end of a round moves on what has gathered.
 */
function gathering({ book, passed, position }: Member): boolean {
  return book.waiting + passed.incoming.length < passed.lastIndex - position.index;
}

function append(member: Member, nowMs: number): void {
  const { book, passed, raft, role, position } = member;
  const [own, others] = withinBudget(member, dropGrowth(member, book.takeWaiting()), passed.incoming);
  passed.incoming = [];
  const stamp = member.time.now(nowMs);
  const count = own.length + others.length;
  let at = 0;
  while (at < count) {
    const end = Math.min(at + PROPOSE_BATCH_MAX, count);
    const result = raft.propose(encode(member, own, others, at, end, stamp));
    if (!result.ok) break;
    passed.lastIndex = result.index + (end - at) - 1;
    const inFlight = passed.lastIndex - position.index;
    for (let i = Math.max(at, own.length); i < end; i++) {
      const { from } = others[i - own.length] as Incoming;
      const index = result.index + i - at;
      passed.lastOf.set(from, index);
      // Under load the next append brings the commit index as soon, and a message for each round would cost more than it gives.
      if (inFlight <= TOLD_ENTRIES_MAX) raft.awaitedBy(from, index);
    }
    book.markSent(own.slice(at, Math.min(end, own.length)), role.term, nowMs);
    at = end;
  }
  passed.reserved.appended(passed.lastIndex);
  if (at < own.length) book.putBack(own.slice(at));
  reject(member, others.slice(Math.max(0, at - own.length)));
}

/** Log records of the commands `from` to `to`, where the own ones come before those of others. */
function encode(
  { raftId, boot }: Member,
  own: readonly Proposal[],
  others: readonly Incoming[],
  from: number,
  to: number,
  stamp: number,
): Uint8Array[] {
  const records: Uint8Array[] = [];
  for (let i = from; i < to; i++) {
    const other = i < own.length ? undefined : others[i - own.length];
    const { number, command } = other ?? (own[i] as Proposal);
    records.push(encodeLogRecord(stamp, other?.from ?? raftId, other?.boot ?? boot, number, command));
  }
  return records;
}

/** Rejects the commands for which the state has no room, and returns the rest. */
function withinBudget(member: Member, own: Proposal[], others: Incoming[]): [Proposal[], Incoming[]] {
  const budget = budgetOf(member);
  if (budget.bytes === Infinity) return [own, others];
  member.passed.reserved.written(member.stateWrites.written);
  const fitting = <T extends Proposal | Incoming>(
    all: T[],
    refuse: (one: T, error: v1.IErrorDetail) => void,
  ) =>
    all.filter((one) => {
      const error = reserve(member, one.command, budget);
      if (error !== null) refuse(one, error);
      return error === null;
    });
  return [
    fitting(own, (proposal, error) => member.book.reject(proposal, error)),
    fitting(others, (incoming, error) => reject(member, [incoming], error)),
  ];
}

/** While the disk is nearly full, only what frees space or keeps something alive goes on. */
function dropGrowth(member: Member, proposals: Proposal[]): Proposal[] {
  if (proposals.length === 0 || !member.deps.diskLow()) return proposals;
  return proposals.filter((proposal) => {
    const grows = growsState(proposal.command, member.machine);
    if (grows) member.book.reject(proposal, lackOfSpace(member));
    return !grows;
  });
}
