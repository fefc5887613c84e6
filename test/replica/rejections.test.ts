import assert from "node:assert/strict";
import { Refusals } from "../../src/replica/rejections.js";
import { DISK_REJECTED, rejectRival } from "../../src/transport/handshake.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";

const VOTERS = [1, 2, 3, 4, 5];
const wiped = (by: string, leads = false) =>
  new HoldfastError(DISK_REJECTED, `another disk, says ${by}`, leads ? { leader: { node: by } } : {});

describe("refused handshakes", () => {
  it("end a member whose disk is refused by a majority, each counted once, and by none that has let it in since", () => {
    const rejections = new Refusals();
    for (const peer of [2, 3, 3, 2]) rejections.heard(peer, wiped(`n${peer}`), false);
    assert.equal(rejections.verdict(VOTERS, true), null);
    rejections.accepted(2);
    rejections.heard(4, wiped("n4"), false);
    assert.equal(rejections.verdict(VOTERS, true), null);
    rejections.heard(5, wiped("n5"), false);
    assert.match(rejections.verdict(VOTERS, true)?.message ?? "", /another disk/);
  });

  it("end it at the leader's word alone, and never at that of others, of strangers, or its own", () => {
    const rejections = new Refusals();
    rejections.heard(2, new HoldfastError(ErrorCode.WRONG_CLUSTER, "another cluster"), false);
    for (const peer of [3, 4, 5]) rejections.heard(peer, wiped(`n${peer}`), true);
    assert.equal(rejections.verdict(VOTERS, true), null);
    const peer = (raftId: number) => ({ raftId, name: `n${raftId}`, address: `10.0.0.${raftId}:1` });
    assert.deepEqual(rejections.texts([2, 3].map(peer)), [
      "n2 (10.0.0.2:1) rejects this node: another cluster",
      "n3 (10.0.0.3:1) is rejected: another disk, says n3",
    ]);
    assert.deepEqual(rejections.texts([peer(9)]), [], "who was removed is no problem any more");
    rejections.heard(2, wiped("n2", true), false);
    assert.match(rejections.verdict(VOTERS, true)?.message ?? "", /says n2/);
    assert.equal(rejections.verdict(VOTERS, false), null, "it may lead another cluster");
  });

  it("silence a process beside another one of its name, for good once that is no leftover link", () => {
    const rejections = new Refusals();
    const rival = rejectRival("n1", "10.0.0.1:7401");
    rejections.heard(2, rival, false);
    assert.equal(rejections.rival, "another process runs as n1 at 10.0.0.1:7401");
    rejections.accepted(3);
    assert.notEqual(rejections.rival, null, "another peer does not know better");
    rejections.accepted(2);
    assert.equal(rejections.rival, null);
    for (let i = 0; i < 1_000; i++) rejections.heard(2, rival, false);
    rejections.accepted(2);
    assert.match(rejections.rival ?? "", /stays inactive until it is restarted$/);
  });
});
