import assert from "node:assert/strict";
import { createHook } from "node:async_hooks";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { closing } from "../../../src/runtime/closing.js";
import { isFull, realFiles } from "../../../src/storage/journal/files.js";
import { openJournal } from "../../../src/storage/journal/open-journal.js";
import { START_AFTER_RECORDS, WriteThread } from "../../../src/storage/journal/write-thread.js";
import { readWitness } from "../../../src/storage/sync-witness.js";
import { until } from "../../until.js";
import { settled } from "../fixtures.js";

describe("the journal's write thread", function () {
  this.timeout(60_000);
  let directory: string;
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), "holdfast-write-thread-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  it("takes a commit and its count in one trip, and none goes to the pool", async () => {
    const kv = await openJournal(directory);
    let trips = 0;
    const hook = createHook({ init: (_, type) => void (trips += type === "FSREQCALLBACK" ? 1 : 0) });
    /** Returns its trips to the pool. */
    const commit = async (value: Buffer) => {
      const [before, count] = [trips, readWitness(realFiles, directory) ?? 0];
      await settled((done) =>
        kv.write([{ type: "put", key: Buffer.from("k"), value }], { sync: true }, done),
      );
      assert.equal(readWitness(realFiles, directory), count + 1);
      return trips - before;
    };
    const last = Buffer.from("last");
    try {
      hook.enable();
      while ((await commit(Buffer.from("first"))) > 0);
      // A record that is too long for the thread.
      assert.ok((await commit(Buffer.alloc(300_000))) >= 2);
      let later = 0;
      for (let i = 0; i < 10; i++) later += await commit(last);
      // The count is fsynced once a second, whatever is committed.
      assert.ok(later < 10, `${later} trips`);
    } finally {
      hook.disable();
      await kv.close();
    }
    const again = await openJournal(directory);
    assert.deepEqual(await closing(again, (store) => store.get(Buffer.from("k"))), last);
  });

  it("writes no count for a record that has failed, and tells of a count that has", async () => {
    const thread = new WriteThread();
    const path = join(directory, "file");
    writeFileSync(path, "");
    const [file, full] = [openSync(path, "r+"), openSync("/dev/full", "w")];
    const [record, bytes] = [Buffer.from("record"), Buffer.from("count")];
    try {
      for (let i = 0; i < START_AFTER_RECORDS; i++) thread.takes(record);
      await until("the thread has started", 50_000, () => thread.takes(record));
      await assert.rejects(thread.write(full, record, 0, { file, bytes }), isFull);
      assert.equal(readFileSync(path, "utf8"), "");
      assert.equal(await thread.write(file, record, 0, { file: full, bytes }), false);
      assert.equal(readFileSync(path, "utf8"), "record");
    } finally {
      await thread.close();
      for (const each of [file, full]) closeSync(each);
    }
  });
});
