import assert from "node:assert/strict";
import { Entry, EntryKind, Message, MessageKind, type RaftId } from "../../src/raft/index.js";
import {
  BATCH_MS,
  COMMIT_HOLD_MS,
  hastenCommit,
  isUrgent,
  noteAcknowledgement,
  QUIET_COMMIT_HOLD_MS,
  sendMessages,
} from "../../src/replica/sending.js";
import { EventKind } from "../../src/state/index.js";
import { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { bareMember } from "./bare-member.js";
import { storeKey, TestCluster, versionOf } from "./cluster.js";
import { World } from "./world.js";

const HOLD_MS = QUIET_COMMIT_HOLD_MS;

function append(to: RaftId, commit: number, entries: readonly number[] = [], term = 3): Message {
  const message = new Message(MessageKind.Append, 1, to, term);
  message.commit = commit;
  message.entries = entries.map(
    (bytes, i) => new Entry(term, i + 1, EntryKind.Normal, new Uint8Array(bytes)),
  );
  return message;
}

function message(kind: MessageKind, to: RaftId, index = 0): Message {
  const made = new Message(kind, 1, to, 3);
  made.index = index;
  return made;
}

/** A leader of which the last entry of a command from each of these peers is known; `sent`: what has left, and to whom. */
function start(lastOf: Record<RaftId, number> = {}) {
  const world = new World(1);
  const frames: { readonly to: RaftId; readonly frame: v1.IPeerFrame }[] = [];
  const member = bareMember({
    runtime: world.runtime(1),
    transport: { send: (to, frame) => void frames.push({ to, frame }), flush: () => {} },
  });
  for (const [peer, index] of Object.entries(lastOf)) member.passed.lastOf.set(Number(peer), index);
  const sent = () =>
    frames
      .splice(0)
      .flatMap(({ to, frame }) =>
        (frame.raft?.messages ?? []).map(({ commit }) => [to, Number(commit ?? 0)]),
      );
  return { world, member, frames, sent, send: (...messages: Message[]) => sendMessages(member, messages) };
}

describe("sending: a commit index that would go alone", () => {
  it("waits for the next append, which has it anyway", async () => {
    const { world, send, sent } = start();
    assert.equal(send(append(2, 5), append(3, 5)), false);
    assert.equal(send(append(2, 5, [1]), append(3, 5, [1])), true);
    assert.deepEqual(sent(), [
      [2, 5],
      [3, 5],
    ]);
    await world.pass(10 * HOLD_MS);
    assert.deepEqual(sent(), []);
  });

  it("goes alone after its time when no append comes: the newest, and once", async () => {
    const { world, send, sent } = start();
    send(append(2, 5));
    await world.pass(HOLD_MS / 2);
    send(append(2, 6), append(3, 6));
    assert.deepEqual(sent(), []);
    await world.pass(HOLD_MS / 2);
    assert.deepEqual(sent(), [[2, 6]]);
    await world.pass(HOLD_MS / 2);
    assert.deepEqual(sent(), [[3, 6]]);
    await world.pass(10 * HOLD_MS);
    assert.deepEqual(sent(), []);
  });

  it("goes sooner when it commits events, also to a peer that acknowledges after they were applied", async () => {
    const { world, member, send, sent } = start();
    send(append(2, 5));
    hastenCommit(member, 5);
    send(append(3, 5));
    await world.pass(COMMIT_HOLD_MS);
    assert.deepEqual(sent(), [
      [2, 5],
      [3, 5],
    ]);
    send(append(2, 6));
    await world.pass(COMMIT_HOLD_MS);
    assert.deepEqual(sent(), [], "it knows of the events by now");
  });

  it("goes at once to a peer whose own command may be committed with it", () => {
    const { send, sent } = start({ 3: 5 });
    send(append(2, 5), append(3, 5));
    assert.deepEqual(sent(), [[3, 5]]);
    send(append(3, 6));
    assert.deepEqual(sent(), [], "it knows of its command by now");
  });

  it("waits at a peer that was told of the leader's disk, and so knows of its command's commit", () => {
    const { send, sent } = start({ 2: 5, 3: 5 });
    send(message(MessageKind.Durable, 2, 5));
    sent();
    send(append(2, 5), append(3, 5));
    assert.deepEqual(sent(), [[3, 5]]);
    send(append(2, 5, [], 4));
    assert.deepEqual(sent(), [[2, 5]], "what was said in another term is forgotten");
  });

  it("goes before the answer to a read", () => {
    const { send, sent } = start();
    send(append(2, 5));
    send(message(MessageKind.ReadIndexResponse, 2));
    assert.deepEqual(sent(), [
      [2, 5],
      [2, 0],
    ]);
  });

  it("is none when it is not new, nor in another term", async () => {
    const { world, send, sent } = start();
    send(append(2, 0));
    assert.deepEqual(sent(), [[2, 0]]);
    send(append(2, 5));
    send(append(3, 5, [1], 4));
    assert.deepEqual(sent(), [[3, 5]]);
    await world.pass(10 * HOLD_MS);
    assert.deepEqual(sent(), []);
  });
});

describe("sending: entries for a follower that the commits do not need", () => {
  /** Entry 1 is applied, and peer 3 has acknowledged it too late. */
  function withSpare(lastOf: Record<RaftId, number> = {}) {
    const leader = start(lastOf);
    const acknowledge = (from: RaftId, index: number) =>
      noteAcknowledgement(
        leader.member,
        Object.assign(new Message(MessageKind.AppendResponse, from, 1, 3), { index }),
      );
    const entry = (to: RaftId, index: number, commit = index - 1) =>
      Object.assign(append(to, commit, [1]), { index: index - 1 });
    const toBoth = (index: number) => leader.send(entry(2, index), entry(3, index));
    toBoth(1);
    acknowledge(2, 1);
    leader.member.position.index = 1;
    acknowledge(3, 1);
    leader.sent();
    return { ...leader, acknowledge, entry, toBoth, receivers: () => leader.sent().map(([to]) => to) };
  }

  it("go as one batch, in their order, when no other message comes", async () => {
    const { world, toBoth, receivers, sent } = withSpare();
    toBoth(2);
    toBoth(3);
    assert.deepEqual(receivers(), [2, 2]);
    await world.pass(BATCH_MS);
    assert.deepEqual(sent(), [
      [3, 1],
      [3, 2],
    ]);
  });

  it("go at once after a pause, so rare commits wait for the faster follower", async () => {
    const { world, toBoth, receivers } = withSpare();
    await world.pass(BATCH_MS);
    toBoth(2);
    assert.deepEqual(receivers(), [2, 3]);
  });

  it("go before any other message to it", () => {
    const { send, entry, frames } = withSpare();
    send(entry(3, 2));
    send(message(MessageKind.Heartbeat, 3));
    assert.deepEqual(
      frames.flatMap(({ frame }) => (frame.raft?.messages ?? []).map(({ entries }) => entries?.length ?? 0)),
      [1, 0],
    );
  });

  it("go at once when it waits for its own command, or catches up", () => {
    const waiting = withSpare({ 3: 2 });
    waiting.toBoth(2);
    assert.deepEqual(waiting.receivers(), [2, 3]);
    const { send, entry, receivers } = withSpare();
    send(entry(3, 2, 900));
    assert.deepEqual(receivers(), [3]);
  });

  it("go at once from its first acknowledgement that a commit has waited for", () => {
    const { member, acknowledge, toBoth, receivers } = withSpare();
    acknowledge(3, 2);
    member.position.index = 2;
    acknowledge(3, 2);
    acknowledge(2, 2);
    toBoth(3);
    assert.deepEqual(receivers(), [3]);
  });
});

describe("sending: frames", () => {
  it("are one a peer of a turn, and several when they grow large, in order", () => {
    const { frames, send } = start();
    send(append(2, 1, [100]), append(3, 1, [100]), append(2, 2, [100]), append(3, 2, [100]));
    assert.deepEqual(
      frames.splice(0).map(({ to, frame }) => [to, frame.raft?.messages?.length]),
      [
        [2, 2],
        [3, 2],
      ],
    );
    const many = Array.from({ length: 40 }, (_, i) => append(2, i + 1, [256 * 1024]));
    send(...many);
    assert.deepEqual(
      frames.flatMap(({ frame }) => (frame.raft?.messages ?? []).map(({ commit }) => Number(commit))),
      many.map(({ commit }) => commit),
    );
    for (const { frame } of frames)
      assert.ok(
        v1.PeerFrame.encode(frame).finish().length < limits.messageBytesMax / 2,
        "a peer would refuse it",
      );
  });
});

it("an event is urgent where a call may wait for another node to have it", () => {
  const urgent = (kind: EventKind, node: string) => isUrgent({ kind, node }, "n1");
  assert.deepEqual([urgent(EventKind.leaseBreak, "n2"), urgent(EventKind.nodeDown, "")], [true, true]);
  assert.deepEqual([urgent(EventKind.leaseBreak, "n1"), urgent(EventKind.handleOpened, "")], [false, false]);
});

it("followers hear of an entry with events within the short hold", async () => {
  const cluster = await TestCluster.of(3);
  const leader = await cluster.ready();
  for (let round = 1; round <= 5; round++) {
    await cluster.world.settled(leader.propose(storeKey("k")));
    await cluster.world.pass(2 * COMMIT_HOLD_MS);
    for (const member of cluster.running) assert.equal(versionOf(member, "k"), round);
  }
});
