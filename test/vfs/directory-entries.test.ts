import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, openSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Entry, entriesOf, openEntries } from "../../src/vfs/directory-entries.js";

async function described(entries: AsyncIterable<Entry>): Promise<string[]> {
  const lines: string[] = [];
  for await (const entry of entries) {
    const kind = entry.isFile()
      ? "file"
      : entry.isDirectory()
        ? "directory"
        : entry.isSymbolicLink() && "link";
    lines.push(`${entry.name.toString("latin1")}: ${kind}`);
  }
  return lines.sort();
}

describe("the entries of a directory on network storage", () => {
  let root = "";
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "holdfast-entries-"));
    writeFileSync(join(root, "..."), "");
    mkdirSync(join(root, "d"));
    symlinkSync("d", join(root, "l"));
  });
  afterEach(() => rmSync(root, { recursive: true }));

  it("are those that Node finds, in a directory that takes several reads", async () => {
    for (let i = 0; i < 600; i++) writeFileSync(join(root, `${i}`.padEnd(1 + (i % 255), "x")), "");
    writeFileSync(Buffer.from(`${root}/\xff`, "latin1"), "");
    const found = await described(await openEntries(root));
    assert.equal(found.length, 604);
    assert.deepEqual(found, await described(await openEntries(root, true)));
  });

  it("get their types where the file system gives none, and what is gone is left out", async () => {
    const names = [".", "..", "...", "d", "gone", "l"];
    const read = async (into: Buffer) => {
      const name = names.shift();
      if (name === undefined) return 0;
      // The record's length reads the same in either byte order.
      into.fill(0).fill(1, 16, 18).write(name, 19);
      return 0x101;
    };
    const found = await described(entriesOf(openSync(root, "r"), read));
    assert.deepEqual(found, ["...: file", "d: directory", "l: link"]);
  });

  it("leave no descriptor open when the reader stops early", async () => {
    await described(await openEntries(root));
    const before = readdirSync("/proc/self/fd").length;
    for await (const _ of await openEntries(root)) break;
    assert.equal(readdirSync("/proc/self/fd").length, before);
  });
});
