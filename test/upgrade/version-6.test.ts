import { join } from "node:path";
import { assertReplays } from "./logs.js";
import { DATA, type LoggedRun, readCompressed } from "./recorded.js";

/** Random locks, unlocks, cancels and closes of three handles at two nodes, with the digests of a program of level 6. */
const LOG = join(DATA, "level-6", "locks.json.gz");

describe("what a program of cluster level 6 wrote", () => {
  it("a log of byte-range locks gives the same state, entry by entry", () =>
    assertReplays(readCompressed<LoggedRun>(LOG)));
});
