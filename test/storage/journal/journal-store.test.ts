import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { kvStoreConformance } from "../../../src/testing/kv-conformance.js";
import { openJournal } from "../../../src/storage/journal/open-journal.js";

const directories: string[] = [];

function directory(): string {
  const made = mkdtempSync(join(tmpdir(), "holdfast-journal-"));
  directories.push(made);
  return made;
}

after(() => {
  for (const made of directories) rmSync(made, { recursive: true, force: true });
});

kvStoreConformance({ describe, it }, "the journal", async () => {
  let path = join(directory(), "db");
  let store = await openJournal(path);
  return {
    store,
    reopen: async () => {
      await store.close();
      store = await openJournal(path);
      return store;
    },
    crash: async () => {
      // The disk as a killed process leaves it: a copy of the files while the store is open.
      const copy = `${path}-crashed`;
      cpSync(path, copy, { recursive: true });
      await store.close();
      path = copy;
      store = await openJournal(path);
      return store;
    },
    dispose: () => store.close(),
  };
});

it("the journal takes a synced batch from the answer to one that was not, and goes on behind it", async () => {
  const path = join(directory(), "db");
  const store = await openJournal(path);
  const keys = ["unsynced", "synced", "behind"];
  const responses: (Error | null)[] = [];
  await new Promise<void>((resolve) => {
    const writeFrom = (at: number): void => {
      const key = Buffer.from(keys[at] ?? "");
      store.write([{ type: "put", key, value: key }], { sync: at > 0 }, (error) => {
        responses.push(error);
        if (at + 1 < keys.length) writeFrom(at + 1);
        else resolve();
      });
    };
    writeFrom(0);
  });
  await store.close();
  assert.deepEqual(responses, [null, null, null]);
  const again = await openJournal(path);
  try {
    for (const key of keys) assert.equal(String(await again.get(Buffer.from(key))), key);
  } finally {
    await again.close();
  }
});
