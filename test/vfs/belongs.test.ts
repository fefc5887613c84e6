import assert from "node:assert/strict";
import { chmod, chown, mkdir, mkdtemp, rm, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { cleanEffect, performEffect } from "../../src/filenode/effects/index.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { v1 } from "../../src/wire/index.js";

/** A group that is not the process's own and that it may give to a directory; undefined: there is none. */
function otherGroup(): number | undefined {
  if (process.getuid?.() === 0) return 12_345;
  return process.getgroups?.().find((group) => group !== process.getgid?.());
}

it("what is made in a folder has the group that the folder gives, and hands it on", async function () {
  const group = otherGroup();
  if (group === undefined) return this.skip();
  const root = await mkdtemp(join(tmpdir(), "holdfast-belongs-"));
  const vfs = await PosixVfs.open(root);
  try {
    await mkdir(join(root, "team"));
    await chown(join(root, "team"), process.getuid?.() ?? 0, group);
    await chmod(join(root, "team"), 0o2775);
    const K = v1.EffectKind;
    const effects: readonly v1.IEffectRecord[] = [
      { id: 1, kind: K.EFFECT_CREATE, path: "team/file" },
      { id: 2, kind: K.EFFECT_MKDIR, path: "team/folder", directory: true },
      { id: 3, kind: K.EFFECT_CREATE, path: "team/folder/below" },
      { id: 4, kind: K.EFFECT_SUPERSEDE, path: "team/file" },
    ];
    for (const effect of effects) {
      await performEffect(vfs, effect);
      await cleanEffect(vfs, effect.id ?? 0, effect);
      assert.equal((await stat(join(root, effect.path ?? ""))).gid, group, effect.path ?? "");
    }
    const local = join(root, "team/local");
    await mkdir(local);
    assert.equal((await stat(join(root, "team/folder"))).mode, (await stat(local)).mode);
  } finally {
    await vfs.close();
    await rm(root, { recursive: true });
  }
});
