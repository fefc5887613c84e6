import type { Index, Message, SnapshotMeta } from "../raft/index.js";
import type { StateMachine } from "../state/index.js";
import type { SnapshotSink } from "../transport/api.js";
import { fromWire } from "../transport/raft-codec.js";
import type { v1 } from "../wire/index.js";
import type { ReplicaStorage } from "./deps.js";
import { fail } from "./health.js";
import { loadState } from "./load-state.js";
import type { Member } from "./member.js";
import type { StagedSnapshot } from "./member-state.js";
import { linkMembers } from "./membership.js";
import { outcomeUnknown } from "./proposals.js";
import { stateReplaced } from "./state-comparison.js";

/** Gives the core its snapshot message, when the data is complete. */
export type GiveToCore = (member: Member, message: Message, snapshot: StagedSnapshot) => void;

/**
 * A sink for the transfer that begins with this chunk, or null: it makes no sense, or another one is being installed. The data
 * is stored aside first and becomes the state only when the core has accepted its message (lesson L26). A transfer that
 * breaks off may go on where it stopped, under the same id.
 */
export function receiveSnapshot(
  member: Member,
  from: number,
  first: v1.ISnapshotChunk,
  giveToCore: GiveToCore,
): SnapshotSink | null {
  const transferId = first.transferId ?? "";
  const { arrivals, log } = member;
  const { current } = arrivals;
  if (current !== null && !current.over) {
    if (current.transferId === transferId && !current.finishing) return current;
    if (current.finishing) return null;
    // The storage drops what it has of it when the next one begins.
    current.over = true;
  }
  if (!first.message?.snapshot || transferId === "") {
    log.warn({ from, transferId }, "rejected a snapshot whose first chunk does not describe it");
    return null;
  }
  const message = fromWire(first.message);
  if (message.snapshot === null) return null;
  arrivals.current = new IncomingSnapshot(member, transferId, message, message.snapshot, giveToCore);
  return arrivals.current;
}

class IncomingSnapshot implements SnapshotSink {
  /** Handed to the core: past giving up. */
  finishing = false;
  over = false;
  private readonly staging: ReturnType<ReplicaStorage["receiveSnapshot"]>;
  private receiver: Awaited<ReturnType<ReplicaStorage["receiveSnapshot"]>> | null = null;

  constructor(
    private readonly member: Member,
    readonly transferId: string,
    private readonly message: Message,
    private readonly meta: SnapshotMeta,
    private readonly giveToCore: GiveToCore,
  ) {
    this.staging = member.storage.receiveSnapshot(transferId, meta);
    // `chunk` and `finish` throw its error; neither may have been called by then.
    this.staging.then(
      (receiver) => (this.receiver = receiver),
      () => undefined,
    );
  }

  get nextSequence(): number {
    return this.receiver?.nextSequence ?? 0;
  }

  async chunk(chunk: v1.ISnapshotChunk): Promise<void> {
    const receiver = await this.staging;
    if (this.over || this.finishing) throw new Error(`transfer ${this.transferId} is over`);
    await receiver.chunk(chunk);
  }

  async finish(): Promise<boolean> {
    const receiver = await this.staging;
    if (this.over || this.finishing || !receiver.complete) return false;
    this.finishing = true;
    const { member, message, meta } = this;
    const installed = await new Promise<boolean>((settle) => {
      this.giveToCore(member, message, { meta, settle });
    });
    this.over = true;
    if (!installed) await member.storage.discardReceived();
    return installed;
  }

  /** The stream broke; the sender may resume, so what is stored stays. */
  abort(reason: string): void {
    const { transferId, nextSequence: chunks } = this;
    this.member.log.info({ transferId, reason, chunks }, "snapshot transfer interrupted");
  }
}

/**
 * The core's batch `seq` installs the snapshot at `index`. From here on the old state must neither be written nor applied to:
 * its disk belongs to the new one.
 */
export function acceptSnapshot({ arrivals, queue, stateWrites }: Member, index: Index, seq: number): void {
  const { offered } = arrivals;
  if (offered === null || offered.meta.index !== index)
    throw new Error(`invariant: the core accepts only snapshots whose data has arrived, not ${index}`);
  arrivals.offered = null;
  arrivals.accepted.set(seq, offered);
  arrivals.count++;
  queue.paused = true;
  queue.dropThrough(index);
  stateWrites.suspended = true;
}

/** Batch `seq` is durable: if it installed a snapshot, its state is loaded now. */
export function snapshotDurable(member: Member, seq: number): void {
  const { arrivals, deps } = member;
  const snapshot = arrivals.accepted.get(seq);
  if (snapshot === undefined) return;
  arrivals.accepted.delete(seq);
  const install = arrivals.count;
  loadState(member.storage, deps.createStateMachine, member.scheduler).then(
    (machine) => {
      if (install === arrivals.count && member.dead === null) replaceState(member, machine, snapshot);
      else snapshot.settle(true);
    },
    (error: unknown) => fail(member, error instanceof Error ? error : new Error(String(error))),
  );
}

function replaceState(member: Member, machine: StateMachine, snapshot: StagedSnapshot): void {
  const { stateWrites, position } = member;
  const { index, term, confState, confIndex } = snapshot.meta;
  member.machine = machine;
  Object.assign(position, { index, term, confState, confIndex: confIndex ?? 0 });
  member.terms.reset(index, term);
  member.time.reset(machine.cluster().clusterTimeMs);
  Object.assign(stateWrites, { written: index, cut: index, bytesSinceCut: 0, suspended: false });
  member.raft.offerSnapshot({ ...position });
  member.queue.paused = false;
  member.book.skipped(outcomeUnknown("this member caught up by a snapshot"));
  linkMembers(member);
  stateReplaced(member);
  member.log.info({ index, term }, "state replaced by a snapshot");
  member.onResync.emit(index);
  member.reads.applied(index);
  snapshot.settle(true);
  member.schedule();
}
