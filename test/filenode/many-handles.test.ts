import assert from "node:assert/strict";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { quiet, TestClient, World } from "./world.js";

const MAX = limits.closesPerEntryMax;
const MORE = 10;

describe("a session with more handles than one entry closes", function () {
  this.timeout(60_000);

  /** Counts the descriptors that are open. */
  async function setUp() {
    const world = new World();
    world.init();
    const vfs = new MemoryVfs(world.share, "n1");
    const descriptors = new Set<unknown>();
    const open = vfs.open.bind(vfs);
    vfs.open = async (...how) => {
      const file = await open(...how);
      const close = file.close.bind(file);
      descriptors.add(file);
      file.close = () => (descriptors.delete(file), close());
      return file;
    };
    const node = await world.start("n1", { vfs });
    const client = await TestClient.make(1).open(node);
    const plain = { kind: v1.HandleKind.PLAIN, createGuid: null };
    for (let i = 0; i < MAX + MORE; i++) await client.openFile(`file-${i}`, plain);
    const last = await client.openFile("marked", { ...plain, deleteOnClose: true });
    const read = { read: { handle: last.handle ?? null, length: 1 } };
    await client.must(
      { write: { handle: last.handle ?? null, data: Buffer.from("x") } },
      { request: client.requestId() },
    );
    return { world, vfs, node, client, descriptors, read };
  }

  it("is closed at once for its client; descriptors and marked files go in later turns", async () => {
    const { world, vfs, client, descriptors } = await setUp();
    await client.must({ closeSession: {} });
    await quiet();
    assert.notEqual(descriptors.size, 0);
    world.time.advance(1);
    world.coordinator.advance(1);
    await quiet();
    assert.equal(descriptors.size, 0);
    assert.equal(await vfs.stat("marked"), null);
    const { sessions } = await world.coordinator.client().query({ owned: { node: "n1", incarnation: 1 } });
    assert.deepEqual(sessions, []);
  });

  it("has none of them on its next connection", async () => {
    const { world, vfs, node, client, read } = await setUp();
    client.hangUp();
    await quiet();
    assert.equal((await client.resume(node)).error ?? null, null);
    await client.refused(ErrorCode.FILE_CLOSED, read);
    world.coordinator.advance(1);
    await quiet();
    assert.equal(await vfs.stat("marked"), null);
  });
});
