import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDamage, openRocks, openStore } from "../../src/storage/index.js";

describe("openStore", () => {
  const base = mkdtempSync(join(tmpdir(), "holdfast-store-"));
  after(() => rmSync(base, { recursive: true, force: true }));

  it("makes a journal in a new folder, also beside what a disk of its own brings along", async () => {
    const directory = join(base, "new");
    mkdirSync(join(directory, "lost+found"), { recursive: true });
    for (let i = 0; i < 2; i++) await (await openStore(directory)).close();
    assert(readdirSync(directory).includes("MANIFEST-format-2"));
  });

  it("leaves a folder of format 1 to RocksDB", async () => {
    const directory = join(base, "old");
    await (await openRocks(directory)).close();
    await (await openStore(directory)).close();
    const names = readdirSync(directory);
    assert(names.includes("CURRENT"));
    assert.equal(names.includes("MANIFEST-format-2"), false);
  });

  it("makes a new folder with the store that is wished, and never changes that of an old one", async () => {
    for (const [store, other, file] of [
      ["rocksdb", "journal", "CURRENT"],
      ["journal", "rocksdb", "MANIFEST-format-2"],
    ] as const) {
      const directory = join(base, store);
      await (await openStore(directory, { store })).close();
      await (await openStore(directory, { store: other })).close();
      const marks = readdirSync(directory).filter((name) => ["CURRENT", "MANIFEST-format-2"].includes(name));
      assert.deepEqual(marks, [file]);
    }
  });

  it("goes on where RocksDB was killed while it made its database", async () => {
    const directory = join(base, "half-made");
    mkdirSync(directory);
    for (const name of ["LOCK", "LOG", "IDENTITY", "MANIFEST-000001"])
      writeFileSync(join(directory, name), "");
    await (await openStore(directory)).close();
  });

  it("refuses the remains of either", async () => {
    for (const name of ["SYNCED", "000004.log", "000005.sst", "00000001.journal", "00000001.table"]) {
      const directory = join(base, `only-${name}`);
      mkdirSync(directory);
      writeFileSync(join(directory, name), "x");
      await assert.rejects(openStore(directory), isDamage, name);
    }
  });
});
