import assert from "node:assert/strict";
import { readConfirmed } from "../../../src/vfs/direct-io.js";

/** Reads a file whose content changes once: during the first read that crosses its end. */
async function readOf(before: string, after: string, offset: number, length: number) {
  let content = before;
  let calls = 0;
  const data = await readConfirmed(0, offset, length, (_fd, into, at, asked, from) => {
    calls += 1;
    const end = content.length;
    if (from + asked > end) content = after;
    // As ceph-fuse: what was added takes the place of what had been read.
    const start = content.length > end ? Math.max(from, end) : from;
    return Promise.resolve(into.write(content.slice(start, from + asked), at));
  });
  return { text: Buffer.from(data).toString(), calls };
}

describe("a confirmed read", () => {
  it("is one call within the file, and one beyond its end", async () => {
    assert.deepEqual(await readOf("abcdef", "abcdef", 1, 5), { text: "bcdef", calls: 1 });
    assert.deepEqual(await readOf("abcdef", "abcdef", 6, 5), { text: "", calls: 1 });
  });

  it("is three calls across the end", async () => {
    assert.deepEqual(await readOf("abcdef", "abcdef", 1, 9), { text: "bcdef", calls: 3 });
  });

  it("has each byte in its place when the file grows meanwhile", async () => {
    for (const after of ["abcD", "abcDEF", "abcDEFGHIJKL"])
      for (let offset = 0; offset < 4; offset++)
        for (let length = 1; length < 14; length++)
          assert.equal(
            (await readOf("abc", after, offset, length)).text,
            after.slice(offset, offset + length),
          );
  });

  it("ends where the file does when it is truncated meanwhile", async () => {
    assert.equal((await readOf("abcdef", "ab", 0, 9)).text, "ab");
  });
});
