import type { Effects, PersistBatch } from "../raft/index.js";
import { applySome } from "./apply.js";
import { roleChanged } from "./elections.js";
import { fail } from "./health.js";
import { transferEnded } from "./leadership.js";
import type { Member } from "./member.js";
import type { Outstanding } from "./member-state.js";
import { noteLogged } from "./membership.js";
import { proposeWaiting } from "./proposing.js";
import { askForReads } from "./reads.js";
import { sendMessages } from "./sending.js";
import { acceptSnapshot, snapshotDurable } from "./snapshot-receiver.js";
import { sendSnapshot } from "./snapshot-sender.js";

/** Rounds of effects looked at in one turn; what is left waits for the next, so that input is read in between. */
const ROUNDS_PER_TURN = 4;

/**
 * One turn. Messages that came in are in the core already; now what waits goes there too, what the core wants done is done,
 * and what is committed is applied. All that a turn brings has one batch for the disk and one flush of the links.
 */
export function turn(member: Member): void {
  const { raft, queue, transport } = member;
  proposeWaiting(member);
  askForReads(member);
  drain(member);
  if (applySome(member)) {
    // The end of a round is what gathered commands wait for.
    proposeWaiting(member);
    if (raft.hasEffects()) carryOut(member, raft.drain());
  }
  transport.flush();
  if (queue.hasWork || raft.hasEffects()) member.schedule();
}

/** Whether a turn would do anything. */
export function hasWork({ raft, queue, book, passed, reads }: Member): boolean {
  const waiting = book.waiting > 0 || passed.incoming.length > 0 || reads.hasNew;
  return waiting || queue.hasWork || raft.hasEffects();
}

/** Does at once what the core wants done. True: messages are on their way. */
export function drain(member: Member): boolean {
  const { raft } = member;
  let sent = false;
  for (let round = 0; round < ROUNDS_PER_TURN && raft.hasEffects(); round++)
    sent = carryOut(member, raft.drain()) || sent;
  return sent;
}

/** In this order: a new role first, then the disk and the messages, then what may take long. */
function carryOut(member: Member, effects: Effects): boolean {
  const { reads, position } = member;
  if (effects.role !== null) roleChanged(member, effects.role);
  const sent = sendMessages(member, effects.messages);
  member.queue.push(effects.committed);
  // The own disk first: no response leaves without it, and a peer that is woken on this host may take the core away.
  if (effects.persist !== null) persist(member, effects.persist);
  if (sent && effects.persist?.mustSync) member.transport.flush();
  for (const { to, meta, message } of effects.snapshotTo) sendSnapshot(member, to, meta, message);
  for (const { request, index } of effects.reads) reads.ready(request, index, position.index);
  for (const { request } of effects.failedReads) reads.failed(request);
  if (effects.transferEnded !== null) transferEnded(member, effects.transferEnded);
  return sent;
}

/**
 * Hands a batch to the disk; `batchDurable` is told of all in their order (lessons L20, L27, L28).
 *
 * A batch that needs no sync holds at most a new commit index, which is only a hint (lesson L25) and never worth a write
 * of its own: such a batch just waits for those before it. After a restart the state on disk tells as much, but for its last moments.
 */
export function persist(member: Member, batch: PersistBatch): void {
  if (batch.snapshot !== null) acceptSnapshot(member, batch.snapshot.index, batch.seq);
  const entry: Outstanding = { batch, written: !batch.mustSync };
  member.outstanding.push(entry);
  if (!batch.mustSync) return release(member);
  noteLogged(member, batch.entries);
  member.fitness.disk.began(batch.seq, member.clock.monotonicMs());
  member.storage.persist(batch, (error) => {
    if (error !== null) return fail(member, error);
    member.fitness.disk.ended(batch.seq, member.clock.monotonicMs());
    entry.written = true;
    release(member);
  });
}

function release(member: Member): void {
  const { outstanding } = member;
  while (outstanding[0]?.written) batchDurable(member, (outstanding.shift() as Outstanding).batch);
}

/** The batch and all before it are durable. */
function batchDurable(member: Member, batch: PersistBatch): void {
  const { raft, transport } = member;
  if (member.dead !== null) return;
  snapshotDurable(member, batch.seq);
  raft.persisted(batch.seq);
  if (batch.after.length > 0) {
    // Others wait for these acknowledgements; what else the turn brings does not make them any better.
    sendMessages(member, batch.after);
    transport.flush();
  } else if (batch.mustSync && member.role.isLeader && raft.hasEffects()) {
    // A follower that commits by this disk and its own waits for the word; one without a sync may be told of inside `carryOut`.
    if (drain(member)) transport.flush();
  }
  if (hasWork(member)) member.scheduleNow();
}
