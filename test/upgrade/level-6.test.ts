import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { createStateMachine } from "../../src/state/index.js";
import { decodeCommand } from "../../src/wire/decoded.js";
import { type LoggedRun, recordsDigest } from "./recorded.js";

/** Random locks, unlocks, cancels and closes of three handles at two nodes, with the digests of a program of level 6. */
const LOG = new URL("../../../test/data/level-6/locks.json.gz", import.meta.url);

describe("what a program of cluster level 6 wrote", () => {
  it("a log of byte-range locks gives the same state, entry by entry", () => {
    const { entries, records } = JSON.parse(gunzipSync(readFileSync(LOG)).toString()) as LoggedRun;
    const machine = createStateMachine();
    for (const [index, clusterTimeMs, bytes, digest] of entries) {
      machine.apply(decodeCommand(Buffer.from(bytes, "base64")), { index, clusterTimeMs });
      assert.equal(machine.digest(), digest, `entry ${index}`);
    }
    assert.equal(recordsDigest(machine.takeDirty()), records);
  });
});
