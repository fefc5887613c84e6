import assert from "node:assert/strict";
import { performEffect, resolveEffect } from "../../../src/filenode/effects/index.js";
import { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { type MemoryOperation, MemoryVfs } from "../../../src/testing/memory/memory-vfs.js";
import type { Vfs } from "../../../src/vfs/api.js";
import { Attribute } from "../../../src/wire/attributes.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { build, hiddenNames, readTree } from "./operations.js";

const FILE = { id: 7, kind: v1.EffectKind.EFFECT_CREATE, path: "x" };
const DIRECTORY = { id: 7, kind: v1.EffectKind.EFFECT_MKDIR, path: "x", directory: true };

const perform = (vfs: Vfs, record: v1.IEffectRecord) => performEffect(vfs, record);
const resolve = (vfs: Vfs, record: v1.IEffectRecord) => resolveEffect(vfs, record);

function rejecting(share: MemoryShare, rejected: MemoryOperation, code: ErrorCode): Vfs {
  return new MemoryVfs(share, "n1", (operation, path, phase) => {
    if (operation === rejected && phase === "before") throw new HoldfastError(code, `${path}: rejected`);
  });
}

describe("a create or mkdir at the final name", () => {
  let share: MemoryShare;
  let vfs: Vfs;
  beforeEach(() => {
    share = new MemoryShare();
    vfs = new MemoryVfs(share, "n1");
  });

  it("is resolved with the same file id, and keeps what its client has written", async () => {
    const created = await perform(vfs, FILE);
    assert.deepEqual([(await vfs.stat("x"))?.linkCount, await vfs.stat(".holdfast")], [1, null]);
    await (await vfs.open("x", { write: true })).write(0, Buffer.from("written"));
    assert.deepEqual(await resolve(vfs, FILE), { ...created, stat: await vfs.stat("x") });
    assert.deepEqual(await readTree(vfs), { x: "written" });
  });

  for (const [record, there, other] of [
    [FILE, "", null],
    [DIRECTORY, null, ""],
  ] as const) {
    const kind = record === FILE ? "file" : "directory";

    it(`collides with a ${kind} that another program has just created`, async () => {
      await build(vfs, { x: there });
      await assert.rejects(perform(vfs, record), { code: ErrorCode.OBJECT_NAME_COLLISION });
    });

    it(`takes nothing but a ${kind} for the old owner's ${kind}`, async () => {
      await build(vfs, { x: other });
      await assert.rejects(resolve(vfs, record), { code: ErrorCode.OBJECT_NAME_COLLISION });
    });

    it(`leaves no ${kind} whose attributes the storage rejects`, async () => {
      const full = rejecting(share, "setAttributes", ErrorCode.DISK_FULL);
      await assert.rejects(perform(full, { ...record, attributes: Attribute.HIDDEN }), {
        code: ErrorCode.DISK_FULL,
      });
      assert.deepEqual([await readTree(vfs), hiddenNames(share)], [{}, []]);
    });

    it(`does not report failure for a ${kind} that exists but could not be made durable`, async () => {
      const full = rejecting(share, "syncDirectory", ErrorCode.DISK_FULL);
      await assert.rejects(perform(full, record), { code: ErrorCode.OUTCOME_UNKNOWN });
      assert.equal((await resolve(vfs, record)).fileId, (await vfs.stat("x"))?.fileId);
    });

    it(`leaves an inherited ${kind} alone that the node may not change`, async () => {
      await build(vfs, { x: there });
      const denying = rejecting(share, "setAttributes", ErrorCode.ACCESS_DENIED);
      await assert.rejects(resolve(denying, { ...record, attributes: Attribute.HIDDEN }), {
        code: ErrorCode.OBJECT_NAME_COLLISION,
      });
      assert.deepEqual(await readTree(vfs), { x: there });
    });
  }
});

describe("a name of a file that this node has open on network storage", () => {
  for (const record of [
    { kind: v1.EffectKind.EFFECT_DELETE, path: "d/f" },
    { kind: v1.EffectKind.EFFECT_RENAME, path: "d/f", targetPath: "d/g" },
  ])
    it(`is unlinked in .holdfast, where NFS may keep it: ${v1.EffectKind[record.kind]}`, async () => {
      const unlinked: string[] = [];
      const vfs = new MemoryVfs(new MemoryShare(), "n1", (operation, path, phase) => {
        if (operation === "unlink" && phase === "after") unlinked.push(path);
      });
      await build(vfs, { d: null, "d/f": "content" });
      const stat = vfs.stat.bind(vfs);
      vfs.stat = (path) => stat(path).then((found) => found && { ...found, openHere: true });
      await performEffect(vfs, { ...record, id: 7, fileId: (await stat("d/f"))?.fileId ?? "" });
      assert.deepEqual(unlinked, [".holdfast/e7.d"]);
    });
});
