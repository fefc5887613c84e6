import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { loadSnapshot, openSnapshot } from "../../src/recovery/snapshot-file.js";
import type { StateView } from "../../src/state/index.js";
import { LINKS_CHECKED } from "../../src/vfs/inode-records.js";
import { assertLists, assertSame, opened, readDirectory, replayed } from "./directory.js";
import { assertResolves, ORDERED_KEYS } from "./keys-and-tokens.js";
import { assertReplays, commandsIn } from "./logs.js";
import { CHECKED_LINKS } from "./office.js";
import { expectedOf, readCompressed, type RecordedLogs, recordedReleases, recordingOf } from "./recorded.js";
import { LATEST_RELEASE } from "./release-program.js";
import { type Tree, writeTree } from "./tree.js";
import { assertHasVersion14, LOCKS_BY_NAME } from "./version-14.js";
import { assertHasVersion15, KEY_ENTRIES } from "./version-15.js";

describe("the latest release", () => {
  it("is recorded", () => assert.ok(recordedReleases().includes(LATEST_RELEASE)));
});

for (const commit of recordedReleases())
  describe(`what release ${commit} wrote`, () => {
    const { commands, runs } = readCompressed<RecordedLogs>(recordingOf(commit).logs);
    const files = readCompressed<Tree>(recordingOf(commit).files);
    const { version, stored, listed, version14 } = expectedOf(commit);
    const assertHas = (state: StateView) => {
      assertLists(state, listed);
      if (version >= LOCKS_BY_NAME)
        assertHasVersion14(state, version14 ?? assert.fail("it was not recorded"));
      if (version >= KEY_ENTRIES) assertHasVersion15(state);
    };
    let directory: string;
    beforeEach(() => {
      directory = mkdtempSync(join(tmpdir(), "holdfast-release-"));
    });
    afterEach(() => rmSync(directory, { recursive: true, force: true }));

    it(`${runs.length} logs give the same state, entry by entry`, () => runs.forEach(assertReplays));

    it(`they have each of its ${commands.length} commands`, () => {
      const there = commandsIn(runs);
      assert.deepEqual(
        commands.filter((name) => !there.has(name)),
        [],
      );
    });

    it("the data directory of a killed member holds the state that its log gives", async () => {
      await writeTree(files, "n1", directory);
      const names = readdirSync(join(directory, "n1", "db")).join();
      for (const part of [".journal", ".table", "MANIFEST-format-2"]) assert.ok(names.includes(part), part);
      const { entries, applied, state } = await readDirectory(join(directory, "n1"));
      assert.deepEqual({ entries: entries.length, applied, records: state.size }, stored);
      assertSame(state, replayed(entries, applied), "n1");
    });

    it("it opens whole: every session, handle, lock, node and key that was there", async () => {
      await writeTree(files, "n1", directory);
      const replica = await opened(join(directory, "n1", "db"), 1);
      try {
        assertHas(replica.state);
        if (version < ORDERED_KEYS) return;
        await assertResolves(replica.state);
        assert.equal(replica.state.node("n3")?.fencing, true);
      } finally {
        await replica.stop();
      }
    });

    if (version >= CHECKED_LINKS)
      it("the mark of checked links is where nodes look for it, so they do not walk the share again", () =>
        assert.ok(files.some(({ path }) => path === `imported/${LINKS_CHECKED}`)));

    it("a snapshot loads with the same", async () => {
      await writeTree(files, "snapshot", directory);
      assertHas(await loadSnapshot(await openSnapshot(join(directory, "snapshot"))));
    });
  });
