import { execFileSync } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { rejects } from "../../src/testing/vfs-conformance.js";
import { ErrorCode } from "../../src/wire/errors.js";

describe("a share on a small file system", () => {
  let small = "";
  before(async () => (small = await mkdtemp(join(tmpdir(), "holdfast-small-"))));
  after(() => rm(small, { recursive: true }));

  it("says DISK_FULL when the file system is", async function () {
    try {
      execFileSync("mount", ["-t", "tmpfs", "-o", "size=64k", "none", small], { stdio: "ignore" });
    } catch {
      this.skip();
    }
    const full = await PosixVfs.open(small);
    try {
      const file = await full.create("f");
      await rejects(ErrorCode.DISK_FULL, file.write(0, new Uint8Array(1 << 20)));
      await file.close();
    } finally {
      await full.close();
      execFileSync("umount", [small]);
    }
  });
});
