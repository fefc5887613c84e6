import assert from "node:assert/strict";
import type { Vfs } from "../../src/vfs/api.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { TestClient, World } from "./world.js";

/** Files that were opened before the storage was mounted again are stale. */
class Remounted extends MemoryVfs {
  mount = 1;
  closed = 0;

  override async open(path: string, options: Parameters<Vfs["open"]>[1]): ReturnType<Vfs["open"]> {
    const file = await super.open(path, options);
    const { mount } = this;
    const fresh = <T>(run: () => Promise<T>): Promise<T> => {
      if (mount === this.mount) return run();
      options.onStale?.();
      return Promise.reject(new HoldfastError(ErrorCode.FILE_NOT_AVAILABLE, `${path}: ESTALE`));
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
});
