import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { KvStore, Scheduler } from "../../../src/runtime/api.js";
import { realScheduler } from "../../../src/runtime/scheduler.js";
import { call, type Files, realFiles } from "../../../src/storage/journal/files.js";
import { openJournalOn } from "../../../src/storage/journal/open-journal.js";
import { SYNC_BYTES } from "../../../src/storage/journal/table.js";
import { until } from "../../until.js";

const SEGMENT_BYTES = 1024 * 1024;
const VALUE_BYTES = 16 * 1024;
const DELAY_MS = 1_234;

describe("the journal's tables stay out of the log's way", () => {
  let directory: string;
  let store: KvStore;
  /** The timers of tables that are due. */
  let delayed: (() => void)[];
  /** How much was written before each fsync. Only the tables write synchronously. */
  let fsyncs: number[];

  const value = (number: number) => Buffer.alloc(VALUE_BYTES, number);
  const tables = () => readdirSync(directory).filter((name) => name.endsWith(".table"));

  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-tables-"));
    [delayed, fsyncs] = [[], []];
    let unsynced = 0;
    const files: Files = {
      ...realFiles,
      writeSync(...args) {
        unsynced += args[3];
        return realFiles.writeSync(...args);
      },
      fsyncSync() {
        fsyncs.push(unsynced);
        unsynced = 0;
      },
    };
    const scheduler: Scheduler = {
      ...realScheduler,
      after(delayMs, run) {
        if (delayMs !== DELAY_MS) return realScheduler.after(delayMs, run);
        delayed.push(run);
        return { cancel() {} };
      },
    };
    store = openJournalOn(
      { folder: directory, files, scheduler },
      { segmentBytes: SEGMENT_BYTES, tableDelayMs: () => DELAY_MS },
    );
    for (let batch = 0; delayed.length < 6; batch++) {
      const ops = Array.from({ length: 30 }, (_, i) => ({
        type: "put" as const,
        key: Buffer.from([1 + batch, i]),
        value: value(batch),
      }));
      await call((done) => store.write(ops, { sync: true }, done));
    }
  });
  afterEach(async () => {
    await store.close();
    rmSync(directory, { recursive: true });
  });

  it("a table waits for its delay, in whatever order the delays end, and is fsynced in steps", async () => {
    assert.deepEqual(tables(), []);
    for (const run of delayed.toReversed()) run();
    await until(
      "the first segments are removed",
      30_000,
      () => tables().length === 1 && readdirSync(directory).length <= 6,
    );
    assert.ok(fsyncs.reduce((sum, bytes) => sum + bytes) > 4 * SYNC_BYTES);
    assert.ok(Math.max(...fsyncs) < 1.25 * SYNC_BYTES, fsyncs.join());
    for (let batch = 0; batch <= 10; batch++)
      assert.deepEqual(await store.get(Buffer.from([1 + batch, 29])), value(batch));
  });
});
