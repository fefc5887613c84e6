import type { RaftMember, RaftOptions, RaftStatus } from "./api.js";
import { toConfState } from "./conf/config.js";
import { Core } from "./core.js";
import { applied, drain, hasEffects, persisted } from "./drain.js";
import type { DropReason, DurableState, Effects, ProposeResult } from "./effects.js";
import { broken } from "./invariant.js";
import { checkInvariants } from "./invariants.js";
import type { Message } from "./message.js";
import { validateOptions } from "./options.js";
import { sendSnapshot } from "./roles/replication.js";
import { ProgressState, type Progress } from "./progress/progress.js";
import { campaignUnasked } from "./roles/election.js";
import { reportSnapshot, reportUnreachable } from "./roles/leader.js";
import { applyConfChange } from "./roles/membership.js";
import { awaitedBy } from "./roles/pair-commit.js";
import { propose, proposeConfChange } from "./roles/proposal.js";
import { readIndex } from "./roles/read-index.js";
import { endTransfer, transferLeader } from "./roles/transfer.js";
import { PRODUCTION_MODE } from "./state.js";
import { stepFromPeer } from "./step.js";
import { stalled, tick } from "./tick.js";
import {
  type ConfChange,
  type ConfState,
  type Entry,
  EntryKind,
  type Index,
  NONE,
  type RaftId,
  type SnapshotMeta,
} from "./types.js";

const STATE_NAMES = ["probe", "replicate", "snapshot"] as const;

/** `RaftMember` over a core. Every call that changes something ends with the cheap invariants. */
export class Member implements RaftMember {
  constructor(readonly core: Core) {}

  tick(): void {
    tick(this.core);
    checkInvariants(this.core);
  }

  stalled(): void {
    stalled(this.core);
  }

  step(message: Message): void {
    stepFromPeer(this.core, message);
    checkInvariants(this.core);
  }

  propose(data: readonly Uint8Array[]): ProposeResult {
    return propose(this.core, data);
  }

  proposeConfChange(change: ConfChange, ifConfIndex?: Index): ProposeResult {
    return proposeConfChange(this.core, change, EntryKind.ConfChangeV2, ifConfIndex);
  }

  readIndex(request: number): void {
    readIndex(this.core, request);
  }

  awaitedBy(peer: RaftId, index: Index): boolean {
    return awaitedBy(this.core, peer, index);
  }

  transferLeader(target: RaftId): DropReason | null {
    return transferLeader(this.core, target);
  }

  campaign(): void {
    campaignUnasked(this.core);
    checkInvariants(this.core);
  }

  forgetLeader(): void {
    forgetLeader(this.core);
  }

  stepDown(): void {
    if (this.core.role === "leader") this.core.becomeFollower(this.core.term, NONE);
  }

  holdBack(held: boolean): void {
    this.core.heldBack = held;
  }

  sendSnapshot(peer: RaftId): void {
    const { core } = this;
    const progress = core.tracker.get(peer);
    if (core.lead === null || progress === undefined || progress.state === ProgressState.Snapshot) return;
    sendSnapshot(core, peer, progress);
  }

  reportUnreachable(peer: RaftId): void {
    const { lead } = this.core;
    if (lead === null) return;
    reportUnreachable(this.core, lead, peer);
    if (lead.transfer?.target === peer) endTransfer(this.core, lead, "target-unreachable");
  }

  reportSnapshot(peer: RaftId, ok: boolean): void {
    if (this.core.lead !== null) reportSnapshot(this.core, peer, ok);
  }

  persisted(seq: number): void {
    persisted(this.core, seq);
    checkInvariants(this.core);
  }

  applied(index: Index): void {
    applied(this.core, index);
    checkInvariants(this.core);
  }

  applyConfChange(change: ConfChange | null): ConfState {
    const state = applyConfChange(this.core, change);
    checkInvariants(this.core);
    return state;
  }

  compact(index: Index): Index {
    return compact(this.core, index);
  }

  offerSnapshot(meta: SnapshotMeta | null): void {
    if (meta !== null && meta.index > this.core.log.committed) {
      broken("offered snapshot is committed state", meta.index, this.core.log.committed);
    }
    this.core.snapshotOffer = meta;
  }

  hasEffects(): boolean {
    return hasEffects(this.core);
  }

  drain(): Effects {
    return drain(this.core);
  }

  entries(from: Index, to: Index, bytesMax: number): readonly Entry[] {
    return this.core.log.slice(from, to, bytesMax);
  }

  status(): RaftStatus {
    return statusOf(this.core);
  }
}

/** A follower stops believing in its leader, so that it may vote at once. Not where leases lean on that belief. */
export function forgetLeader(core: Core): void {
  if (core.role !== "follower") return;
  if (core.options.readMode === "lease") {
    core.trace("ignoring forget-leader because of lease reads");
    return;
  }
  if (core.leader === NONE) return;
  core.trace(`forgetting leader ${core.leader} at term ${core.term}`);
  core.leader = NONE;
  core.failForwardedReads("no-leader");
}

/** Forgets the log up to `index`, but keeps what a peer needs after the snapshot on its way to it (lesson L42). */
export function compact(core: Core, index: Index): Index {
  let upTo = index;
  if (core.lead !== null) {
    const { items } = core.tracker;
    for (let i = 0; i < items.length; i++) {
      const progress = items[i] as Progress;
      if (progress.state === ProgressState.Snapshot && progress.pendingSnapshot < upTo)
        upTo = progress.pendingSnapshot;
    }
  }
  core.log.compactTo(upTo);
  if (core.lead !== null) checkPinned(core);
  return core.log.base;
}

/** Every peer that waits for a snapshot can go on from the log after it. */
function checkPinned(core: Core): void {
  const { items } = core.tracker;
  for (let i = 0; i < items.length; i++) {
    const { state, pendingSnapshot } = items[i] as Progress;
    if (state === ProgressState.Snapshot && pendingSnapshot < core.log.base && pendingSnapshot > 0) {
      broken("the log behind a snapshot in flight is kept", pendingSnapshot, core.log.base);
    }
  }
}

function statusOf(core: Core): RaftStatus {
  const { log, lead, tracker } = core;
  return {
    id: core.id,
    role: core.role,
    term: core.term,
    vote: core.vote,
    leader: core.leader,
    commit: log.committed,
    applied: log.applied,
    lastIndex: log.last,
    durableIndex: log.durable,
    firstIndex: log.first,
    config: toConfState(core.config),
    confIndex: core.confIndex,
    transferTarget: lead?.transfer?.target ?? NONE,
    progress:
      lead === null ? [] : tracker.ids.map((id, i) => progressStatus(core, id, tracker.items[i] as Progress)),
  };
}

function progressStatus(core: Core, id: RaftId, progress: Progress): RaftStatus["progress"][number] {
  return {
    id,
    state: STATE_NAMES[progress.state],
    match: progress.match,
    next: progress.next,
    recentActive: progress.recentActive,
    answers: id === core.id || progress.silentTicks < core.options.electionTicks,
    isLearner: progress.isLearner,
    inflightMessages: progress.inflights.count,
    inflightBytes: progress.inflights.bytes,
  };
}

/**
 * Makes a member from what its disk holds. Throws RangeError for settings that `validateOptions` rejects, and
 * `InvariantError` for a durable state that cannot be.
 */
export function restoreRaft(options: RaftOptions, durable: DurableState): RaftMember {
  const problems = validateOptions(options);
  if (problems.length > 0) throw new RangeError(`raft settings: ${problems.join("; ")}`);
  return new Member(new Core(options, durable, PRODUCTION_MODE));
}
