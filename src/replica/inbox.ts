import { type Message, MessageKind, type RaftId } from "../raft/index.js";
import type { PeerEvents } from "../transport/api.js";
import { fromWire } from "../transport/raft-codec.js";
import type { v1 } from "../wire/index.js";
import { linkBroke, preVoteAsked } from "./elections.js";
import { lookForLoss } from "./forgotten.js";
import { forwardReceived, forwardRefused } from "./forwarding.js";
import { muted, peerAccepted, peerRejected } from "./meetings.js";
import type { Member } from "./member.js";
import type { StagedSnapshot } from "./member-state.js";
import { heardFrom, reportReceived } from "./peer-reports.js";
import { noteAcknowledgement } from "./sending.js";
import { receiveSnapshot } from "./snapshot-receiver.js";
import { digestReceived, ignores } from "./state-comparison.js";
import { drain, hasWork } from "./turn.js";

/** What becomes of all that the links bring. */
export function peerEvents(member: Member): PeerEvents {
  return {
    onFrames: (from, frames) => {
      if (member.dead !== null || muted(member)) return;
      heardFrom(member, from);
      // A member that has stepped down still reports, and that must not put off the election of the next leader.
      if (from === member.role.leaderId && frames.some(({ report }) => !report))
        member.rest.heardMs = member.clock.monotonicMs();
      for (const frame of frames) takeFrame(member, from, frame);
      // A frame is all that its sender had; the leader waits for what becomes of it, or callers for what it commits.
      if (hasWork(member)) member.scheduleNow();
    },
    onConnected: (peer) => {
      member.connected.add(peer);
      peerAccepted(member, peer);
      member.schedule();
    },
    onRefused: (peer, rejection, here = false) => {
      if (member.dead === null) peerRejected(member, peer, rejection, here);
    },
    onDisconnected: (peer) => {
      member.connected.delete(peer);
      if (member.dead !== null) return;
      member.raft.reportUnreachable(peer);
      linkBroke(member, peer);
      member.schedule();
    },
    onSnapshot: (from, first) =>
      member.dead !== null || member.stopping ? null : receiveSnapshot(member, from, first, giveToCore),
  };
}

function takeFrame(member: Member, from: RaftId, frame: v1.IPeerFrame): void {
  if (frame.raft) for (const wire of frame.raft.messages ?? []) takeMessage(member, from, wire);
  else if (frame.forward) forwardReceived(member, from, frame.forward);
  else if (frame.forwardRefused) forwardRefused(member, frame.forwardRefused);
  else if (frame.stateDigest) digestReceived(member, from, frame.stateDigest);
  else if (frame.report) reportReceived(member, from, frame.report);
  else member.onFrame.emit(from, frame);
}

function takeMessage(member: Member, from: RaftId, wire: v1.IRaftMessage): void {
  let message: Message;
  try {
    message = fromWire(wire);
  } catch (error) {
    return member.log.warn({ from, error: String(error) }, "dropped a malformed message");
  }
  // Its data comes by a stream of its own; without that it promises what this disk does not hold.
  if (message.kind === MessageKind.Snapshot || ignores(member, message)) return;
  lookForLoss(member, message);
  if (message.kind === MessageKind.AppendResponse) noteAcknowledgement(member, message);
  if (message.kind === MessageKind.PreVote) preVoteAsked(member, message);
  member.raft.step(message);
}

/** A snapshot lies complete on this disk: the core says at once whether it takes it. */
function giveToCore(member: Member, message: Message, snapshot: StagedSnapshot): void {
  if (member.dead !== null) return snapshot.settle(false);
  const { arrivals } = member;
  arrivals.offered = snapshot;
  member.raft.step(message);
  drain(member);
  // Not taken: it is an older one, or what it brings is here already.
  if (arrivals.offered !== null) snapshot.settle(false);
  arrivals.offered = null;
  member.schedule();
}
