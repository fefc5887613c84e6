import assert from "node:assert/strict";
import type { OpenOptions, VfsFile } from "../../src/vfs/api.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { PLAIN } from "./early-world.js";
import { quiet, TestClient, World } from "./world.js";

/** Files that were opened before the storage was mounted again are stale. */
class Remounted extends MemoryVfs {
  mount = 1;
  closed = 0;
  opened = 0;

  override async open(path: string, options: OpenOptions): Promise<VfsFile> {
    this.opened += 1;
    return this.mounted(await super.open(path, options), options);
  }

  override async create(path: string, options?: Pick<OpenOptions, "onStale">): Promise<VfsFile> {
    // Only `onStale` says of this error that another open would help.
    return this.mounted(await super.create(path), options, ErrorCode.LEASE_LOST);
  }

  private mounted(
    file: VfsFile,
    options?: Pick<OpenOptions, "onStale">,
    code = ErrorCode.FILE_NOT_AVAILABLE,
  ): VfsFile {
    const { mount } = this;
    const fresh = <T>(run: () => Promise<T>): Promise<T> => {
      if (mount === this.mount) return run();
      options?.onStale?.();
      return Promise.reject(new HoldfastError(code, "the descriptor is stale"));
    };
    return {
      read: (offset, length) => fresh(() => file.read(offset, length)),
      write: (offset, data) => fresh(() => file.write(offset, data)),
      truncate: (size) => fresh(() => file.truncate(size)),
      setAttributes: (attributes) => fresh(() => file.setAttributes(attributes)),
      sync: () => fresh(() => file.sync()),
      stat: () => fresh(() => file.stat()),
      close: () => {
        this.closed += 1;
        return file.close();
      },
    };
  }
}

describe("a file whose storage was mounted anew", () => {
  it("is refused once, then opened anew, with its handle as it was", async () => {
    const world = new World();
    world.init();
    const vfs = new Remounted(world.share, "n1");
    const node = await world.start("n1", { vfs });
    const client = await TestClient.make(1).open(node);
    const open = await client.openFile("report.txt");
    await client.write(open, 0, "before");
    vfs.mount = 2;
    vfs.closed = 0;
    const read = { read: { handle: open.handle ?? null, offset: 0, length: 100 } };
    await client.refused(ErrorCode.SHARE_UNAVAILABLE, read);
    assert.equal(vfs.closed, 1);
    assert.equal(await client.read(open), "before");
    await client.write(open, 6, " and after");
    assert.equal(await client.read(open), "before and after");
  });

  it("is opened again too if its handle has kept the descriptor of the create", async () => {
    const world = new World();
    world.init();
    const vfs = new Remounted(world.share, "n1");
    const node = await world.start("n1", { vfs });
    const client = await TestClient.make(1).open(node);
    await quiet();
    vfs.opened = vfs.closed = 0;
    const open = await client.openFile("report.txt", PLAIN);
    await client.write(open, 0, "before");
    assert.deepEqual([vfs.opened, vfs.closed], [0, 0]);
    vfs.mount = 2;
    await client.refused(ErrorCode.LEASE_LOST, { read: { handle: open.handle ?? null, length: 100 } });
    assert.equal(await client.read(open), "before");
    assert.deepEqual([vfs.opened, vfs.closed], [1, 1]);
  });
});
