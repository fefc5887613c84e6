import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type KvStore, realScheduler } from "../../../src/runtime/index.js";
import { memoryLog, memoryMeter } from "../../../src/testing/memory-runtime.js";
import { DiskGuard, directorySpace } from "../../../src/storage/index.js";
import { openJournal } from "../../../src/storage/journal/open-journal.js";
import { createDisk, type TestDisk } from "../../chaos/disks.js";
import { until } from "../../until.js";

const MIB = 1024 * 1024;
const VALUE_BYTES = 32 * 1024;

describe("a journal on a disk that becomes full at once", function () {
  this.timeout(60_000);
  let directory = "";
  let disk: TestDisk;
  let guard: DiskGuard;
  let store: KvStore;
  const written: number[] = [];

  before(async function () {
    directory = mkdtempSync(join(tmpdir(), "holdfast-full-"));
    try {
      disk = await createDisk(directory, "disk", 160);
    } catch (error) {
      console.log(`      SKIPPED: no small file system can be mounted here: ${String(error)}`);
      this.skip();
    }
    guard = new DiskGuard(
      directorySpace(disk.mountPoint),
      { scheduler: realScheduler, log: memoryLog(), meter: memoryMeter() },
      // Looks so seldom that only a failed write can tell it.
      { reserveBytes: 16 * MIB, fullBytes: MIB, intervalMs: 3_600_000 },
    );
    await guard.start();
    store = await openJournal(join(disk.mountPoint, "db"), { makeRoom: () => guard.ranOut() });
  });

  after(async () => {
    await guard?.stop();
    await disk?.close();
    rmSync(directory, { recursive: true, force: true });
  });

  /** Writes so many values; answers when all are acknowledged. */
  function write(count: number): Promise<void> {
    const jobs = Array.from({ length: count }, () => {
      const n = written.length;
      written.push(n);
      const value = Buffer.alloc(VALUE_BYTES, n % 251);
      return new Promise<void>((resolve, reject) =>
        store.write([{ type: "put", key: Buffer.from(`k${n}`), value }], { sync: n % 3 !== 0 }, (error) =>
          error ? reject(error) : resolve(),
        ),
      );
    });
    return Promise.all(jobs).then(() => undefined);
  }

  async function holds(numbers: readonly number[]): Promise<void> {
    for (const n of numbers) {
      const value = await store.get(Buffer.from(`k${n}`));
      assert.equal(value?.length, VALUE_BYTES, `k${n} is there`);
      assert.equal(value?.[100], n % 251);
    }
  }

  it("goes on at once with what was set aside, and keeps all that it acknowledged", async () => {
    await write(20);
    await disk.fill(0);
    // More than the segment that was made before.
    await write(300);
    assert.equal(guard.full, true, "the write that found no space told the guard");
    await holds(written);
  });

  it("waits while there is no room at all, can be read meanwhile, and goes on by itself when there is", async () => {
    await disk.fill(0);
    const before = [...written];
    let done = 0;
    const writing = Promise.all(Array.from({ length: 700 }, () => write(1).then(() => done++)));
    await until(
      "the disk is used up",
      20_000,
      async () => (await directorySpace(disk.mountPoint).freeBytes()) < MIB,
    );
    const stuck = done;
    assert(stuck < 700, "some writes wait");
    await holds(before.slice(-5));
    await disk.unfill();
    await writing;
    await holds(written);
  });

  it("is opened without any room, and written to once there is some", async () => {
    await store.close();
    await disk.fill(0);
    store = await openJournal(join(disk.mountPoint, "db"), { makeRoom: async () => false });
    await holds(written.slice(-50));
    // Blocks of removed files come back a little later.
    await disk.fill(0);
    let done = false;
    const writing = write(2).then(() => (done = true));
    await holds(written.slice(0, 5));
    assert.equal(done, false);
    await disk.unfill();
    await writing;
    await store.close();
  });

  it("latches without a way to make room, and says that the disk is full", async () => {
    store = await openJournal(join(disk.mountPoint, "db2"));
    await disk.fill(0);
    await assert.rejects(write(400), /the data directory's disk is full/);
    await assert.rejects(write(1), /the data directory's disk is full/);
    await disk.unfill();
    await store.close();
  });

  it("does not wait for room when it is closed", async () => {
    store = await openJournal(join(disk.mountPoint, "db3"), { makeRoom: async () => false });
    await disk.fill(0);
    const writing = write(2);
    await Promise.all([assert.rejects(writing, /disk is full/), store.close()]);
    await disk.unfill();
  });
});
