import assert from "node:assert/strict";
import { memberOf, movedMember } from "../../src/admin-server/member-request.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { limits } from "../../src/wire/limits.js";

const PRESENT = [
  { raftId: 1, name: "n1", grpcAddress: "10.0.0.1:7401", learner: false },
  { raftId: 3, name: "n3", grpcAddress: "10.0.0.3:7401", learner: true },
];
const NEW = { raftId: 4, name: "n4", grpcAddress: "10.0.0.4:7401", httpAddress: "10.0.0.4:7501" };

function rejection(asked: object): HoldfastError {
  try {
    memberOf("add-learner", { ...NEW, ...asked }, PRESENT);
  } catch (error) {
    return error as HoldfastError;
  }
  assert.fail(`${JSON.stringify(asked)} was taken`);
}

describe("a member to be added", () => {
  it("gives a member without an id the next one that was never used, and only once", () => {
    const asked = { name: "n9", grpcAddress: "10.0.0.9:7401" };
    const added = memberOf("add-learner", asked, [{ raftId: 2, name: "n2" }], [1, 5]);
    assert.equal(added.raftId, 6);
    assert.throws(() => memberOf("add-learner", asked, [added]), { codeName: "NO_CHANGE" });
  });

  it("is taken as it is given", () => {
    assert.deepEqual(memberOf("add-learner", NEW, PRESENT), NEW);
    assert.doesNotThrow(() => memberOf("add-learner", { ...NEW, httpAddress: "" }, PRESENT));
    assert.doesNotThrow(() => memberOf("add-learner", { ...NEW, raftId: limits.raftIdMax }, PRESENT));
    assert.doesNotThrow(() => memberOf("add-learner", { ...NEW, name: "x".repeat(63) }, PRESENT));
  });

  // The change is counted by its id alone: what is let in here stays in the group, and is found out much later.
  for (const [what, asked, words] of [
    ["no name", { name: "" }, /name "" must be letters/],
    ["a name with a space", { name: "a b" }, /name "a b" must be letters/],
    ["a name of 64 letters", { name: "x".repeat(64) }, /at most 63/],
    ["an address without a port", { grpcAddress: "foo" }, /address "foo" is not host:port/],
    ["no address", { grpcAddress: "" }, /address "" is not host:port/],
    ["port 0", { grpcAddress: "10.0.0.4:0" }, /"10.0.0.4:0" is not host:port/],
    ["an HTTP address without a port", { httpAddress: "foo" }, /address "foo" is not host:port/],
    ["an id that no wire has room for", { raftId: limits.raftIdMax + 1 }, /id 4294967296 is not between 1/],
    ["another member's id", { raftId: 3 }, /n3 is member 3; a new member needs an unused name/],
    ["another member's name", { name: "n1" }, /n1 is member 1; a new member needs an unused name/],
    ["another member's address", { grpcAddress: "10.0.0.1:7401" }, /n1 \(member 1\) has the address 10/],
  ] as const)
    it(`is refused with ${what}`, () => {
      const error = rejection(asked);
      assert.equal(error.code, ErrorCode.INVALID_ARGUMENT, error.message);
      assert.match(error.message, words);
      assert.ok(error.extras.next);
    });

  it("is refused with the number of a member that is gone, and told the next free one", () => {
    for (const used of [
      [2, 5],
      [5, 2, 1],
    ]) {
      assert.throws(
        () => memberOf("add-learner", { ...NEW, raftId: 2 }, PRESENT, used),
        (error: HoldfastError) =>
          error.message === "member id 2 was used before" && /--id 6$/.test(error.extras.next ?? ""),
      );
      assert.deepEqual(memberOf("add-learner", { ...NEW, raftId: 6 }, PRESENT, used).raftId, 6);
    }
  });

  it("that is there already, just so, is no change: the command may be repeated", () => {
    const [n1] = PRESENT;
    assert.equal(rejection(n1 as object).code, ErrorCode.NO_CHANGE);
  });
});

describe("a member to be changed", () => {
  it("is the one in the state, by id or by name, whatever else the request says", () => {
    const [n1] = PRESENT;
    assert.deepEqual(memberOf("promote", { raftId: 1, name: "x", grpcAddress: "y" }, PRESENT), n1);
    assert.deepEqual(memberOf("remove", { name: "n1" }, PRESENT), n1);
    assert.deepEqual(
      memberOf("demote", { raftId: 9 }, PRESENT),
      { raftId: 9 },
      "left to whoever knows the group",
    );
  });
});

describe("a member that has moved", () => {
  const moved = (asked: object) => movedMember({ name: "n3", ...asked }, PRESENT);

  it("keeps what is not given", () => {
    const expected = { raftId: 3, name: "n3", learner: true, httpAddress: "" };
    assert.deepEqual(moved({ grpcAddress: "10.1.0.3:7401" }), { ...expected, grpcAddress: "10.1.0.3:7401" });
    assert.equal(moved({ httpAddress: "10.1.0.3:7501" }).grpcAddress, "10.0.0.3:7401");
  });

  for (const [what, asked, code] of [
    ["where it is known to be", { grpcAddress: "10.0.0.3:7401" }, ErrorCode.NO_CHANGE],
    ["at another member's place", { grpcAddress: "10.0.0.1:7401" }, ErrorCode.INVALID_ARGUMENT],
    ["where nobody can dial", { grpcAddress: "0.0.0.0:7401" }, ErrorCode.INVALID_ARGUMENT],
    ["under a name that nobody has", { name: "n9", grpcAddress: "10.1.0.9:7401" }, ErrorCode.UNKNOWN_MEMBER],
  ] as const)
    it(`is refused ${what}`, () => {
      assert.throws(
        () => moved(asked),
        (error: HoldfastError) => error.code === code,
      );
    });
});
