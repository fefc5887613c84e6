import assert from "node:assert/strict";
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readlinkSync,
  realpathSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { linuxCalls } from "../../src/vfs/linux-calls.js";
import { O_PATH } from "../../src/vfs/posix-calls.js";

describe("a walk in the kernel's cache", () => {
  it("opens a directory below its start, through no link and no mount", async function () {
    const { openCached } = await linuxCalls();
    if (openCached === null) return this.skip();
    const directory = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-walk-")));
    mkdirSync(join(directory, "a/b"), { recursive: true });
    symlinkSync("a", join(directory, "link"));
    const [start, root] = [openSync(directory, O_PATH), openSync("/", O_PATH)];
    try {
      const fd = openCached(start, "a/b");
      assert.equal(readlinkSync(`/proc/self/fd/${fd}`), join(directory, "a/b"));
      closeSync(fd);
      for (const path of ["link", "link/b", "..", "missing"]) assert.equal(openCached(start, path), -1, path);
      assert.equal(openCached(root, "proc"), -1);
    } finally {
      closeSync(start);
      closeSync(root);
      rmSync(directory, { recursive: true });
    }
  });
});
