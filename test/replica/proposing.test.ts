import assert from "node:assert/strict";
import type { ProposeResult } from "../../src/raft/index.js";
import type { LeaderInfo } from "../../src/replica/api.js";
import {
  FORWARD_RETRY_MS,
  forwardReceived,
  forwardRefused,
  leadershipOver,
  repeatUnanswered,
} from "../../src/replica/forwarding.js";
import type { Member } from "../../src/replica/member.js";
import { proposeWaiting } from "../../src/replica/proposing.js";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { bareMember } from "./bare-member.js";

const LEADER: LeaderInfo = { isLeader: true, term: 2, leaderId: 3, ready: true };
const FOLLOWER: LeaderInfo = { isLeader: false, term: 2, leaderId: 3, ready: false };

/** A member that passes commands on, or has a log that takes everything; what it sends is collected. */
class Origin {
  readonly member: Member;
  readonly sent: v1.IPeerFrame[] = [];
  readonly answers: v1.ICommandResult[] = [];
  /** How many commands each append had. */
  readonly rounds: number[] = [];
  nowMs = 1_000;
  takes = true;
  private last = 0;

  constructor(raftId: number, role: LeaderInfo) {
    const propose = (data: readonly Uint8Array[]): ProposeResult => {
      if (!this.takes) return { ok: false, reason: "transfer-in-progress", leader: 3 };
      this.rounds.push(data.length);
      const index = this.last + 1;
      this.last += data.length;
      return { ok: true, index, term: 2 };
    };
    this.member = bareMember({
      config: { raftId },
      runtime: { clock: { monotonicMs: () => this.nowMs, wallMs: () => 0 } },
      raft: { propose, awaitedBy: () => false },
      transport: { send: (_to, frame) => void this.sent.push(frame) },
    });
    this.member.role = role;
    this.member.connected.add(2).add(3);
  }

  /** So many commands arrive in one turn. */
  arrive(count = 1): void {
    for (let i = 0; i < count; i++)
      this.member.book.add(Uint8Array.of(1), 60_000, (result) => this.answers.push(result));
    proposeWaiting(this.member);
  }

  /** So late that forwards without a response are repeated, and a pause after a rejection is over. */
  later(): void {
    this.nowMs += FORWARD_RETRY_MS;
    repeatUnanswered(this.member);
    proposeWaiting(this.member);
  }

  /** Numbers of the commands passed on since the last call. */
  passedOn(): number[] {
    const frames = this.sent.splice(0).map(({ forward }) => forward?.proposals ?? []);
    return frames.flat().map(({ proposal }) => Number(proposal));
  }
}

describe("proposing: rounds of a leader", () => {
  const start = () => new Origin(3, LEADER);

  it("lets a command go at once when nothing is under way, and one more beside one", () => {
    const leader = start();
    leader.arrive(1);
    leader.arrive(1);
    assert.deepEqual(leader.rounds, [1, 1]);
  });

  it("gathers while more is under way than waits, until it is as many", () => {
    const leader = start();
    leader.arrive(10);
    leader.arrive(9);
    assert.deepEqual(leader.rounds, [10]);
    leader.arrive(1);
    assert.deepEqual(leader.rounds, [10, 10]);
    leader.arrive(19);
    assert.deepEqual(leader.rounds, [10, 10]);
  });

  it("moves on what has gathered as soon as a round ends", () => {
    const leader = start();
    leader.arrive(10);
    leader.arrive(3);
    leader.member.position.index = 6;
    proposeWaiting(leader.member);
    assert.deepEqual(leader.rounds, [10], "four are under way, three wait");
    leader.member.position.index = 7;
    proposeWaiting(leader.member);
    assert.deepEqual(leader.rounds, [10, 3]);
  });

  it("waits for no round of an earlier leadership", () => {
    const leader = start();
    leader.arrive(10);
    leader.member.role = { ...LEADER, term: 3 };
    leadershipOver(leader.member, 2);
    leader.arrive(1);
    assert.deepEqual(leader.rounds, [10, 1]);
  });
});

/** What the first has sent last arrives at the second, and its responses come back. */
function carry(from: Origin, to: Origin): void {
  const { forward } = from.sent[from.sent.length - 1] as v1.IPeerFrame;
  forwardReceived(to.member, from.member.raftId, forward as v1.IForward);
  proposeWaiting(to.member);
  for (const frame of to.sent.splice(0))
    if (frame.forwardRefused) forwardRefused(from.member, frame.forwardRefused);
}

describe("proposing: what is passed on", () => {
  it("goes out anew at once when its only copy met nobody who leads", () => {
    const origin = new Origin(1, FOLLOWER);
    origin.arrive();
    carry(origin, new Origin(3, FOLLOWER));
    assert.deepEqual(origin.passedOn(), [1]);
    origin.later();
    assert.deepEqual(origin.passedOn(), [2]);
  });

  // Found by the simulator, cluster seed 24: the first copy was in the log, and the second was appended as well.
  it("is not lost for certain when a repeat meets its leader after a restart", () => {
    const origin = new Origin(1, FOLLOWER);
    origin.arrive();
    carry(origin, new Origin(3, LEADER));
    origin.later();
    assert.deepEqual(origin.passedOn(), [1, 1], "sent, and repeated");
    repeatUnanswered(origin.member);
    origin.later();
    carry(origin, new Origin(3, FOLLOWER));
    origin.sent.length = 0;
    origin.nowMs += 30;
    proposeWaiting(origin.member);
    assert.deepEqual(origin.passedOn(), [], "the first copy may be in the log");
    origin.member.book.settle(1, { revision: 7 });
    assert.deepEqual(origin.answers, [{ revision: 7 }]);
  });

  it("goes out anew once a later term shows that no copy was taken", () => {
    const origin = new Origin(1, FOLLOWER);
    origin.arrive();
    origin.later();
    carry(origin, new Origin(3, FOLLOWER));
    origin.sent.length = 0;
    origin.member.role = { ...FOLLOWER, term: 3, leaderId: 2 };
    origin.member.book.termApplied(3);
    origin.nowMs += 30;
    proposeWaiting(origin.member);
    assert.deepEqual(origin.passedOn(), [2]);
  });

  it("goes out anew when the leader itself refuses the first copy that reached it", () => {
    const origin = new Origin(1, FOLLOWER);
    const leader = new Origin(3, LEADER);
    leader.takes = false;
    origin.arrive();
    origin.later();
    carry(origin, leader);
    origin.sent.length = 0;
    origin.nowMs += 30;
    proposeWaiting(origin.member);
    assert.deepEqual(origin.passedOn(), [2]);
  });

  /** The leader gets the origin's forward, and what it responds is lost. Then the repeat arrives. */
  function loseResponse(origin: Origin, leader: Origin, meanwhile: () => void): void {
    origin.arrive();
    forwardReceived(leader.member, origin.member.raftId, origin.sent[0]?.forward as v1.IForward);
    proposeWaiting(leader.member);
    assert.equal(leader.sent.splice(0).length, 1, "the rejection");
    meanwhile();
    origin.later();
    carry(origin, leader);
  }

  it("goes out anew when the leader's refusal was lost with its link", () => {
    const [origin, leader] = [new Origin(1, FOLLOWER), new Origin(3, LEADER)];
    leader.takes = false;
    loseResponse(origin, leader, () => (leader.takes = true));
    assert.deepEqual(leader.rounds, [], "the rejected number stays rejected");
    origin.sent.length = 0;
    origin.nowMs += 30;
    proposeWaiting(origin.member);
    assert.deepEqual(origin.passedOn(), [2]);
  });

  it("gets the leader's error when the first rejection was lost with its link", () => {
    const [origin, leader] = [new Origin(1, FOLLOWER), new Origin(3, LEADER)];
    const { passed, config } = leader.member;
    const waiting = { from: 2, boot: 1, number: 1, command: new Uint8Array(0) };
    passed.incoming = Array.from({ length: config.pendingProposalsMax }, () => waiting);
    passed.lastIndex = Number.MAX_SAFE_INTEGER;
    loseResponse(origin, leader, () => (passed.incoming = []));
    assert.deepEqual(
      origin.answers.map(({ error }) => error?.code),
      [ErrorCode.OVERLOADED],
    );
  });
});
