import assert from "node:assert/strict";
import type { Vfs } from "../../../src/vfs/api.js";
import { EFFECTS_DIRECTORY } from "../../../src/vfs/paths.js";
import { tryStorage } from "../../../src/vfs/shares/trial.js";
import { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { type MemoryFaults, MemoryVfs } from "../../../src/testing/memory/memory-vfs.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";

const rejecting =
  (operation: string, code: ErrorCode): MemoryFaults =>
  (asked, _path, phase) => {
    if (asked === operation && phase === "before") throw new HoldfastError(code, `${operation}: refused`);
  };

async function tried(faults?: MemoryFaults, change: (vfs: Vfs) => Partial<Vfs> = () => ({})) {
  const share = new MemoryShare();
  const vfs = new MemoryVfs(share, "n1", faults);
  const methods = Object.fromEntries(
    Object.getOwnPropertyNames(MemoryVfs.prototype).map((name) => [
      name,
      (vfs[name as keyof MemoryVfs] as CallableFunction).bind(vfs) as unknown,
    ]),
  );
  const fitness = await tryStorage({ ...methods, ...change(vfs) } as unknown as Vfs, "n1");
  const plain = new MemoryVfs(share, "n1");
  const left =
    (await plain.stat(EFFECTS_DIRECTORY)) === null ? [] : (await plain.list(EFFECTS_DIRECTORY, "", 10)).names;
  return { fitness, left };
}

const why = (fitness: Awaited<ReturnType<typeof tryStorage>>) =>
  fitness === "full" || fitness.fit ? "" : fitness.why;

describe("what storage has to be able to do", () => {
  it("takes a file system that can do all, and leaves nothing behind", async () => {
    assert.deepEqual(await tried(), { fitness: { fit: true }, left: [] });
  });

  it("refuses one without hard links and says what that is", async () => {
    for (const code of [ErrorCode.ACCESS_DENIED, ErrorCode.NOT_SUPPORTED]) {
      const { fitness, left } = await tried(rejecting("link", code));
      assert.match(why(fitness), /no hard links.*exFAT/);
      assert.deepEqual(left, []);
    }
  });

  it("refuses a folder that the node's user may not write to", async () => {
    assert.match(why((await tried(rejecting("create", ErrorCode.ACCESS_DENIED))).fitness), /may not write/);
    assert.match(
      why((await tried(rejecting("makeDirectory", ErrorCode.ACCESS_DENIED))).fitness),
      /may not write/,
    );
  });

  it("refuses file numbers that change", async () => {
    let count = 0;
    const { fitness } = await tried(undefined, (vfs) => ({
      stat: async (path) => {
        const stat = await vfs.stat(path);
        return stat === null ? null : { ...stat, fileId: `${++count}` };
      },
    }));
    assert.match(why(fitness), /do not keep their inode number/);
  });

  it("refuses files that all have one inode number", async () => {
    let births = 0;
    const { fitness } = await tried(undefined, (vfs) => ({
      create: async (path) => {
        const file = await vfs.create(path);
        const stat = { ...(await file.stat()), fileId: `7-${++births}` };
        return Object.assign(file, { stat: async () => stat });
      },
    }));
    assert.match(why(fitness), /two files have the same inode number/);
  });

  it("refuses an open file that keeps showing overwritten bytes", async () => {
    const { fitness } = await tried(undefined, (vfs) => ({
      open: async (path, options) => {
        const file = await vfs.open(path, options);
        const pages = await file.read(0, 100);
        return Object.assign(file, { read: async () => pages });
      },
    }));
    assert.match(why(fitness), /does not show bytes that another descriptor has overwritten/);
  });

  it("refuses a rename that does not replace, and a create that does", async () => {
    const { fitness } = await tried(undefined, () => ({ rename: async () => {} }));
    assert.match(why(fitness), /rename/);
    const twice = await tried(undefined, (vfs) => ({
      create: (path) => vfs.create(path).catch(() => vfs.open(path, { write: true })),
    }));
    assert.match(why(twice.fitness), /twice/);
  });

  it("says nothing of a full one, and passes on that storage fails", async () => {
    assert.equal((await tried(rejecting("write", ErrorCode.DISK_FULL))).fitness, "full");
    await assert.rejects(tried(rejecting("sync", ErrorCode.STORAGE_FAILED)), /sync: refused/);
  });
});
