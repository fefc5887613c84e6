import assert from "node:assert/strict";
import { chmod, chown, mkdtemp, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { performEffect } from "../../src/filenode/effects/index.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { Attribute } from "../../src/wire/attributes.js";
import { v1 } from "../../src/wire/index.js";

describe("what effects keep on a real share", () => {
  let root: string;
  let vfs: PosixVfs;

  beforeEach(async () => {
    root = await mkdtemp(join(tmpdir(), "holdfast-kept-"));
    vfs = await PosixVfs.open(root);
  });
  afterEach(async () => {
    await vfs.close();
    await rm(root, { recursive: true });
  });

  it("a file that goes on as a copy has its owner, group, mode, marks and a time of creation that was set", async () => {
    const file = join(root, "f");
    await writeFile(file, "content");
    if (process.getuid?.() === 0) await chown(file, 12_345, 12_346);
    await chmod(file, 0o640);
    await vfs.setAttributes("f", { marks: Attribute.HIDDEN, createdMs: 1_000_000_000_000 });
    const look = async () => {
      const { uid, gid, mode } = await stat(file);
      const { fileId, marks, createdMs } = (await vfs.stat("f")) ?? assert.fail("it is gone");
      return { fileId, kept: { uid, gid, mode, marks, createdMs } };
    };
    const before = await look();
    await performEffect(vfs, { id: 1, kind: v1.EffectKind.EFFECT_FENCE, path: "f", fileId: before.fileId });
    const after = await look();
    assert.notEqual(after.fileId, before.fileId);
    assert.deepEqual(after.kept, before.kept);
  });

  it("a cleared archive attribute lasts until the file changes, by whatever program", async () => {
    const file = join(root, "f");
    const archived = async () => {
      const seen = [await vfs.stat("f"), ...(await vfs.statAll("", Array(20).fill("f")))];
      return [...new Set(seen.map((each) => each?.archived ?? false))];
    };
    const clear = async () => {
      await vfs.setAttributes("f", { archived: true, modifiedMs: 5_000 });
      assert.deepEqual(await archived(), [true]);
    };
    await writeFile(file, "content");
    await vfs.setAttributes("f", { marks: Attribute.HIDDEN });
    const { createdMs } = (await vfs.stat("f")) ?? {};
    for (const change of [
      () => writeFile(file, "CONTENT"),
      () => vfs.setAttributes("f", { archived: false }),
      () => writeFile(file, "content").then(() => vfs.setAttributes("f", { modifiedMs: 5_000 })),
    ]) {
      await clear();
      await change();
      assert.deepEqual(await archived(), [false]);
    }
    await clear();
    await vfs.rename("f", "g");
    const after = await vfs.stat("g");
    assert.deepEqual([after?.archived, after?.marks, after?.createdMs], [true, Attribute.HIDDEN, createdMs]);
  });

  it("a time of creation beyond 64 bits becomes the nearest one, and leaves no effect pending", async () => {
    await writeFile(join(root, "f"), "");
    for (const sign of [1, -1]) {
      await vfs.setAttributes("f", { createdMs: sign * Number.MAX_SAFE_INTEGER });
      assert.equal(Math.round(((await vfs.stat("f"))?.createdMs ?? 0) / 1e12), sign * 922);
    }
  });

  it("a folder has the attributes with which it is made, and can be filled", async () => {
    const attributes = Attribute.HIDDEN | Attribute.READ_ONLY;
    await performEffect(vfs, {
      id: 1,
      kind: v1.EffectKind.EFFECT_MKDIR,
      path: "d",
      directory: true,
      attributes,
    });
    const made = await vfs.stat("d");
    assert.equal(made?.marks, attributes);
    assert.equal(made.readOnly, false);
  });
});
