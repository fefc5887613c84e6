import assert from "node:assert/strict";
import fs, { promises } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { constants, tmpdir } from "node:os";
import { join } from "node:path";
import { getSystemErrorName } from "node:util";
import { isFull } from "../../src/storage/journal/files.js";
import { fileError } from "../../src/vfs/posix-errors.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";

describe("what the storage refuses", () => {
  for (const name of ["ENOSPC", "EDQUOT"] as const)
    it(`is a full disk at ${name}, whatever Node calls it`, () => {
      const errno = -constants.errno[name];
      const error = Object.assign(new Error("write"), { errno, code: getSystemErrorName(errno) });
      assert.ok(isFull(error));
      assert.equal(fileError(error, "write f").codeName, "DISK_FULL");
    });
});

describe("a lookup that fails with ENOMEM", () => {
  const { lstat } = fs;
  let root: string;
  let vfs: PosixVfs;
  let failures = 0;

  function useLstat(replacement: unknown): void {
    Object.assign(fs, { lstat: replacement });
    syncBuiltinESMExports();
  }

  before(async () => {
    root = await promises.mkdtemp(join(tmpdir(), "holdfast-enomem-"));
    await promises.writeFile(join(root, "short-of-memory"), "abc");
    vfs = await PosixVfs.open(root);
    const noMemory = Object.assign(new Error("lstat"), { code: "ENOMEM", errno: -constants.errno.ENOMEM });
    useLstat((name: string, options: fs.StatOptions, done: (error: Error | null) => void) =>
      name.endsWith("/short-of-memory") && failures-- > 0 ? done(noMemory) : lstat(name, options, done),
    );
  });
  after(async () => {
    useLstat(lstat);
    await vfs.close();
    await promises.rm(root, { recursive: true });
  });

  it("is repeated", async () => {
    failures = 1;
    assert.equal((await vfs.stat("short-of-memory"))?.size, 3);
  });

  it("is repeated only once", async () => {
    failures = 2;
    await assert.rejects(vfs.stat("short-of-memory"), /short-of-memory: ENOMEM/);
  });
});

describe("a work directory that was removed, and made again by another node", () => {
  it("is opened again by the stat of a name in it", async () => {
    const root = await promises.mkdtemp(join(tmpdir(), "holdfast-replaced-"));
    const work = join(root, ".holdfast");
    await promises.mkdir(work);
    const vfs = await PosixVfs.open(root);
    try {
      assert.equal(await vfs.stat(".holdfast/e1"), null);
      await promises.rmdir(work);
      await promises.mkdir(work);
      await promises.writeFile(join(work, "e1"), "abc");
      assert.equal((await vfs.stat(".holdfast/e1"))?.size, 3);
    } finally {
      await vfs.close();
      await promises.rm(root, { recursive: true });
    }
  });
});
