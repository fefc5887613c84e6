import assert from "node:assert/strict";
import { settingsFrom } from "../../src/cli/commands/shares.js";

describe("the flags of shares add and shares set", () => {
  const set = (word: string) => Object.values(settingsFrom({ set: [word] }))[0];

  it("keep text as it was typed", () => {
    for (const text of ["/srv/snap #2", "*/plans", "2026", "a: b", "[old]", "@GMT", "it's"])
      assert.equal(set(`snapshots=${text}`), text);
    assert.equal(set(`adopt=${"1".repeat(32)}`), "1".repeat(32));
    assert.equal(set('adopt="always"'), "always");
  });

  it("take a list with or without brackets", () => {
    for (const text of ["192.0.2.0/24,::1", "[192.0.2.0/24, ::1]"])
      assert.deepEqual(set(`networks=${text}`), ["192.0.2.0/24", "::1"]);
    assert.deepEqual(settingsFrom({ networks: ["fd00::/8"], users: [""] }), {
      users: [],
      networks: ["fd00::/8"],
    });
  });

  it("take booleans and numbers, and nothing for the default", () => {
    assert.deepEqual(["encrypt=true", "sizeBytes=5", "networks=", "snapshots="].map(set), [
      true,
      5,
      null,
      null,
    ]);
  });

  it("take values as people type them, and as shares list prints them", () => {
    assert.deepEqual(
      [
        "hidden=yes",
        "sizeBytes = 500G",
        "handleTimeoutMs=2s",
        "users=user:anna user:ben",
        "users=all",
        "writers=none",
      ].map(set),
      [true, 500 * 2 ** 30, 2_000, ["user:anna", "user:ben"], null, []],
    );
    for (const text of ["::1(ro)=anna", "[{ from: '::1', as: anna, readOnly: true }]", "[::1](ro)=user:anna"])
      assert.deepEqual(set(`nfs=${text}`), [{ from: "::1", as: "user:anna", readOnly: true }]);
    assert.throws(() => settingsFrom({ networks: ["nas"] }), {
      message: '--networks: "nas" is not a network',
    });
  });

  it("add up lists", () => {
    assert.deepEqual(settingsFrom({ users: ["user:b", "user:c"], set: ["users=user:a"] }), {
      users: ["user:a", "user:b", "user:c"],
    });
  });

  it("take the last of two values, or an empty list, with a warning", () => {
    for (const [flags, expected] of [
      [{ set: ["leases=all", "leases=read"] }, { leases: "read" }],
      [{ set: ["writers="], writers: ["user:anna"] }, { writers: ["user:anna"] }],
      [{ writers: ["user:ben", ""] }, { writers: [] }],
      [{ writers: ["user:ben", "none", "user:anna"] }, { writers: ["user:anna"] }],
      [{ users: ["user:ben", "all"] }, { users: null }],
      [{ set: ["modes=false"], modes: true }, { modes: true }],
      [{ set: ["path=/b"] }, { path: "/b" }],
    ] as const) {
      const warned: string[] = [];
      assert.deepEqual(
        settingsFrom(flags, "/a", (field) => void warned.push(field)),
        { path: "/a", ...expected },
      );
      assert.deepEqual(warned, Object.keys(expected));
    }
  });
});
