import assert from "node:assert/strict";
import {
  makeHello,
  makeWelcome,
  rejectHello,
  rejectWelcome,
  type SelfIdentity,
} from "../../src/transport/handshake.js";
import { PROTOCOL_VERSION } from "../../src/transport/options.js";

const ME: SelfIdentity = { clusterId: "c1", raftId: 2, incarnation: 3, name: "n2", diskId: "d2" };
const PEER: SelfIdentity = { clusterId: "c1", raftId: 1, incarnation: 1, name: "n1", diskId: "d1" };
const welcome = () => null;
const proven = () => null;

describe("peer handshake", () => {
  const hello = makeHello(PEER, 2, 3);

  it("lets a matching peer in, also one that does not know the incarnation yet", () => {
    assert.equal(rejectHello(hello, ME, welcome, proven), null);
    assert.equal(rejectHello(makeHello(PEER, 2, 0), ME, welcome, proven), null);
    assert.equal(rejectWelcome(makeWelcome(ME), 2, PEER, welcome), null);
  });

  for (const [what, change, code, words] of [
    [
      "another protocol",
      { protocolVersion: PROTOCOL_VERSION + 1 },
      "UNSUPPORTED_VERSION",
      /protocol 2, this node speaks 1/,
    ],
    ["another cluster", { clusterId: "c2" }, "WRONG_CLUSTER", /"c2".*"c1"/],
    ["another member", { to: 9 }, "UNKNOWN_MEMBER", /member 9.*member 2/],
    [
      "another incarnation",
      { toIncarnation: 2 },
      "PRECONDITION_FAILED",
      /incarnation 2 of member 2, this is 3/,
    ],
    ["the own id", { from: 2 }, "INVALID_ARGUMENT", /cannot be member 2/],
    ["no id", { from: 0 }, "INVALID_ARGUMENT", /cannot be member 0/],
    ["no incarnation", { fromIncarnation: 0 }, "INVALID_ARGUMENT", /which disk/],
    ["no disk", { fromDisk: "" }, "INVALID_ARGUMENT", /which disk/],
    ["an endless disk id", { fromDisk: "x".repeat(65) }, "INVALID_ARGUMENT", /which disk/],
  ] as const)
    it(`refuses ${what}`, () => {
      const rejection = rejectHello({ ...hello, ...change }, ME, welcome, proven);
      assert.equal(rejection?.codeName, code);
      assert.match(rejection?.message ?? "", words);
      assert(rejection?.extras.next, "says what to do next");
    });

  it("refuses a first frame that is no hello", () => {
    assert.equal(rejectHello(undefined, ME, welcome, proven)?.codeName, "INVALID_ARGUMENT");
  });

  it("refuses a peer that cannot prove its name, before its disk is remembered", () => {
    let asked = 0;
    const admit = () => {
      asked++;
      return null;
    };
    const rejection = rejectHello(
      hello,
      ME,
      admit,
      (raftId, name) => `certificate of n9, not ${raftId} ${name}`,
    );
    assert.equal(rejection?.codeName, "ACCESS_DENIED");
    assert.match(rejection?.message ?? "", /n9, not 1 n1/);
    assert.equal(asked, 0);
  });

  it("asks the storage about the disk only when everything else fits", () => {
    const asked: unknown[] = [];
    const admit = (said: unknown) => {
      asked.push(said);
      return "wiped";
    };
    rejectHello({ ...hello, clusterId: "c2" }, ME, admit, proven);
    assert.deepEqual(asked, []);
    assert.match(rejectHello(hello, ME, admit, proven)?.message ?? "", /wiped/);
    assert.deepEqual(asked, [{ raftId: 1, incarnation: 1, diskId: "d1" }]);
    assert.match(rejectWelcome(makeWelcome(ME), 2, PEER, admit)?.message ?? "", /wiped/);
    assert.match(
      rejectWelcome(makeWelcome(ME), 3, PEER, welcome)?.message ?? "",
      /member 2 responds at the address of member 3/,
    );
  });
});
