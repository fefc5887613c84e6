import { type Index, type Message, MessageKind, type RaftId, type Term } from "../raft/index.js";
import { EventKind } from "../state/index.js";
import { toWire } from "../transport/raft-codec.js";
import type { v1 } from "../wire/index.js";
import type { Member } from "./member.js";
import type { Peer, Sending } from "./member-state.js";

/** A frame is closed when it holds about this much, far below what a peer accepts. */
const FRAME_BYTES = 256 * 1024;
/** A commit index that has no append to travel with waits this long for one. */
export const COMMIT_HOLD_MS = 2;
/** And this long where nobody waits for what it commits: a short timer wakes a busy leader for every other call. */
export const QUIET_COMMIT_HOLD_MS = 10;

/**
 * Sends the core's messages, but for a commit index that would go alone: the next append has it anyway, and alone it costs
 * both sides a message, a response and two wake-ups, half of all there are with one operation in flight. It waits for
 * a few milliseconds at most, and not at all for a peer that waits for it: one whose own command is committed with it, unless it
 * knows of that by the leader's disk and its own, and one that is told in the same turn that a read may be answered.
 *
 * True: messages are on their way.
 */
export function sendMessages(member: Member, messages: readonly Message[]): boolean {
  const now = dueNow(member, messages);
  frame(member, now);
  return now.length > 0;
}

function dueNow(member: Member, messages: readonly Message[]): readonly Message[] {
  const now: Message[] = [];
  for (const message of messages) {
    const { kind, to } = message;
    if (kind === MessageKind.ReadIndexResponse) take(member, to, now);
    if (kind !== MessageKind.Append || !keeps(member, message)) now.push(message);
    if (kind === MessageKind.Durable) peerOf(member, to, message.term).noticed = message.index;
  }
  return now;
}

function keeps(member: Member, append: Message): boolean {
  const { to, commit } = append;
  const peer = peerOf(member, to, append.term);
  const waits = (member.passed.lastOf.get(to) ?? 0) > Math.max(peer.told, peer.noticed);
  if (append.entries.length > 0 || commit <= peer.told || waits) {
    // An append sent later in the same term never has a lower commit index.
    peer.held = null;
    peer.told = Math.max(peer.told, commit);
    return false;
  }
  if (peer.held === null) peer.sinceMs = member.clock.monotonicMs();
  peer.held = append;
  wakeUpFor(member, peer);
  return true;
}

/** Opens, closes, changes of a name and new keys cause these. Other nodes take note of them, and no call waits for that. */
const ROUTINE_EVENTS: ReadonlySet<string> = new Set([
  EventKind.handleOpened,
  EventKind.handleResumed,
  EventKind.handleChanged,
  EventKind.handleClosed,
  EventKind.effectFinished,
  EventKind.fileModified,
  EventKind.delegationUsed,
  EventKind.keyClaimed,
  EventKind.keyReleased,
]);

/** True if a call may wait until another node than `self` has this event. */
export function isUrgent({ kind, node }: v1.IEvent, self: string): boolean {
  return node !== self && !ROUTINE_EVENTS.has(kind ?? "");
}

/** The entry at `index` was applied with an urgent event: the others are to hear of it soon. */
export function hastenCommit(member: Member, index: Index): void {
  member.sending.newsIndex = index;
  for (const peer of member.sending.peers.values()) wakeUpFor(member, peer);
}

function dueMsOf({ newsIndex }: Sending, { held, told, sinceMs }: Peer): number {
  if (held === null) return Infinity;
  return sinceMs + (told < newsIndex ? COMMIT_HOLD_MS : QUIET_COMMIT_HOLD_MS);
}

function wakeUpFor(member: Member, peer: Peer): void {
  const { sending, scheduler, clock } = member;
  const dueMs = dueMsOf(sending, peer);
  if (dueMs >= sending.timerDueMs) return;
  sending.timer?.cancel();
  sending.timerDueMs = dueMs;
  sending.timer = scheduler.after(Math.max(0, dueMs - clock.monotonicMs()), () => sendHeld(member));
}

function peerOf({ sending }: Member, id: RaftId, term: Term): Peer {
  if (term !== sending.term) sending.peers.clear();
  sending.term = term;
  let peer = sending.peers.get(id);
  if (peer === undefined) sending.peers.set(id, (peer = { told: 0, noticed: 0, held: null, sinceMs: 0 }));
  return peer;
}

function take({ sending }: Member, id: RaftId, into: Message[]): void {
  const peer = sending.peers.get(id);
  if (!peer?.held) return;
  into.push(peer.held);
  peer.told = peer.held.commit;
  peer.held = null;
}

/** What was kept long enough goes alone. */
function sendHeld(member: Member): void {
  const { sending, clock } = member;
  sending.timer = null;
  sending.timerDueMs = Infinity;
  const due: Message[] = [];
  for (const [id, peer] of sending.peers) {
    if (dueMsOf(sending, peer) <= clock.monotonicMs()) take(member, id, due);
    else wakeUpFor(member, peer);
  }
  if (due.length === 0 || member.dead !== null) return;
  frame(member, due);
  member.transport.flush();
}

/** Makes one frame a peer of them, or a few when they are large. */
function frame({ transport }: Member, messages: readonly Message[]): void {
  if (messages.length === 0) return;
  const frames = new Map<RaftId, { messages: v1.IRaftMessage[]; bytes: number }>();
  for (const message of messages) {
    let open = frames.get(message.to);
    if (open === undefined) frames.set(message.to, (open = { messages: [], bytes: 0 }));
    open.messages.push(toWire(message));
    if (message.kind === MessageKind.Append) open.bytes += entryBytes(message);
    if (open.bytes < FRAME_BYTES) continue;
    transport.send(message.to, { raft: { messages: open.messages } });
    frames.delete(message.to);
  }
  for (const [to, { messages }] of frames) transport.send(to, { raft: { messages } });
}

function entryBytes({ entries }: Message): number {
  let bytes = 0;
  for (const { data } of entries) bytes += data.length + 16;
  return bytes;
}
