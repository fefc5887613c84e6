import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { chmod, mkdir, mkdtemp, readdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { ErrorCode } from "../../src/wire/errors.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { MemoryShare } from "../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { vfsConformance } from "../../src/testing/vfs-conformance.js";

describe("a share in memory", () => {
  for (const { name, run } of vfsConformance)
    it(name, () => run(new MemoryVfs(new MemoryShare(() => 1_700_000_000_000), "n1")));
});

describe("a share in a directory", () => {
  for (const { name, run } of vfsConformance)
    it(name, async () => {
      const root = await mkdtemp(join(tmpdir(), "holdfast-vfs-"));
      const vfs = await PosixVfs.open(root);
      try {
        await run(vfs);
      } finally {
        await vfs.close();
        await rm(root, { recursive: true });
      }
    });
});

describe("a directory in which uploads have left their staged content", () => {
  let root: string;
  let vfs: PosixVfs;

  beforeEach(async () => {
    root = await mkdtemp(join(tmpdir(), "holdfast-vfs-"));
    await mkdir(join(root, "d/.holdfast-put-5-00"), { recursive: true });
    for (const name of [".holdfast-put-5-01", ".holdfast-owner-gone"])
      await writeFile(join(root, "d", name), "");
    vfs = await PosixVfs.open(root);
  });
  afterEach(async () => {
    await vfs.close();
    await rm(root, { recursive: true });
  });

  it("is removed as an empty one", async () => {
    await vfs.removeDirectory("d");
    assert.equal(await vfs.stat("d"), null);
  });

  it("is replaced as an empty one", async () => {
    await vfs.makeDirectory("e");
    await vfs.rename("e", "d");
    assert.deepEqual(await readdir(join(root, "d")), []);
  });

  for (const other of ["file", ".holdfast-lost-7"])
    it(`stays whole if it also holds ${other}`, async () => {
      await writeFile(join(root, "d", other), "");
      await assert.rejects(vfs.removeDirectory("d"), { code: ErrorCode.DIRECTORY_NOT_EMPTY });
      assert.equal((await readdir(join(root, "d"))).length, 4);
    });
});

describe("the first marks in a share, set at one node just after another has looked", () => {
  const HIDDEN = 2;
  /** So many that another thread looks at them. */
  const names = Array.from({ length: 20 }, (_, i) => `f${i}`);
  let root: string;
  let one: PosixVfs;
  let other: PosixVfs;

  beforeEach(async () => {
    root = await mkdtemp(join(tmpdir(), "holdfast-vfs-"));
    for (const name of names) await writeFile(join(root, name), name);
    one = await PosixVfs.open(root);
    other = await PosixVfs.open(root);
    await other.stat("f0");
    await one.setAttributes("f0", { marks: HIDDEN });
  });
  afterEach(async () => {
    await one.close();
    await other.close();
    await rm(root, { recursive: true });
  });

  it("are shown there at once, alone and in listings", async () => {
    assert.equal((await other.stat("f0"))?.marks, HIDDEN);
    assert.equal((await other.statAll("", ["f0"]))[0]?.marks, HIDDEN);
    assert.equal((await other.statAll("", names))[0]?.marks, HIDDEN);
  });

  it("are shown to a thousand who ask at once", async () => {
    const seen = await Promise.all(Array.from({ length: 1_000 }, () => other.stat("f0")));
    assert.deepEqual(new Set(seen.map((stat) => stat?.marks)), new Set([HIDDEN]));
  }).timeout(60_000);

  it("can be taken off there", async () => {
    await other.setAttributes("f0", { marks: 0 });
    assert.equal((await one.stat("f0"))?.marks, undefined);
  });

  it("go to the file that is to replace theirs there", async () => {
    await other.adopt("f1", "f0");
    assert.equal((await one.stat("f1"))?.marks, HIDDEN);
  });
});

it("a service that is not root sets the marks of read-only files too", async () => {
  const steps = [
    { readOnly: true, marks: 6 },
    { readOnly: true, marks: 2 },
    { readOnly: false, marks: 0 },
  ];
  const root = await mkdtemp(join(tmpdir(), "holdfast-vfs-"));
  try {
    await chmod(root, 0o777);
    const program = fileURLToPath(new URL("./as-service.js", import.meta.url));
    const { stdout } = await promisify(execFile)(process.execPath, [program, root, JSON.stringify(steps)]);
    assert.deepEqual(JSON.parse(stdout), steps);
  } finally {
    await rm(root, { recursive: true });
  }
}).timeout(60_000);
