import assert from "node:assert/strict";
import type { MemoryOperation } from "../../src/testing/memory/memory-vfs.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { HeldCommands } from "./held-commands.js";
import { guidOf, quiet, TestClient, type TestNode, World } from "./world.js";

const RWH = 7;
const KEY = guidOf("alice's lease");
const CACHED = "first\n";
const OWN = { createGuid: guidOf("bob's create") };

describe("a call that meets writes which another client has cached", () => {
  let world: World;
  let alice: TestClient;
  let bob: TestClient;
  let n1: TestNode;
  let n2: TestNode;
  let cached: v1.IOpenReply;
  let opens: HeldCommands;
  let fault: (operation: MemoryOperation, path: string) => Promise<void> | void;

  beforeEach(async () => {
    world = new World();
    world.init();
    fault = () => {};
    opens = new HeldCommands(world.coordinator.client(), "openHandle");
    n1 = await world.start("n1");
    n2 = await world.start("n2", {
      coordinator: opens.coordinator,
      faults: (operation, path, phase) => (phase === "before" ? fault(operation, path) : undefined),
    });
    alice = await TestClient.make(1).open(n1);
    bob = await TestClient.make(2, "bob").open(n2);
    cached = await alice.openFile("f", { lease: { key: KEY, state: RWH, version: 2 } });
    assert.equal(cached.lease?.state, RWH);
  });

  const content = () => Buffer.from(world.share.root.names?.get("f")?.data ?? []).toString();
  const close = () => alice.must({ close: { handle: cached.handle ?? null } });

  /** Alice gets the lease break, flushes and acknowledges. */
  async function flushAtBreak(): Promise<void> {
    await quiet();
    const told = alice.notices.at(-1)?.leaseBreak;
    assert.ok(told?.ackRequired);
    await alice.write(cached, 0, CACHED);
    await alice.must({ ackLease: { key: KEY, state: told.breakTo ?? 0 } });
  }

  it("open: has size and time of after the lease break", async () => {
    const opening = bob.openFile("f", OWN);
    await quiet();
    await n1.vfs.setAttributes("f", { modifiedMs: 5_000 });
    await flushAtBreak();
    const { info } = await opening;
    assert.deepEqual([info?.size, info?.modifiedMs], [CACHED.length, (await n1.vfs.stat("f"))?.modifiedMs]);
  });

  it("open: has the size of a flush and a close that came before it, with no break at all", async () => {
    const release = opens.hold();
    const opening = bob.openFile("f", OWN);
    await quiet();
    await alice.write(cached, 0, CACHED);
    await close();
    release();
    assert.equal((await opening).info?.size, CACHED.length);
  });

  it("open: finds the file when it is renamed between the grant and the answer", async () => {
    const release = opens.holdResponses();
    const opening = bob.openFile("f", OWN);
    await flushAtBreak();
    await alice.must({ rename: { handle: cached.handle ?? null, targetPath: "g" } });
    release();
    assert.equal((await opening).info?.size, CACHED.length);
  });

  it("open for attributes: its replay describes its own file, not the one that has the name now", async () => {
    const request = bob.openRequest("f", { ...OWN, desiredAccess: access.readAttributes });
    const first = await bob.must(request);
    await alice.must({ rename: { handle: cached.handle ?? null, targetPath: "g" } });
    await n1.vfs.create("f");
    const again = await bob.must(request, { replay: true });
    assert.equal(again.open?.info?.fileId, first.open?.info?.fileId);
  });

  it("unlogged read: has the size of a flush and a close that came before its look at the state", async () => {
    const inner = world.coordinator.client();
    const n3 = await world.start("n3", {
      coordinator: {
        ...inner,
        query: async (query) => {
          if (query.file && content() === "") await alice.write(cached, 0, CACHED).then(close);
          return inner.query(query);
        },
      },
    });
    const carol = await TestClient.make(3).open(n3);
    const read = { inPassing: true, desiredAccess: access.readData, createGuid: null };
    assert.equal((await carol.openFile("f", read)).info?.size, CACHED.length);
  });

  it("overwrite: truncates what was flushed, also when its node dies before it has", async () => {
    fault = (operation) => (operation === "truncate" ? new Promise(() => {}) : undefined);
    const overwrite = bob.openRequest("f", { ...OWN, disposition: v1.Disposition.OVERWRITE });
    const request = bob.requestId();
    void bob.ask(overwrite, { request });
    await flushAtBreak();
    await quiet();
    world.kill(n2);
    await quiet();
    await bob.resume(n1);
    const { open } = await bob.must(overwrite, { request, replay: true });
    assert.deepEqual([open?.createAction, open?.info?.size], [v1.CreateAction.OVERWRITTEN, 0]);
    assert.equal(content(), "");
  });

  it("put: leaves what was flushed when it finds no space", async () => {
    const data = Buffer.from("a longer content");
    fault = (operation, path) => {
      if (operation === "write" && path === "f") throw new HoldfastError(ErrorCode.DISK_FULL, "no space");
    };
    const put = { share: "demo", path: "f", content: data, size: data.length };
    const putting = bob.refused(ErrorCode.DISK_FULL, { put }, { request: bob.requestId() });
    await flushAtBreak();
    await putting;
    assert.equal(content(), CACHED);
  });

  it("append: goes behind what was flushed", async () => {
    const opening = bob.openFile("f", OWN);
    await flushAtBreak();
    const handle = (await opening).handle ?? null;
    await bob.must({ write: { handle, append: true, data: Buffer.from("second\n") } });
    assert.equal(content(), `${CACHED}second\n`);
  });

  it("delete of a directory: is refused when a file was made in it during the lease break", async () => {
    const key = guidOf("directory");
    await alice.openFile("d", { wantDirectory: true, lease: { key, state: 3, version: 2 } });
    const handle = (await bob.openFile("d", { ...OWN, wantDirectory: true })).handle ?? null;
    const deleting = bob.refused(ErrorCode.DIRECTORY_NOT_EMPTY, { setInfo: { handle, deleteOnClose: true } });
    await quiet();
    await alice.openFile("d/new");
    await alice.must({ ackLease: { key, state: 0 } });
    await deleting;
    assert.equal((await bob.must({ stat: { handle } })).stat?.info?.deletePending, false);
  });

  for (const code of [ErrorCode.FILE_NOT_AVAILABLE, ErrorCode.STORAGE_FAILED, ErrorCode.LEASE_LOST])
    it(`reconnect: is to be sent again after ${ErrorCode[code]} from the storage, and keeps its handle`, async () => {
      alice.hangUp();
      await quiet();
      const back = await TestClient.make(1).open(n2);
      const handleId = cached.handle?.persistent ?? null;
      const lease = { key: KEY, version: 2 };
      const reconnect = { handleId, createGuid: guidOf("f"), persistent: true, lease };
      const request = back.requestId();
      fault = () => Promise.reject(new HoldfastError(code, "the mount has failed"));
      const told = code === ErrorCode.LEASE_LOST ? code : ErrorCode.SHARE_UNAVAILABLE;
      await back.refused(told, { reconnect }, { request });
      fault = () => {};
      const { open } = await back.must({ reconnect }, { request, replay: true });
      await back.write(open ?? {}, 0, CACHED);
    });
});
