import assert from "node:assert/strict";
import { readsWithinSize } from "../../src/vfs/fuse-reads.js";
import { ErrorCode } from "../../src/wire/errors.js";

/** A file on ceph-fuse, behind the kernel. */
class FuseFile {
  readonly calls: string[] = [];
  /** The content from the middle of the next read on. */
  next: string | null = null;
  /** Where the kernel ends reads, so many times. */
  stale = { size: 0, times: 0 };

  constructor(public content: string) {}

  private readonly read = readsWithinSize({
    size: async () => {
      this.calls.push("fstat");
      return this.content.length;
    },
    read: async (into, offset) => {
      this.calls.push("read");
      const before = this.content.length;
      this.content = this.next ?? this.content;
      const end = Math.min(offset + into.length, this.stale.times-- > 0 ? this.stale.size : Infinity);
      // What was added takes the place of what had been read.
      const isMisplaced = this.content.length > before && end > before;
      return into.write(this.content.slice(isMisplaced ? Math.max(offset, before) : offset, end));
    },
  });

  async text(offset: number, length: number, sizeAtOpen?: number): Promise<string> {
    return Buffer.from(await this.read(offset, length, sizeAtOpen)).toString();
  }
}

describe("reads on FUSE", () => {
  it("take one call within the size that was seen, two across the end, and one beyond it", async () => {
    const file = new FuseFile("abcdef");
    const callsOf = async (offset: number, length: number) => [
      await file.text(offset, length),
      ...file.calls.splice(0),
    ];
    assert.deepEqual(await callsOf(0, 2), ["ab", "fstat", "read"]);
    assert.deepEqual(await callsOf(1, 5), ["bcdef", "read"]);
    assert.deepEqual(await callsOf(1, 9), ["bcdef", "fstat", "read"]);
    assert.deepEqual(await callsOf(7, 9), ["", "fstat"]);
  });

  it("begin with the size at the open, and do not return to it", async () => {
    const file = new FuseFile("abcdef");
    assert.equal(await file.text(0, 6, 6), "abcdef");
    assert.deepEqual(file.calls, ["read"]);
    file.content = "ab";
    assert.equal(await file.text(0, 6, 6), "ab");
    file.calls.length = 0;
    assert.equal(await file.text(0, 6, 6), "ab");
    assert.deepEqual(file.calls, ["fstat", "read"]);
  });

  it("have each byte in its place when the file grows meanwhile, and the new ones next time", async () => {
    for (const grown of ["abcD", "abcDEF", "abcDEFGHIJKL"])
      for (let offset = 0; offset < 3; offset++)
        for (let length = 1; length < 14; length++) {
          const file = new FuseFile("abc");
          file.next = grown;
          assert.equal(await file.text(offset, length), "abc".slice(offset, offset + length));
          assert.equal(await file.text(offset, length), grown.slice(offset, offset + length));
        }
  });

  it("end where the file does after a truncate", async () => {
    const file = new FuseFile("abcdef");
    await file.text(0, 6);
    file.content = "ab";
    assert.equal(await file.text(0, 6), "ab");
  });

  it("do not end at a stale size of the kernel", async () => {
    for (const size of [0, 2, 5]) {
      const file = new FuseFile("abcdef");
      file.stale = { size, times: 3 };
      assert.equal(await file.text(0, 9), "abcdef");
    }
  });

  it("fail with an error that clients retry while that size stays", async () => {
    const file = new FuseFile("abcdef");
    file.stale = { size: 2, times: Infinity };
    await assert.rejects(file.text(0, 9), { code: ErrorCode.SHARE_UNAVAILABLE });
  });
});
