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
});
