import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { ErrorCode } from "../../src/wire/errors.js";

const MIB = 2 ** 20;

describe("holes in real files", () => {
  it("read as zeros, keep the size, and are left out of the data ranges", async () => {
    const root = mkdtempSync(join(tmpdir(), "holdfast-holes-"));
    const vfs = await PosixVfs.open(root, assert.ifError);
    const file = await vfs.create("image");
    try {
      const sparse = file.sparse ?? assert.fail();
      await file.write(0, Buffer.alloc(12 * MIB, 1));
      await sparse.punchHole({ offset: 4 * MIB, length: 2 * MIB });
      await sparse.punchHole({ offset: 10 * MIB, length: 100 * MIB });
      await file.sync();
      assert.equal((await file.stat()).size, 12 * MIB);
      assert.deepEqual([...(await file.read(4 * MIB - 1, 2))], [1, 0]);
      const all = { offset: 1, length: 12 * MIB - 1 };
      const data = [
        { offset: 1, length: 4 * MIB - 1 },
        { offset: 6 * MIB, length: 4 * MIB },
      ];
      assert.deepEqual(await sparse.dataRanges(all, 5), data);
      assert.deepEqual(await sparse.dataRanges(all, 1), data.slice(0, 1));
      await assert.rejects(sparse.punchHole({ offset: 0, length: 0 }), { code: ErrorCode.INVALID_PARAMETER });
      await sparse.allocate?.({ offset: 12 * MIB, length: MIB });
      await sparse.allocate?.({ offset: 0, length: MIB });
      await assert.rejects(async () => sparse.allocate?.({ offset: 0, length: 2 ** 52 }), {
        code: ErrorCode.DISK_FULL,
      });
      assert.deepEqual([(await file.stat()).size, ...(await file.read(0, 1))], [13 * MIB, 1]);
    } finally {
      await file.close();
      await vfs.close();
      rmSync(root, { recursive: true });
    }
  });
});
