import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assertLists, opened, readDirectory, replayed } from "./directory.js";
import { assertReplays, commandsIn } from "./logs.js";
import { DATA, type Listed, type LoggedRun, plain, readCompressed } from "./recorded.js";

const RUNS = readCompressed<LoggedRun[]>(join(DATA, "format-1", "logs.json.gz"));
/** Data directories of nodes: "killed" at work, and "stopped" in order. */
const DIRECTORIES = join(DATA, "format-1", "folders.tgz");
/** What the program said of each just before. */
const LISTS = join(DATA, "format-1", "lists.json");
const LISTED = plain(JSON.parse(readFileSync(LISTS, "utf8"))) as Record<"killed" | "stopped", Listed>;
const NODES = { killed: 1, stopped: 2 } as const;

describe("what the first program wrote", () => {
  describe("a log gives the same state, entry by entry", () => {
    for (const run of RUNS) it(`${run.name}, ${run.entries.length} entries`, () => assertReplays(run));

    it("and every kind of command is there", () => assert.equal(commandsIn(RUNS).size, 42));
  });

  for (const how of ["killed", "stopped"] as const)
    describe(`the data folder of a node that was ${how}`, () => {
      let directory: string;
      before(() => {
        directory = mkdtempSync(join(tmpdir(), "holdfast-format-"));
        const { status, stderr } = spawnSync("tar", ["-xzf", DIRECTORIES, "-C", directory, how], {
          encoding: "utf8",
        });
        assert.equal(status, 0, stderr);
      });
      after(() => rmSync(directory, { recursive: true, force: true }));

      it("holds the state that its log gives, record by record", async () => {
        const { entries, applied, state } = await readDirectory(join(directory, how));
        assert.ok(state.size > 20);
        assert.deepEqual(replayed(entries, applied), state);
      });

      it("opens whole: every session, handle, lock, node and key that was there", async () => {
        const replica = await opened(join(directory, how, "db"), NODES[how]);
        try {
          assertLists(replica.state, LISTED[how]);
        } finally {
          await replica.stop();
        }
      });
    });
});
