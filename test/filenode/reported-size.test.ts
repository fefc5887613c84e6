import assert from "node:assert/strict";
import { MemoryShare } from "../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { COUNT_VALID_MS, ReportedSize } from "../../src/vfs/reported-size.js";
import { quiet, TestTime } from "./world.js";

function share(sizeBytes: number) {
  const time = new TestTime();
  const hold = { until: Promise.resolve() };
  const vfs = new MemoryVfs(new MemoryShare(), "n1", (operation) =>
    operation === "list" ? hold.until : undefined,
  );
  const size = new ReportedSize(sizeBytes, time.runtime(1));
  const put = async (path: string, bytes: number) => (await vfs.create(path)).write(0, new Uint8Array(bytes));
  return { time, hold, vfs, put, space: () => size.spaceOf(vfs) };
}

describe("the reported size of a share", () => {
  it("has the files of all directories as used space, a hard link once, and never less than nothing free", async () => {
    const { time, vfs, put, space } = share(1_000);
    await vfs.makeDirectory("a");
    await vfs.makeDirectory("a/b");
    await put("a/b/band", 300);
    await put("top", 100);
    await vfs.link("top", "a/again");
    assert.deepEqual(await space(), { totalBytes: 1_000, freeBytes: 600, availableBytes: 600 });
    await put("more", 700);
    time.advance(COUNT_VALID_MS - 1);
    assert.equal((await space()).availableBytes, 600);
    time.advance(1);
    assert.equal((await space()).availableBytes, 0);
  });

  it("is never more than the storage has", async () => {
    const { vfs, space } = share(Number.MAX_SAFE_INTEGER);
    assert.deepEqual(await space(), await vfs.space());
  });

  it("does not wait for a slow count, and uses it once it is done", async () => {
    const { time, hold, put, space } = share(1_000);
    await put("band", 300);
    let release = () => {};
    hold.until = new Promise((resolve) => (release = resolve));
    const first = space();
    await quiet();
    time.advance(1_000);
    assert.equal((await first).availableBytes, 1_000);
    release();
    await quiet();
    assert.equal((await space()).availableBytes, 700);
  });
});
