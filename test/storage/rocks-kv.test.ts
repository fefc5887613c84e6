import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
  cpSync,
  statSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { KvStore, WriteOp } from "../../src/runtime/api.js";
import { kvStoreConformance } from "../../src/testing/kv-conformance.js";
import { openRocks } from "../../src/storage/rocksdb/rocks-kv.js";
import { HoldfastError } from "../../src/wire/errors.js";

const directories: string[] = [];

function directory(): string {
  const made = mkdtempSync(join(tmpdir(), "holdfast-rocks-"));
  directories.push(made);
  return made;
}

function put(store: KvStore, key: string, value: string, sync = true): Promise<void> {
  const ops: WriteOp[] = [{ type: "put", key: Buffer.from(key), value: Buffer.from(value) }];
  return new Promise((resolve, reject) =>
    store.write(ops, { sync }, (error) => (error === null ? resolve() : reject(error))),
  );
}

function rejected(code: string, words: RegExp) {
  return (error: unknown) => {
    assert(error instanceof HoldfastError, String(error));
    assert.equal(error.codeName, code);
    assert.match(error.message, words);
    assert(error.extras.next, "says what to do next");
    return true;
  };
}

after(() => {
  for (const made of directories) rmSync(made, { recursive: true, force: true });
});

kvStoreConformance({ describe, it }, "RocksDB", async () => {
  let path = join(directory(), "db");
  let store = await openRocks(path);
  return {
    store,
    reopen: async () => {
      await store.close();
      store = await openRocks(path);
      return store;
    },
    crash: async () => {
      // The disk as a killed process leaves it: a copy of the files while the store is open.
      const copy = `${path}-crashed`;
      cpSync(path, copy, { recursive: true });
      rmSync(join(copy, "LOCK"));
      await store.close();
      path = copy;
      store = await openRocks(path);
      return store;
    },
    dispose: () => store.close(),
  };
});

describe("openRocks", () => {
  it("makes the folders that are missing", async () => {
    const path = join(directory(), "a", "b");
    const store = await openRocks(path);
    await put(store, "k", "v");
    await store.close();
    assert(readdirSync(path).includes("CURRENT"));
  });

  it("refuses a folder that another process has open, and says so", async () => {
    const path = join(directory(), "db");
    const script = `import { openRocks } from ${JSON.stringify(new URL("../../src/storage/rocksdb/rocks-kv.js", import.meta.url).href)};
      await openRocks(${JSON.stringify(path)}); console.log("open"); setInterval(() => {}, 1000);`;
    const child = spawn(process.execPath, ["--input-type=module", "-e", script], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    try {
      await new Promise((resolve) => child.stdout.once("data", resolve));
      await assert.rejects(openRocks(path), rejected("STORAGE_FAILED", /in use by another process/));
    } finally {
      child.kill("SIGKILL");
      await new Promise((resolve) => child.once("exit", resolve));
    }
    const store = await openRocks(path);
    await store.close();
  });

  it("refuses a path that cannot be a folder", async () => {
    const path = join(directory(), "file");
    writeFileSync(path, "x");
    await assert.rejects(openRocks(join(path, "db")), rejected("STORAGE_FAILED", /corrupt|not/));
  });

  it("refuses a folder whose CURRENT file is gone instead of making an empty database in its place", async () => {
    const path = await filled();
    rmSync(join(path, "CURRENT"));
    await assert.rejects(openRocks(path), rejected("STORAGE_FAILED", /no CURRENT file/));
  });

  it("refuses a folder whose MANIFEST is damaged", async () => {
    const path = await filled();
    const manifest = readdirSync(path).find((name) => name.startsWith("MANIFEST"));
    assert(manifest);
    writeFileSync(join(path, manifest), "garbage");
    await assert.rejects(openRocks(path), rejected("STORAGE_FAILED", /corrupt/));
  });

  it("refuses a folder whose write-ahead log was cut below what was acknowledged", async () => {
    const path = await filled();
    const log = largestLog(path);
    truncateSync(log, Math.floor(writtenBytes(log) / 2));
    await assert.rejects(openRocks(path), rejected("STORAGE_FAILED", /lost acknowledged writes/));
  });

  it("refuses a folder with a flipped bit in the middle of its write-ahead log", async () => {
    const path = await filled();
    const log = largestLog(path);
    const bytes = readFileSync(log);
    const middle = Math.floor(writtenBytes(log) / 2);
    bytes[middle] = (bytes[middle] as number) ^ 4;
    writeFileSync(log, bytes);
    await assert.rejects(openRocks(path), rejected("STORAGE_FAILED", /lost acknowledged writes|corrupt/));
  });

  it("refuses a folder with any byte flipped in a write-ahead log of several blocks", async () => {
    const path = await filled(2000);
    const log = largestLog(path);
    const bytes = readFileSync(log);
    const written = writtenBytes(log);
    assert(written > 5 * 32 * 1024, `${written} bytes`);
    for (let i = 0; i < 20; i++) {
      const at = Math.floor((written * (i + 0.5)) / 20);
      const flipped = Buffer.from(bytes);
      flipped[at] = (flipped[at] as number) ^ 0xff;
      writeFileSync(log, flipped);
      await assert.rejects(openRocks(path), rejected("STORAGE_FAILED", /is corrupt: \d+\.log, byte \d+/));
    }
    // None of these attempts may have changed anything else.
    writeFileSync(log, bytes);
    const store = await openRocks(path);
    assert.equal((await store.get(Buffer.from("k99")))?.length, 2000);
    await store.close();
  });

  it("refuses a folder whose write-ahead log was deleted", async () => {
    const path = await filled();
    rmSync(largestLog(path));
    await assert.rejects(openRocks(path), rejected("STORAGE_FAILED", /lost acknowledged writes|corrupt/));
  });

  for (const [what, harm] of [
    ["is missing", (file: string) => rmSync(file)],
    ["is cut short", (file: string) => truncateSync(file, Math.floor(statSync(file).size / 2))],
    ["has flipped bits all over", (file: string) => flipBits(file, 997)],
    ["has one flipped bit", (file: string) => flipBits(file, Infinity)],
  ] as const)
    it(`refuses a folder of which a table file ${what}`, async () => {
      const path = join(directory(), "db");
      const store = await openRocks(path, { writeBufferBytes: 64 * 1024 });
      const value = "v".repeat(1000);
      for (let i = 0; i < 400; i++) await put(store, `k${String(i).padStart(4, "0")}`, value, i % 20 === 0);
      await store.close();
      const tables = readdirSync(path).filter((name) => name.endsWith(".sst"));
      assert(tables.length >= 1, "the data lies in tables");
      harm(join(path, tables[0] as string));
      await assert.rejects(openRocks(path), rejected("STORAGE_FAILED", /is corrupt: \d+\.sst/));
    });

  it("a large last write that was torn by a crash is dropped whole, the ones before it stay", async () => {
    const path = join(directory(), "db");
    const store = await openRocks(path);
    await put(store, "k1", "1".repeat(100));
    // Several blocks of the log: its first parts are whole, the rest reads as zeros.
    await put(store, "k2", "2".repeat(200_000), false);
    const copy = `${path}-killed`;
    cpSync(path, copy, { recursive: true });
    await store.close();
    const logs = readdirSync(copy).filter((name) => /^\d+\.log$/.test(name));
    const log = join(copy, logs.sort().at(-1) ?? "");
    truncateSync(log, 100_000);
    truncateSync(log, 24 * 1024 * 1024);
    const again = await openRocks(copy);
    assert.equal((await again.get(Buffer.from("k1")))?.length, 100);
    assert.equal(await again.get(Buffer.from("k2")), null);
    await put(again, "k3", "goes on");
    await again.close();
  });

  it("says so when a table turns out damaged while it is read, and lets the process end", async () => {
    const path = join(directory(), "db");
    // The next open makes one table of the log. Several would be compacted, and vanish before they are damaged.
    const store = await openRocks(path);
    for (let i = 0; i < 400; i++) await put(store, `k${i}`, "v".repeat(1000), i % 20 === 0);
    await store.close();
    const script = `import { openRocks } from ${JSON.stringify(new URL("../../src/storage/rocksdb/rocks-kv.js", import.meta.url).href)};
      import { readdirSync, truncateSync } from "node:fs";
      const path = ${JSON.stringify(path)};
      const store = await openRocks(path);
      for (const name of readdirSync(path)) if (name.endsWith(".sst")) truncateSync(path + "/" + name, 5000);
      const told = await store.iterate(Buffer.from("k"), Buffer.from("l")).next(1000, 1e6).catch((error) => error);
      await store.close();
      console.log(told.trouble);
      process.exit(66);`;
    const child = spawn(process.execPath, ["--input-type=module", "-e", script], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    let said = "";
    child.stdout.on("data", (chunk) => (said += String(chunk)));
    const code = await new Promise((resolve) => child.once("close", resolve));
    assert.deepEqual([said.trim(), code], ["damaged", 66]);
  });

  it("refuses a folder whose write-ahead log reads as zeros from its middle on", async () => {
    const path = await filled();
    const log = largestLog(path);
    const size = statSync(log).size;
    truncateSync(log, Math.floor(writtenBytes(log) / 2));
    truncateSync(log, size);
    await assert.rejects(openRocks(path), rejected("STORAGE_FAILED", /lost acknowledged writes/));
  });

  it("drops a torn last write that was never acknowledged", async () => {
    const path = await filled();
    const log = largestLog(path);
    const bytes = readFileSync(log);
    Buffer.from([1, 2, 3, 4, 5, 6, 7]).copy(bytes, writtenBytes(log));
    writeFileSync(log, bytes);
    const store = await openRocks(path);
    assert.equal(Buffer.from((await store.get(Buffer.from("k99"))) ?? []).toString(), "value 99");
    await store.close();
  });
});

function flipBits(file: string, distance: number): void {
  const bytes = readFileSync(file);
  for (let at = 100; at < bytes.length; at += distance) bytes[at] = (bytes[at] as number) ^ 1;
  writeFileSync(file, bytes);
}

/** The files of a store that was killed after 100 synced writes. */
async function filled(valueBytes = 0): Promise<string> {
  const path = join(directory(), "db");
  const store = await openRocks(path);
  for (let i = 0; i < 100; i++) await put(store, `k${i}`, `value ${i}`.padEnd(valueBytes, "."));
  const copy = `${path}-killed`;
  cpSync(path, copy, { recursive: true });
  await store.close();
  return copy;
}

/** How much of a log was written: it is longer than that, and the rest reads as zeros. */
function writtenBytes(log: string): number {
  const bytes = readFileSync(log);
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0) end--;
  return end;
}

function largestLog(path: string): string {
  const logs = readdirSync(path).filter((name) => /^\d+\.log$/.test(name));
  logs.sort((a, b) => statSync(join(path, b)).size - statSync(join(path, a)).size);
  assert(logs[0]);
  return join(path, logs[0]);
}
