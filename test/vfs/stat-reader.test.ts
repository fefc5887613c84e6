import assert from "node:assert/strict";
import { mkdtempSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../src/runtime/clock.js";
import { AttributeCache, CACHED_MS_MAX } from "../../src/vfs/attribute-cache.js";
import { type ExtendedAttributes, extendedAttributes } from "../../src/vfs/extended-attributes.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { limits } from "../../src/wire/limits.js";
import { until } from "../until.js";
import { closing } from "../../src/runtime/closing.js";

const [ANNA, BEN] = [2001, 2002];
const SETTLED_MS = 2_000;

describe("a stat with extended attributes", () => {
  let root: string;
  /** Two nodes. */
  let here: PosixVfs;
  let there: PosixVfs;
  let system: ExtendedAttributes;
  let reads: number;
  let beforeRead: () => void;
  let [wallMs, monotonicMs] = [0, 0];
  const undo: (() => void)[] = [];

  function replace<T extends object, K extends keyof T>(object: T, key: K, make: (real: T[K]) => T[K]): void {
    const real = object[key];
    object[key] = make(real);
    undo.push(() => (object[key] = real));
  }

  const ownerOf = async (path: string) => (await here.stat(path, { posix: true }))?.posix?.uid;
  const ctimeMs = () => statSync(join(root, "anna")).ctimeMs;
  const isReadAgain = async () => {
    reads = 0;
    await ownerOf("anna");
    return reads > 0;
  };
  const onceBeforeRead = (run: () => void) => {
    beforeRead = () => {
      beforeRead = () => {};
      run();
    };
  };
  const replaceFile = () => renameSync(join(root, "ben"), join(root, "anna"));

  beforeEach(async () => {
    root = mkdtempSync(join(tmpdir(), "holdfast-stat-"));
    [here, there] = [await PosixVfs.open(root), await PosixVfs.open(root)];
    system = (await extendedAttributes()) ?? assert.fail("koffi is not installed");
    for (const [name, uid] of Object.entries({ anna: ANNA, ben: BEN })) {
      writeFileSync(join(root, name), name);
      await there.setAttributes(name, { labels: { uid }, descriptor: Buffer.from(name) });
    }
    [wallMs, monotonicMs, beforeRead] = [ctimeMs() + SETTLED_MS, 0, () => {}];
    replace(realClock, "wallMs", () => () => wallMs);
    replace(realClock, "monotonicMs", () => () => monotonicMs);
    for (const call of ["get", "getOwn"] as const)
      replace(system, call, (real) => async (...args) => {
        reads += 1;
        beforeRead();
        return real(...args);
      });
  });
  afterEach(async () => {
    for (const each of undo.splice(0)) each();
    await Promise.all([here.close(), there.close()]);
    rmSync(root, { recursive: true });
  });

  async function checkChown(): Promise<void> {
    assert.deepEqual([await ownerOf("anna"), await isReadAgain()], [ANNA, false]);
    await until("a tick has passed", 60_000, () => Date.now() > ctimeMs() + limits.storageTickMsMax);
    await there.setAttributes("anna", { labels: { uid: BEN } });
    assert.equal(await ownerOf("anna"), BEN, "the owner is stale");
  }

  it("shows another node's chown at once, although the owner was cached", checkChown);

  it("fails that test with a cache that ignores the ctime", async () => {
    const { ctimeNs } = statSync(join(root, "anna"), { bigint: true });
    replace(
      AttributeCache.prototype,
      "get",
      (real) =>
        function (this: AttributeCache<unknown>, path, { ino, birthtimeNs }): unknown {
          return real.call(this, path, { ino, birthtimeNs, ctimeNs });
        },
    );
    await assert.rejects(checkChown(), /the owner is stale/);
  });

  it("caches nothing while a host whose clock is behind could change the file unnoticed", async () => {
    wallMs = ctimeMs() + limits.clockOffsetMsMax;
    assert.deepEqual([await isReadAgain(), await isReadAgain()], [true, true]);
  });

  it("caches nothing for long, and nothing on GlusterFS", async () => {
    await ownerOf("anna");
    monotonicMs += CACHED_MS_MAX;
    assert.deepEqual([await isReadAgain(), await isReadAgain()], [true, false]);
    await here.close();
    here = await PosixVfs.open(root, undefined, async () => ({
      point: root,
      type: "fuse.glusterfs",
      source: "",
      options: [],
    }));
    assert.deepEqual([await isReadAgain(), await isReadAgain()], [true, true]);
  });

  for (const [call, read] of Object.entries({
    stat: () => here.stat("anna", { posix: true }),
    listing: async () => (await here.statAll("", ["anna"], { posix: true }))[0],
  }))
    it(`a ${call} has the owner of its own file if another takes the name meanwhile`, async () => {
      onceBeforeRead(replaceFile);
      const stat = await read();
      assert.deepEqual([stat?.size, stat?.posix?.uid], ["anna".length, ANNA]);
      assert.equal(await ownerOf("anna"), BEN);
    });

  it("a long listing, which a thread reads, has the same stats", async () => {
    await there.setAttributes("ben", { labels: { mode: 0o444 } });
    await there.symlink("link", "anna");
    const names = Array.from({ length: 8 }, () => ["anna", "ben", "link", "absent"]).flat();
    const single = await Promise.all(names.map((name) => here.stat(name, { posix: true })));
    assert.deepEqual(await here.statAll("", names, { posix: true }), single);
  });

  it("has a new file's labels as the file itself has told them", async () => {
    for (const mode of [0o644, 0o600, 0o444, 0o4755, 0]) {
      const file = await there.create(`new-${mode}`);
      const told = await closing(file, async () => file.label?.({ labels: { mode, uid: ANNA } }));
      assert.deepEqual([told?.posix?.mode, told?.posix?.uid], [mode & 0o777, ANNA]);
      assert.deepEqual(await here.stat(`new-${mode}`, { posix: true }), told);
    }
  });

  it("has the ACL of its own file too", async () => {
    onceBeforeRead(replaceFile);
    const stat = await here.stat("anna", { withDescriptor: true });
    assert.deepEqual([stat?.size, stat?.descriptor], ["anna".length, Buffer.from("anna")]);
  });

  for (const code of ["ESTALE", "ENOENT"])
    it(`shows the new file where the storage says ${code} of the replaced one`, async () => {
      onceBeforeRead(() => {
        replaceFile();
        throw Object.assign(new Error(code), { code });
      });
      const stat = await here.stat("anna", { posix: true });
      assert.deepEqual([stat?.size, stat?.posix?.uid], ["ben".length, BEN]);
    });
});
