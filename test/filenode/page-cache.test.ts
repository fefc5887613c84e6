import assert from "node:assert/strict";
import type { CoordinatorClient } from "../../src/coordinator/api.js";
import type { Vfs } from "../../src/vfs/api.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { DEFER_MS, PLAIN, READING } from "./early-world.js";
import { PosixClient } from "./posix-client.js";
import { guidOf, quiet, TestClient, World } from "./world.js";

/** A host whose page cache keeps what it has read until it is dropped or written here. */
class CachingHost extends MemoryVfs {
  storageReads = 0;
  private pages: Uint8Array | null = null;

  override async open(...asked: Parameters<Vfs["open"]>): ReturnType<Vfs["open"]> {
    const file = await super.open(...asked);
    const [read, write] = [file.read.bind(file), file.write.bind(file)];
    const fromStorage = (offset: number, length: number) => {
      this.storageReads += 1;
      return read(offset, length);
    };
    const drop = async () => void (this.pages = null);
    return Object.assign(file, {
      read: fromStorage,
      write: (offset: number, data: Uint8Array) => drop().then(() => write(offset, data)),
      cached: {
        read: async (offset: number, length: number) => (this.pages ??= await fromStorage(offset, length)),
        drop,
      },
    });
  }
}

/** A member that applies the log late: it has the events and their state only once a linearizable query has made it catch up. */
function lagging(client: CoordinatorClient, link: { lags: boolean; noQuorum: boolean }): CoordinatorClient {
  const held: (() => void)[] = [];
  return {
    ...client,
    async query(query) {
      if (link.noQuorum) return { error: { code: ErrorCode.NO_QUORUM } };
      if (query.stale && held.length > 0) return {};
      if (!query.stale) for (const deliver of held.splice(0)) deliver();
      return client.query(query);
    },
    watch: (node, listener) =>
      client.watch(node, {
        onResync: (revision) => listener.onResync(revision),
        onEvents: (events) =>
          link.lags ? held.push(() => listener.onEvents(events)) : listener.onEvents(events),
      }),
  };
}

/** Alice at n1 has written a file, and reads it from her host's cache. */
async function cachedAtOneNode() {
  const world = new World();
  world.init();
  const host = new CachingHost(world.share, "n1");
  const link = { lags: false, noQuorum: false };
  const n1 = await world.start("n1", { vfs: host, coordinator: lagging(world.coordinator.client(), link) });
  const n2 = await world.start("n2", { deferMs: DEFER_MS, delegateAfter: 2 });
  const [alice, bob] = [await TestClient.make(1).open(n1), await TestClient.make(2, "bob").open(n2)];
  const close = (client: TestClient, { handle }: v1.IOpenReply) =>
    client.must({ close: { handle: handle ?? null } }, { request: client.requestId() });
  const written = await alice.openFile("f", { createGuid: guidOf("written") });
  await alice.write(written, 0, "old");
  await close(alice, written);
  const open = await alice.openFile("f", { desiredAccess: 1 });
  for (let i = 0; i < 20; i++) assert.equal(await alice.read(open), "old");
  const bobOpens = (more: Partial<v1.IOpenRequest> = {}) =>
    bob.openFile("f", { createGuid: guidOf("bob"), ...more });
  return { world, n2, host, link, alice, bob, open, bobOpens, close };
}

describe("reads on storage whose page cache is not coherent", () => {
  it("come from the cache while nobody writes, also beside readers at another node and after a new open", async () => {
    const { host, alice, open, bobOpens, close } = await cachedAtOneNode();
    assert.equal(host.storageReads, 2);
    await bobOpens({ desiredAccess: 1 });
    await close(alice, open);
    const again = await alice.openFile("f", { createGuid: guidOf("again"), desiredAccess: 1 });
    for (let i = 0; i < 20; i++) assert.equal(await alice.read(again), "old");
    assert.equal(host.storageReads, 3);
  });

  it("go to the storage once the file is open for writing at their own node", async () => {
    const { host, alice, open } = await cachedAtOneNode();
    const writer = await alice.openFile("f", { createGuid: guidOf("writer") });
    const before = host.storageReads;
    for (let i = 0; i < 5; i++) for (const handle of [open, writer]) await alice.read(handle);
    assert.equal(host.storageReads - before, 10);
  });

  it("go to the storage when a writer at their own node was there first", async () => {
    const { world, host, alice, open, close } = await cachedAtOneNode();
    await close(alice, open);
    await alice.openFile("f", { createGuid: guidOf("writer") });
    // The node forgets the file, so only a query can tell of the writer.
    world.coordinator.resync();
    await quiet();
    const reader = await alice.openFile("f", { createGuid: guidOf("reader"), desiredAccess: 1 });
    const before = host.storageReads;
    for (let i = 0; i < 5; i++) await alice.read(reader);
    assert.equal(host.storageReads - before, 5);
  });

  it("go to the storage through a delegated handle that may write, of which the log knows nothing yet", async () => {
    const world = new World();
    world.init();
    const host = new CachingHost(world.share, "n1");
    const n1 = await world.start("n1", { vfs: host, deferMs: DEFER_MS, delegateAfter: 2 });
    const alice = await TestClient.make(1).open(n1);
    const { handle } = await alice.openFile("f");
    await alice.must({ close: { handle: handle ?? null } }, { request: alice.requestId() });
    const opens = (path: string) => alice.openFile(path, { ...PLAIN, handleId: guidOf(path) });
    for (const path of ["a", "b"]) await opens(path);
    await quiet();
    const { revision } = world.coordinator;
    const open = await opens("f");
    await alice.write(open, 0, "new");
    const before = host.storageReads;
    for (let i = 0; i < 5; i++) await alice.read(open);
    assert.deepEqual([host.storageReads - before, world.coordinator.revision], [5, revision]);
  });

  it("return the write of a POSIX handle at another node that was for reading at first", async () => {
    const { n2, alice, open } = await cachedAtOneNode();
    const carol = await new PosixClient(3).open(n2);
    await carol.openFile("f", { desiredAccess: 1 });
    assert.equal(await alice.read(open), "old");
    await carol.write(await carol.openFile("f"), 0, "new");
    assert.equal(await alice.read(open), "new");
  });

  for (const lags of [false, true])
    it(`return each write of another node${lags ? ", though this node has not applied its open yet" : ""}`, async () => {
      const { link, alice, bob, open, bobOpens } = await cachedAtOneNode();
      link.lags = lags;
      const theirs = await bobOpens();
      for (const text of ["one", "two", "six"]) {
        await bob.write(theirs, 0, text);
        assert.equal(await alice.read(open), text);
      }
    });

  it("return what another node wrote and closed, with size and time as before", async () => {
    const { alice, bob, open, bobOpens, close } = await cachedAtOneNode();
    await close(alice, open);
    const theirs = await bobOpens();
    await bob.write(theirs, 0, "new");
    await close(bob, theirs);
    const again = await alice.openFile("f", { createGuid: guidOf("again"), desiredAccess: 1 });
    for (let i = 0; i < 3; i++) assert.equal(await alice.read(again), "new");
  });

  it("return the writes of a handle whose open this node has missed", async () => {
    const { world, link, alice, bob, open, bobOpens } = await cachedAtOneNode();
    link.lags = true;
    const theirs = await bobOpens();
    world.coordinator.resync();
    for (const text of ["one", "two", "six"]) {
      await bob.write(theirs, 0, text);
      assert.equal(await alice.read(open), text);
    }
  });

  it("return a write under another node's delegation, of which the log knows nothing yet", async () => {
    const { world, link, alice, bob, open, close } = await cachedAtOneNode();
    await close(alice, open);
    const unlogged = await alice.openFile("f", { ...PLAIN, ...READING, inPassing: true });
    for (let i = 0; i < 3; i++) assert.equal(await alice.read(unlogged), "old");
    link.lags = true;
    const bobOpens = (path: string) => bob.openFile(path, { ...PLAIN, handleId: guidOf(path) });
    for (const path of ["a", "b"]) await bobOpens(path);
    await quiet();
    const { revision } = world.coordinator;
    await bob.write(await bobOpens("f"), 0, "new");
    assert.equal(world.coordinator.revision, revision);
    const reading = alice.read(unlogged);
    link.lags = false;
    assert.equal(await reading, "new");
  });

  it("go to the storage while the node cannot learn what is committed", async () => {
    const { link, alice, bob, open, bobOpens } = await cachedAtOneNode();
    link.lags = link.noQuorum = true;
    await bob.write(await bobOpens(), 0, "new");
    assert.equal(await alice.read(open), "new");
  });
});
