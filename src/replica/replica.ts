import { sleep } from "../runtime/wait.js";
import { type Index, type RaftId, type RaftMember, type RaftOptions, restoreRaft } from "../raft/index.js";
import type { Runtime } from "../runtime/api.js";
import type { ClaimRecord, StateMachine, StateView } from "../state/index.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type {
  LeaderInfo,
  MemberChange,
  MemberHealth,
  ProposeOptions,
  Replica,
  ReplicaStatus,
  Sender,
} from "./api.js";
import type { ReplicaConfig, ReplicaDeps } from "./deps.js";
import { losses } from "./forgotten.js";
import { budgetOf } from "./budget.js";
import type { Budget } from "./reservations.js";
import { conditionsOf, failAll, healthOf } from "./health.js";
import { peerEvents } from "./inbox.js";
import { changeMembers, handOver, transferLeadership } from "./leadership.js";
import { loadState } from "./load-state.js";
import { introductions, meetingProblems, waitsFor } from "./meetings.js";
import { type Driver, Member } from "./member.js";
import { currentVoters, linkMembers, noteLogged } from "./membership.js";
import type { ProposalDone } from "./proposals.js";
import { propose, proposeEncoded } from "./proposing.js";
import { readBarrier } from "./reads.js";
import { cancelSnapshots } from "./snapshot-sender.js";
import { differences } from "./state-comparison.js";
import { stalled, tick, untilNextTick } from "./ticks.js";
import { turn } from "./turn.js";
import { TermStarts } from "./term-starts.js";
import { flushState } from "./writing.js";
import { type Condition, lineOf } from "../wire/conditions.js";

/** How long a stopping member waits for responses to what it has taken. */
const RESPONSE_TIMEOUT_MS = 500;
/** Deadline of a read that names none. */
const READ_TIMEOUT_MS = 5_000;

export const driver: Driver = { turn, tick, untilNextTick, stalled, peerEvents, introductions };

/** The core's settings as the replica wants them. */
export function raftOptions(config: ReplicaConfig, runtime: Runtime): RaftOptions {
  return {
    id: config.raftId,
    electionTicks: config.electionTicks,
    heartbeatTicks: config.heartbeatTicks,
    preVote: true,
    checkQuorum: true,
    appendBytesMax: config.appendBytesMax,
    inflightMessagesMax: config.inflightMessagesMax,
    inflightBytesMax: config.inflightBytesMax,
    uncommittedBytesMax: config.uncommittedBytesMax,
    committedBytesMax: config.inflightBytesMax,
    readMode: "read-index",
    stepDownOnRemoval: true,
    confChangeValidation: true,
    random: (bound) => runtime.random.below(bound),
  };
}

/**
 * Restores a member from its disk and lets it take part. Throws HoldfastError when the disk cannot be read, and for
 * settings that make no sense.
 */
export async function createReplica(deps: ReplicaDeps): Promise<ReplicaNode> {
  const { storage, config, runtime } = deps;
  const durable = await storage.loadDurable();
  const machine = await loadState(storage, deps.createStateMachine, runtime.scheduler);
  const { index, term, confIndex } = storage.applied;
  const raft = restoreRaft(raftOptions(config, runtime), durable);
  const terms = new TermStarts();
  terms.reset(durable.snapshotIndex, durable.snapshotTerm);
  for (const entry of durable.entries) if (entry.index <= index) terms.note(entry.index, entry.term);
  const position = {
    index,
    term,
    confState: durable.confState,
    confIndex: durable.confIndex ?? confIndex ?? 0,
  };
  deps.onLoaded?.();
  const member = new Member(
    deps,
    { raft, machine, position, cutIndex: durable.snapshotIndex, terms },
    driver,
  );
  noteLogged(member, durable.entries);
  linkMembers(member);
  if (index > 0) raft.offerSnapshot({ ...position });
  member.ticker.start();
  member.schedule();
  return new ReplicaNode(member);
}

/** A member as the code above sees it. */
export class ReplicaNode implements Replica {
  constructor(readonly member: Member) {}

  get raftId(): RaftId {
    return this.member.raftId;
  }

  get raft(): RaftMember {
    return this.member.raft;
  }

  machine(): StateMachine {
    return this.member.machine;
  }

  propose(command: v1.ICommand, options?: ProposeOptions): Promise<v1.ICommandResult> {
    return propose(this.member, command, options);
  }

  proposeEncoded(
    command: Uint8Array,
    deadlineMs: number,
    done: ProposalDone,
    sender?: Sender,
    loadBytes?: number,
  ): void {
    proposeEncoded(this.member, command, deadlineMs, done, sender, loadBytes);
  }

  readBarrier(deadlineMs?: number): Promise<Index> {
    return readBarrier(this.member, deadlineMs ?? this.member.clock.monotonicMs() + READ_TIMEOUT_MS);
  }

  get state(): StateView {
    return this.member.machine;
  }

  get revocations(): Replica["revocations"] {
    return this.member.storage.revocations;
  }

  get wrongState(): string {
    return this.member.comparison.wrong;
  }

  get appliedIndex(): Index {
    return this.member.position.index;
  }

  clusterTimeMs(): number {
    return this.member.time.now(this.member.clock.monotonicMs());
  }

  onEvents(listener: (events: readonly v1.IEvent[], revision: Index) => void): () => void {
    return this.member.onEvents.add(listener);
  }

  onLockChanges(listener: (changed: readonly ClaimRecord[], revision: Index) => void): () => void {
    return this.member.onLocks.add(listener);
  }

  onResync(listener: (revision: Index) => void): () => void {
    return this.member.onResync.add(listener);
  }

  onRoleChange(listener: (status: LeaderInfo) => void): () => void {
    return this.member.onRole.add(listener);
  }

  onPeerFrame(listener: (from: RaftId, frame: v1.IPeerFrame) => void): () => void {
    return this.member.onFrame.add(listener);
  }

  sendToPeer(to: RaftId, frame: v1.IPeerFrame): void {
    if (this.member.dead !== null) return;
    this.member.transport.send(to, frame);
    this.member.schedule();
  }

  leader(): LeaderInfo {
    return this.member.role;
  }

  status(): ReplicaStatus {
    const { member } = this;
    return {
      raft: member.raft.status(),
      fsyncP99Ms: member.storage.fsyncP99Ms(),
      lastElectionCause: member.elections.cause,
      snapshotIndex: member.stateWrites.cut,
      pendingProposals: member.book.size,
      errors: this.conditions().map(lineOf),
      waitsFor: waitsFor(member),
    };
  }

  conditions(): Condition[] {
    const { member } = this;
    return [...conditionsOf(member), ...meetingProblems(member), ...losses(member), ...differences(member)];
  }

  budget(): Budget {
    return budgetOf(this.member);
  }

  health(): MemberHealth {
    return healthOf(this.member);
  }

  currentVoters(): RaftId[] {
    return currentVoters(this.member);
  }

  transferLeadership(to: RaftId): Promise<v1.IErrorDetail | null> {
    const { refusal } = this.member;
    return refusal === null ? transferLeadership(this.member, to) : Promise.resolve(refusal);
  }

  handOver(): Promise<void> {
    return this.member.dead === null ? handOver(this.member) : Promise.resolve();
  }

  changeMembers(change: MemberChange): Promise<v1.IErrorDetail | null> {
    const { refusal } = this.member;
    return refusal === null ? changeMembers(this.member, change) : Promise.resolve(refusal);
  }

  async stop(): Promise<void> {
    const { member } = this;
    const { name } = member.config;
    if (member.stopping) return;
    member.stopping = true;
    if (member.dead === null) {
      await handOver(member);
      await untilCompleted(member);
      await flushState(member);
    }
    member.ticker.stop();
    failAll(member, errorDetail(ErrorCode.STOPPING, `${name} is stopping`));
    member.dead ??= `${name} is stopped`;
    cancelSnapshots(member);
    await member.transport.close();
    await member.storage.close();
  }

  /** For tests: the process is gone from one moment to the next; nothing is flushed, answered or said. */
  abandon(): void {
    this.member.dead = `${this.member.config.name} was killed`;
    this.member.ticker.stop();
  }
}

/** Commands that were taken get a moment to be answered: an unknown outcome is the worst answer there is. */
async function untilCompleted({ clock, scheduler, book, config }: Member): Promise<void> {
  const endMs = clock.monotonicMs() + RESPONSE_TIMEOUT_MS;
  while (book.size > 0 && clock.monotonicMs() < endMs) await sleep(scheduler, config.tickMs);
}
