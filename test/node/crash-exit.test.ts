import assert from "node:assert/strict";
import { COMMITTED_HERE_ALONE, COMMITTED_UNKNOWN_TO_LEADER, InvariantError } from "../../src/raft/index.js";
import { crashExit } from "../../src/node/storage-exits.js";
import { RaftLog } from "../../src/raft/log/raft-log.js";
import { NO_LIMIT } from "../../src/raft/options.js";

const NODE = { name: "n2", data: "/var/lib/holdfast" };

/** What the core throws when it is told that more is committed than its disk has. */
function beyondTheLog(): Error {
  try {
    new RaftLog(226, 1, [], NO_LIMIT).commitTo(229);
  } catch (error) {
    return error as Error;
  }
  assert.fail("it was taken");
}

describe("the end of a node by an exception that nobody caught", () => {
  it("is damage where the disk has less than it acknowledged: no supervisor may start it again", () => {
    const exit = crashExit(beyondTheLog(), NODE);
    assert.equal(exit.exitCode, 66);
    assert.match(
      exit.line,
      /^holdfast: \/var\/lib\/holdfast: the log ends at 226, .* up to 229: an older copy was restored/,
    );
    assert.match(exit.line, /Next: move the directory away, holdfast members replace n2, then/);
  });

  it("is damage, too, where a majority has forgotten what was committed, and says what to do", () => {
    const leads = crashExit(new InvariantError(COMMITTED_UNKNOWN_TO_LEADER, 64, 18), NODE);
    assert.equal(leads.exitCode, 66);
    assert.match(
      leads.line,
      /^holdfast: \/var\/lib\/holdfast: n2 leads with a log that ends at 18, .* up to 64: older copies .* a majority/,
    );
    assert.match(
      leads.line,
      /Next: stop all nodes, keep their data directories, and restore the newest copy of each/,
    );
    const follows = crashExit(new InvariantError(COMMITTED_HERE_ALONE, 19, 64), NODE);
    assert.equal(follows.exitCode, 66);
    assert.match(follows.line, /entry 19 is committed here and another one at the leader/);
  });

  it("is a bug otherwise, and before there is a configuration", () => {
    const exit = crashExit(new Error("no such thing\n    at core.ts:1"), NODE);
    assert.equal(exit.exitCode, 70);
    assert.match(
      exit.line,
      /^holdfast: broken invariant: no such thing. Next: see the node's log and report it$/,
    );
    assert.equal(crashExit(beyondTheLog(), undefined).exitCode, 70);
  });
});
