import { decodeConfChange, type Entry, EntryKind, type Index, type RaftMember } from "../raft/index.js";
import { type Applied, type StateMachine } from "../state/index.js";
import { type Command, decodeCommand, wholeCommand } from "../wire/decoded.js";
import { ErrorCode, errorDetail, HoldfastError } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { isServable } from "../wire/oldest-version.js";
import { fail } from "./health.js";
import { changeApplied } from "./leadership.js";
import type { ReplicaConfig } from "./deps.js";
import type { ClusterTime } from "./cluster-time.js";
import type { TermStarts } from "./term-starts.js";
import { commandKind, type DecodedRecord, decodeLogRecord } from "./log-record.js";
import type { AppliedPosition, Member } from "./member.js";
import { linkMembers } from "./membership.js";
import { hastenCommit, isUrgent } from "./sending.js";
import { entryApplied } from "./state-comparison.js";
import { writeState } from "./writing.js";

/** Longest time that applying may hold the event loop in one go. */
const BUDGET_MS = 8;
/** Commands that change who the members are, by field number: InitCluster and SetMember. */
const MEMBER_KINDS = new Set([1, 7]);

/** Applies a slice of what is committed. False: there was nothing. */
export function applySome(member: Member): boolean {
  const { clock, position } = member;
  const nowMs = () => clock.monotonicMs();
  const beganMs = nowMs();
  const count = member.queue.run((entry) => apply(member, entry), nowMs, BUDGET_MS);
  if (count === 0) return false;
  member.meter.count("entries_applied", count);
  member.raft.applied(position.index);
  member.reads.applied(position.index);
  // After a long slice (a takeover of thousands of sessions) answers leave first; the next slice or tick writes.
  if (nowMs() - beganMs <= BUDGET_MS) writeState(member);
  return true;
}

/** Applies an entry and answers calls that wait for it. After the first one of its own term, a leader knows the log before it, and the time. */
function apply(member: Member, entry: Entry): void {
  if (member.dead !== null) return;
  const applied = applyEntry(member, entry);
  if (applied instanceof HoldfastError) return fail(member, applied);
  const { record, result, events, changedLocks, ofMembers } = applied;
  const { clock, book, raftId, boot } = member;
  if (ofMembers) linkMembers(member);
  // Before the events: a call may be parked and ended in one entry, and its caller has to know what it waits for.
  if (record?.origin === raftId && record.originBoot === boot) book.settle(record.proposal, result);
  if (events.length > 0) member.onEvents.emit(events, entry.index);
  if (changedLocks?.length) member.onLocks.emit(changedLocks, entry.index);
  if (ofMembers || events.some((event) => isUrgent(event, member.config.name)))
    hastenCommit(member, entry.index);
  book.termApplied(entry.term);
  member.stateWrites.bytesSinceCut += entry.data.length;
  member.duties.lastStampedMs = clock.monotonicMs();
  entryApplied(member, entry.index);
  changeApplied(member, entry.index, entry.kind !== EntryKind.Normal);
  const { role } = member;
  if (!role.isLeader || role.ready || entry.term !== role.term) return;
  // Until then the log takes no command and no change of members. So the code that makes commands need not know the older
  // versions, and the cluster's first record cannot bring back a member that was removed.
  if (!isServable(member.machine.cluster())) return;
  member.role = { ...role, ready: true };
  member.duties.termBegan = entry.index;
  member.time.startLeading(clock.monotonicMs());
  member.onRole.emit(member.role);
  member.schedule();
}

/** What entries are applied to: a member, or the state of one that does not run. */
export interface AppliedTo {
  readonly machine: StateMachine;
  readonly position: AppliedPosition;
  readonly terms: TermStarts;
  readonly time: ClusterTime;
  readonly raft: Pick<RaftMember, "applyConfChange">;
  readonly config: Pick<ReplicaConfig, "newestLevel">;
}

/** What an entry did. */
export interface EntryApplied extends Applied {
  /** Null for one without a command. */
  readonly record: DecodedRecord | null;
  /** It may have changed who the members are, or what is known of them. */
  readonly ofMembers: boolean;
}

/** Applies one committed entry; answers why this version cannot, and then nothing has changed. */
export function applyEntry(to: AppliedTo, entry: Entry): EntryApplied | HoldfastError {
  const { position } = to;
  const { index, term, kind, data } = entry;
  if (index !== position.index + 1)
    throw new Error(`invariant: entry ${index} is applied after ${position.index}`);
  const record = kind === EntryKind.Normal && data.length > 0 ? decodeLogRecord(data) : null;
  const command = record === null ? null : commandIn(record.command);
  const newer = record === null ? null : newerThanThis(to, command, record.command, index);
  if (newer !== null) return newer;
  position.index = index;
  position.term = term;
  to.terms.note(index, term);
  if (kind !== EntryKind.Normal) return { ...applyConfEntry(to, entry), record, ofMembers: true };
  if (record === null) return { ...NOTHING, record, ofMembers: false };
  const { clusterTimeMs } = record;
  to.time.applied(clusterTimeMs);
  const applied = command === null ? MALFORMED : to.machine.apply(command, { index, clusterTimeMs });
  const ofMembers = MEMBER_KINDS.has(commandKind(record.command));
  return {
    result: applied.result,
    events: applied.events,
    changedLocks: applied.changedLocks,
    record,
    ofMembers,
  };
}

/**
 * The error for a command of a kind that this version does not know, alone or in a batch, and for the one that lets such
 * commands into the log; null for all others. A member that ignored it would end up with another state than
 * members that know it.
 */
function newerThanThis(
  { config }: AppliedTo,
  command: Command | null,
  bytes: Uint8Array,
  index: Index,
): HoldfastError | null {
  if (command === null || bytes.length === 0) return null;
  const version = command.raiseLevel?.level ?? 0;
  if (version > config.newestLevel)
    return newer(
      `log entry ${index} raises the cluster version to ${version}, this release supports up to ${config.newestLevel}`,
    );
  const inner: readonly Command[] = command.batch?.commands ?? [command];
  if (inner.every(hasBody)) return null;
  return newer(
    `log entry ${index} holds a command of a kind that this version does not know (${commandKind(bytes)})`,
  );
}

function newer(what: string): HoldfastError {
  return new HoldfastError(ErrorCode.UNSUPPORTED_VERSION, what, {
    next: "start a version of holdfast at least as new as that of the other coordinators",
  });
}

// What is not known is left out when it is decoded.
function hasBody(command: Command): boolean {
  for (const name of Object.keys(command)) if (command[name as keyof Command]) return true;
  return false;
}

/** Every member must come to the same end: bytes that hold no command do nothing, on all of them. */
function commandIn(bytes: Uint8Array): Command | null {
  try {
    return decodeCommand(bytes);
  } catch {
    return null;
  }
}

const MALFORMED: Applied = {
  result: {
    error: errorDetail(ErrorCode.INVALID_ARGUMENT, "the log entry holds bytes that are no command"),
  },
  events: [],
};

const NOTHING: Applied = { result: {}, events: [] };

/** A membership change takes effect, and the member's record follows it into the state. */
function applyConfEntry({ position, raft, machine, time }: AppliedTo, entry: Entry): Applied {
  const { index } = entry;
  const change = decodeConfChange(entry);
  position.confState = raft.applyConfChange(change);
  position.confIndex = index;
  if (change.context.length === 0) return NOTHING;
  const setMember = v1.SetMember.decode(change.context);
  return machine.apply(wholeCommand({ setMember }), { index, clusterTimeMs: time.lastStamp });
}
