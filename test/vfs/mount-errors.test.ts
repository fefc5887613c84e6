import assert from "node:assert/strict";
import { constants } from "node:os";
import { getSystemErrorName } from "node:util";
import { shareGate, ShareRoot } from "../../src/vfs/share-gate.js";
import { fileError, isStale } from "../../src/vfs/posix-errors.js";
import { MemoryShare } from "../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { TestLease } from "../filenode/world.js";

/** As Node throws it, with the name that Node has for it or lacks. */
function systemError(number: number): Error {
  return Object.assign(new Error("system call"), { errno: -number, code: getSystemErrorName(-number) });
}

const ESHUTDOWN = 108;
const { EACCES, EBADF, ECONNABORTED, EIO, ENOENT, ENOTCONN, EPERM, EROFS, ESTALE } = constants.errno;

/** A share that answers with this errno: on the path "f", or on all. */
function failing(number: number, where: "file" | "mount") {
  const seen = { testWrites: 0 };
  const plain = new MemoryVfs(new MemoryShare(), "n1", (operation, path, phase) => {
    if (operation === "write" && phase === "before") seen.testWrites += 1;
    if (where === "mount" || path === "f") throw fileError(systemError(number), path);
  });
  const node = { name: "n1", lease: new TestLease(1) };
  return { vfs: shareGate(new ShareRoot("demo").replace(plain), undefined, node), plain, seen };
}

describe("an error of the storage", () => {
  it("is final for no client when the whole mount has failed, whatever the errno", async () => {
    for (const number of [ESHUTDOWN, ECONNABORTED, ENOTCONN, EACCES, EPERM, EROFS, EIO, ESTALE, 121])
      await assert.rejects(
        failing(number, "mount").vfs.stat("f"),
        { code: ErrorCode.LEASE_LOST },
        `${number}`,
      );
  });

  it("stays what it is when the mount works", async () => {
    await assert.rejects(failing(EACCES, "file").vfs.stat("f"), { code: ErrorCode.ACCESS_DENIED });
    await assert.rejects(failing(EIO, "file").vfs.stat("f"), { code: ErrorCode.STORAGE_FAILED });
  });

  it("costs no test write when a name is missing, and few for many refusals", async () => {
    const missing = failing(ENOENT, "file");
    await assert.rejects(missing.vfs.unlink("f"), { code: ErrorCode.OBJECT_NAME_NOT_FOUND });
    assert.equal(missing.seen.testWrites, 0);
    const denied = failing(EACCES, "file");
    await Promise.allSettled(Array.from({ length: 100 }, () => denied.vfs.stat("f")));
    assert.equal(denied.seen.testWrites, 2, "one for the first, and one for all that came while it ran");
  });

  it("does not make a listing come out empty", async () => {
    const { vfs, plain } = failing(ESHUTDOWN, "mount");
    plain.statAll = async (_path, names) => names.map(() => null);
    await assert.rejects(vfs.statAll("", ["a", "b"]), { code: ErrorCode.LEASE_LOST });
  });

  it("ends a descriptor when its mount is gone", () => {
    const stale = [ESTALE, EBADF, ENOTCONN, ECONNABORTED, ESHUTDOWN, EIO, EACCES]
      .map(systemError)
      .map(isStale);
    assert.deepEqual(stale, [true, true, true, true, true, false, false]);
  });
});
