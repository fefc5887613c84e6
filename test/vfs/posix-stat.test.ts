import assert from "node:assert/strict";
import { mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { encodeNtacl } from "../../src/acl/ntacl.js";
import { birthTimesLost, toVfsStat } from "../../src/vfs/posix-stat.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { withoutBirth } from "../../src/wire/file-ids.js";
import { WellKnownSid } from "../../src/wire/sid.js";

describe("the identity of a file", () => {
  it("has the whole unsigned inode number, which Node gives with a sign", () => {
    const numbers = [1n, 2n ** 57n + 1n, 2n ** 63n - 1n, 2n ** 63n, 2n ** 63n + 1n, 2n ** 64n - 1n];
    const ids = numbers.map((number) => {
      const stats = Object.assign(statSync(".", { bigint: true }), { ino: BigInt.asIntN(64, number) });
      return withoutBirth(toVfsStat(stats).fileId);
    });
    assert.deepEqual(
      ids,
      numbers.map((number) => `${number.toString(36)}-0`),
    );
  });

  it("keeps a birth time that equals ctime while statx works", () => {
    const stats = Object.assign(statSync(".", { bigint: true }), { birthtimeNs: 35n, ctimeNs: 35n });
    assert.equal(birthTimesLost(), false);
    assert.match(toVfsStat(stats).fileId, /-z$/);
  });
});

describe("a stat on a real file system", () => {
  it("brings the security descriptor if asked, and tells a file without one from one that was not read", async () => {
    const root = mkdtempSync(join(tmpdir(), "holdfast-stat-"));
    const vfs = await PosixVfs.open(root);
    try {
      for (const name of ["with", "without"]) writeFileSync(join(root, name), "");
      const descriptor = encodeNtacl({ control: 0, owner: WellKnownSid.EVERYONE, group: null, dacl: [] });
      await vfs.setAttributes("with", { descriptor });
      const read = async (path: string, withDescriptor: boolean) =>
        (await vfs.stat(path, { withDescriptor }))?.descriptor;
      assert.deepEqual(Buffer.from((await read("with", true)) ?? []), Buffer.from(descriptor));
      assert.equal(await read("without", true), null);
      assert.equal(await read("with", false), undefined);
    } finally {
      await vfs.close();
      rmSync(root, { recursive: true });
    }
  });

  it("shows the time that was set, and the other one as it was", async () => {
    const root = mkdtempSync(join(tmpdir(), "holdfast-stat-"));
    const vfs = await PosixVfs.open(root);
    const file = await vfs.create("f");
    const times = () => {
      const { atimeNs, mtimeNs } = statSync(join(root, "f"), { bigint: true });
      return [atimeNs, mtimeNs];
    };
    try {
      await file.setAttributes({ accessedMs: 1, accessedTicks: 2, modifiedMs: 3, modifiedTicks: 4 });
      await vfs.setAttributes("f", { accessedMs: 5 });
      assert.deepEqual(times(), [5_000_000n, 3_000_400n]);
      await file.setAttributes({ modifiedMs: 7 });
      assert.deepEqual(times(), [5_000_000n, 7_000_000n]);
    } finally {
      await file.close();
      await vfs.close();
      rmSync(root, { recursive: true });
    }
  });
});
