import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdir, mkdtemp, readFile, rename, rm, symlink, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { rejects } from "../../src/testing/vfs-conformance.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";

describe("no path leads out of a share", () => {
  let base = "";
  let root = "";
  let vfs: PosixVfs;

  beforeEach(async () => {
    base = await mkdtemp(join(tmpdir(), "holdfast-escape-"));
    root = join(base, "share");
    await mkdir(join(root, "dir"), { recursive: true });
    await mkdir(join(base, "outside"));
    await writeFile(join(base, "outside", "secret"), "secret");
    await writeFile(join(root, "dir", "file"), "inside");
    vfs = await PosixVfs.open(root);
  });

  afterEach(async () => {
    await vfs.close();
    await rm(base, { recursive: true });
  });

  it("tells what a folder holds that no listing shows", async () => {
    assert.deepEqual(await vfs.unlisted("dir"), []);
    await symlink("file", join(root, "dir", "link"));
    await writeFile(Buffer.concat([Buffer.from(join(root, "dir/")), Buffer.from([0xe9])]), "");
    const told = (await vfs.unlisted("dir")).toSorted();
    assert.deepEqual(told, ['a name that is not UTF-8, "\ufffd"', 'the link "link"']);
    assert.deepEqual((await vfs.list("dir", "", 10)).names, ["file"]);
  });

  it("refuses symbolic links at the end of a path, wherever they lead", async () => {
    await symlink(join(base, "outside", "secret"), join(root, "out"));
    await symlink("dir/file", join(root, "in"));
    for (const name of ["out", "in"]) {
      await rejects(ErrorCode.ACCESS_DENIED, vfs.stat(name));
      await rejects(ErrorCode.ACCESS_DENIED, vfs.open(name, { write: true }));
      await rejects(ErrorCode.ACCESS_DENIED, vfs.setAttributes(name, { readOnly: true }));
      await rejects(ErrorCode.ACCESS_DENIED, vfs.copy(name, "copied"));
      await rejects(ErrorCode.OBJECT_NAME_COLLISION, vfs.create(name));
    }
    assert.equal(await readFile(join(base, "outside", "secret"), "utf8"), "secret");
  });

  it("refuses symbolic links in the middle of a path and says what they are", async () => {
    await symlink(join(base, "outside"), join(root, "out"));
    for (const operation of [
      () => vfs.stat("out/secret"),
      () => vfs.open("out/secret", { write: false }),
      () => vfs.create("out/new"),
      () => vfs.unlink("out/secret"),
      () => vfs.list("out", "", 10),
      () => vfs.rename("dir/file", "out/file"),
      () => vfs.link("dir/file", "out/file"),
      () => vfs.makeDirectory("out/d"),
      () => vfs.syncDirectory("out"),
    ])
      await assert.rejects(operation, (error) => {
        assert.ok(error instanceof HoldfastError);
        assert.equal(error.code, ErrorCode.ACCESS_DENIED, error.message);
        assert.match(error.message, /symbolic link/);
        return true;
      });
  });

  it("does not list links and special files", async () => {
    await symlink("dir", join(root, "link"));
    execFileSync("mkfifo", [join(root, "pipe")]);
    const listing = await vfs.list("", "", 10);
    assert.deepEqual(listing.names, ["dir"]);
  });

  it("does not wait for a pipe that has replaced a verified file, and tells the two apart", async () => {
    const created = await vfs.create("file");
    const { fileId } = await created.stat();
    await rename(join(root, "file"), join(root, "moved"));
    execFileSync("mkfifo", [join(root, "file")]);
    const opened = await vfs.open("file", { write: false, isVerified: true });
    assert.notEqual((await opened.stat()).fileId, fileId);
    await Promise.all([created.close(), opened.close()]);
  });

  it("refuses pipes and sockets without waiting for their other end", async () => {
    execFileSync("mkfifo", [join(root, "pipe")]);
    const server = createServer().listen(join(root, "socket"));
    await new Promise((resolve) => server.once("listening", resolve));
    try {
      for (const name of ["pipe", "socket"]) {
        await rejects(ErrorCode.ACCESS_DENIED, vfs.open(name, { write: false }));
        await rejects(ErrorCode.ACCESS_DENIED, vfs.open(name, { write: true }));
        await rejects(ErrorCode.ACCESS_DENIED, vfs.stat(name));
      }
    } finally {
      await new Promise((resolve) => server.close(resolve));
    }
  });

  it("stays inside while somebody swaps a folder for a link all the time", async () => {
    let swapping = true;
    const swapper = (async () => {
      while (swapping) {
        await rename(join(root, "dir"), join(root, "aside"));
        await symlink(join(base, "outside"), join(root, "dir"));
        await rm(join(root, "dir"));
        await rename(join(root, "aside"), join(root, "dir"));
      }
    })();
    let inside = 0;
    let rejected = 0;
    for (let i = 0; i < 400; i++) {
      try {
        const file = await vfs.open("dir/secret", { write: true });
        await file.close();
        assert.fail("the file outside was opened through the link");
      } catch (error) {
        assert.ok(error instanceof HoldfastError, String(error));
        rejected += 1;
      }
      try {
        const file = await vfs.open("dir/file", { write: false });
        assert.equal(Buffer.from(await file.read(0, 10)).toString(), "inside");
        await file.close();
        inside += 1;
      } catch (error) {
        assert.ok(error instanceof HoldfastError, String(error));
      }
    }
    swapping = false;
    await swapper;
    assert.equal(rejected, 400);
    assert.ok(inside > 0, "the folder was never there");
  });

  it("stays in a directory that is open, and walks to it again once it is closed", async () => {
    const directory = await vfs.openDirectory("dir");
    await rename(join(root, "dir"), join(root, "moved"));
    await symlink(join(base, "outside"), join(root, "dir"));
    const made = directory.vfs.create("dir/new");
    directory.close();
    await (await made).close();
    assert.equal(await readFile(join(root, "moved", "new"), "utf8"), "");
    await rejects(ErrorCode.ACCESS_DENIED, directory.vfs.create("dir/later"));
  });

  it("says clearly when the share's folder is missing", async () => {
    await rejects(ErrorCode.SHARE_UNAVAILABLE, PosixVfs.open(join(base, "nothing")));
  });
});
