import assert from "node:assert/strict";
import type { MemoryFaults } from "../../src/testing/memory/memory-vfs.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { call, close, durable, plain } from "./delegated-world.js";
import { assertWaits, DEFER_MS, leased, PLAIN } from "./early-world.js";
import { syncedContent } from "./synced-content.js";
import { guidOf, quiet, TestClient, World } from "./world.js";

const PATH = "d/file";

async function started(continuouslyAvailable = true) {
  const world = new World();
  world.init();
  world.coordinator.apply({ defineShare: { share: { name: "demo", continuouslyAvailable, leaseMask: 7 } } });
  const storage = { syncs: 0, fault: (() => {}) as MemoryFaults };
  const faults: MemoryFaults = (operation, path, phase) => {
    if (phase === "after") return;
    if (operation === "sync" || operation === "syncDirectory") storage.syncs += 1;
    return storage.fault(operation, path, phase);
  };
  const n1 = await world.start("n1", { deferMs: DEFER_MS, delegateAfter: 2, faults });
  const alice = await TestClient.make(1).open(n1);
  await call(alice, { makeDirectory: { share: "demo", path: "d" } });
  const pass = async () => {
    world.time.advance(100);
    await quiet();
  };
  await pass();
  const syncsOf = async (work: () => Promise<unknown>) => {
    const before = storage.syncs;
    await work();
    return storage.syncs - before;
  };
  const failOnce = (failing: string, code: ErrorCode) => {
    storage.fault = (operation) => {
      if (operation !== failing) return;
      storage.fault = () => {};
      throw new HoldfastError(code, "the storage says no");
    };
  };
  return { world, n1, alice, storage, pass, syncsOf, failOnce };
}
type Started = Awaited<ReturnType<typeof started>>;

const HANDLES: Record<string, (at: Started) => Promise<v1.IOpenReply>> = {
  "non-durable": ({ alice }) => alice.openFile(PATH, { ...PLAIN, unrecorded: false }),
  sole: ({ alice }) => alice.openFile(PATH, PLAIN),
  delegated: async ({ alice, n1, pass }) => {
    for (const path of ["d/1", "d/2"]) await close(alice, await alice.openFile(path, plain()));
    await pass();
    const open = await alice.openFile(PATH, plain());
    const [handle] = n1.node.core.sessions.get(alice.info.sessionId ?? 0)?.handles.values() ?? [];
    assert.ok(handle?.commitState.delegated, "it was opened under a delegation");
    return open;
  },
  durable: ({ alice }) => alice.openFile(PATH, durable(PATH)),
  resilient: ({ alice }) => alice.openFile(PATH, leased(PATH, v1.HandleKind.RESILIENT)),
  persistent: ({ alice }) => alice.openFile(PATH, leased(PATH)),
};

/** Each follows a write of "text" that was flushed, and comes with the content that it leaves. */
const CHANGES: Record<string, [(handle: v1.IHandleId | null) => v1.IFileRequest, string]> = {
  write: [(handle) => ({ write: { handle, offset: 0, data: Buffer.from("n") } }), "next"],
  append: [(handle) => ({ write: { handle, append: true, data: Buffer.from("s") } }), "texts"],
  truncation: [(handle) => ({ setInfo: { handle, endOfFile: 2 } }), "te"],
  hole: [(handle) => ({ zero: { handle, offset: 1, length: 2 } }), "t\0\0t"],
  put: [
    (handle) => ({ put: { share: "demo", path: PATH, handle, size: 1, content: Buffer.from("p") } }),
    "p",
  ],
};

async function written(at: Started): Promise<v1.IOpenReply> {
  const open = await at.alice.openFile(PATH, PLAIN);
  await at.alice.write(open, 0, "text");
  return open;
}

const closing = ({ handle }: v1.IOpenReply) => ({ close: { handle: handle ?? null } });
const flushing = ({ handle }: v1.IOpenReply) => ({ flush: { handle: handle ?? null } });

describe("a close on a continuously available share (C12)", () => {
  for (const [kind, opening] of Object.entries(HANDLES)) {
    it(`leaves a new file on the storage: ${kind} handle`, async () => {
      const at = await started();
      const open = await opening(at);
      await at.alice.write(open, 0, "text");
      await close(at.alice, open);
      assert.equal(await syncedContent(at.world, PATH), "text");
    });

    it(`leaves every kind of change on the storage: ${kind} handle`, async () => {
      for (const [name, [change, content]] of Object.entries(CHANGES)) {
        const at = await started();
        const open = await opening(at);
        await at.alice.write(open, 0, "text");
        await at.alice.must(flushing(open));
        await call(at.alice, change(open.handle ?? null));
        await close(at.alice, open);
        assert.equal(await syncedContent(at.world, PATH), content, name);
      }
    });

    it(`makes no fsync after a flush, or without a write: ${kind} handle`, async () => {
      for (const writes of [true, false]) {
        const at = await started();
        const open = await opening(at);
        if (writes) await at.alice.write(open, 0, "text");
        if (writes) await at.alice.must(flushing(open));
        assert.equal(await at.syncsOf(() => close(at.alice, open)), 0);
      }
    });
  }

  it("makes no fsync for a handle whose writes are fsynced one by one", async () => {
    for (const request of [durable(PATH), leased(PATH)]) {
      const { alice, syncsOf } = await started();
      const open = await alice.openFile(PATH, request);
      await alice.write(open, 0, "text");
      assert.equal(await syncsOf(() => close(alice, open)), 0);
    }
  });

  it("makes none after the write time was set, which fsyncs", async () => {
    const at = await started();
    const open = await written(at);
    await call(at.alice, { setInfo: { handle: open.handle ?? null, modifiedMs: 1e12 } });
    assert.equal(await at.syncsOf(() => close(at.alice, open)), 0);
    assert.equal(await syncedContent(at.world, PATH), "text");
  });

  it("covers a write that ended during a flush", async () => {
    const at = await started();
    const open = await written(at);
    let release = () => {};
    at.storage.fault = (operation) =>
      operation === "syncDirectory" ? new Promise((resolve) => (release = resolve)) : undefined;
    const flush = at.alice.must(flushing(open));
    await assertWaits(flush);
    await at.alice.write(open, 0, "n");
    release();
    await flush;
    await close(at.alice, open);
    assert.equal(await syncedContent(at.world, PATH), "next");
  });

  it("holds for the handles that end with their session", async () => {
    const at = await started();
    await written(at);
    await call(at.alice, { closeSession: {} });
    assert.equal(await syncedContent(at.world, PATH), "text");
  });

  it("holds for content that is staged or copied, and then put", async () => {
    const { world, alice } = await started();
    const [file, copy] = [PATH, "d/copy"].map((path) => ({ share: "demo", path, staged: guidOf(path) }));
    await alice.must({ stage: { ...file, data: Buffer.from("text") } });
    await call(alice, { put: { ...file, size: 4 } });
    const source = await alice.openFile(PATH, { ...PLAIN, desiredAccess: access.readData });
    await alice.must({ stage: { ...copy, copy: source.handle ?? null } });
    await call(alice, { put: { ...copy, size: 4 } });
    for (const path of [PATH, "d/copy"]) assert.equal(await syncedContent(world, path), "text");
  });

  for (const [cause, code] of [
    [ErrorCode.DISK_FULL, ErrorCode.DISK_FULL],
    [ErrorCode.STORAGE_FAILED, ErrorCode.STORAGE_FAILED],
    [ErrorCode.FILE_NOT_AVAILABLE, ErrorCode.STORAGE_FAILED],
    [ErrorCode.LEASE_LOST, ErrorCode.STORAGE_FAILED],
  ] as const)
    it(`fails if its fsync gets ${ErrorCode[cause]}; the handle closes, and no repeat succeeds`, async () => {
      const at = await started();
      const open = await written(at);
      at.failOnce("sync", cause);
      const request = at.alice.requestId();
      await at.alice.refused(code, closing(open), { request });
      await at.alice.refused(code === ErrorCode.DISK_FULL ? ErrorCode.FILE_CLOSED : code, closing(open), {
        request,
        replay: true,
      });
      await at.alice.openFile(PATH, { ...PLAIN, shareMode: {} });
    });

  it("fails after a failed flush, although the next fsync succeeds", async () => {
    const at = await started();
    const open = await written(at);
    at.failOnce("sync", ErrorCode.DISK_FULL);
    for (const request of [flushing(open), flushing(open), closing(open)])
      await at.alice.refused(ErrorCode.DISK_FULL, request, { request: at.alice.requestId() });
  });

  it("fails if the descriptor went stale with writes that were not fsynced", async () => {
    const at = await started();
    const open = await written(at);
    at.failOnce("read", ErrorCode.FILE_NOT_AVAILABLE);
    await at.alice.refused(ErrorCode.SHARE_UNAVAILABLE, { read: { handle: open.handle ?? null, length: 1 } });
    await at.alice.refused(ErrorCode.STORAGE_FAILED, closing(open), { request: at.alice.requestId() });
  });

  it("is not acknowledged by the next owner if the node dies during the fsync", async () => {
    const at = await started();
    const n2 = await at.world.start("n2");
    const open = await written(at);
    await at.pass();
    at.storage.fault = (operation) => (operation === "sync" ? new Promise(() => {}) : undefined);
    const request = at.alice.requestId();
    await assertWaits(at.alice.ask(closing(open), { request }));
    at.world.kill(at.n1);
    await at.alice.resume(n2);
    await at.alice.refused(ErrorCode.FILE_CLOSED, closing(open), { request, replay: true });
  });
});

describe("a flush is for the file", () => {
  const other = (kind: v1.HandleKind) => ({ ...leased("other", kind), lease: null });

  for (const kind of [v1.HandleKind.PERSISTENT, v1.HandleKind.RESILIENT])
    it(`syncs what another handle has written, and the new name: ${v1.HandleKind[kind]}`, async () => {
      const at = await started();
      await written(at);
      await at.alice.must(flushing(await at.alice.openFile(PATH, other(kind))));
      assert.equal(await syncedContent(at.world, PATH), "text");
    });

  it("syncs what a handle has left that was closed without an fsync", async () => {
    const at = await started(false);
    await close(at.alice, await written(at));
    await at.alice.must(flushing(await at.alice.openFile(PATH, other(v1.HandleKind.RESILIENT))));
    assert.equal(await syncedContent(at.world, PATH), "text");
  });

  it("fails the close of the handle that wrote, if the storage has told the other of the loss", async () => {
    const at = await started();
    const writer = await written(at);
    const flusher = await at.alice.openFile(PATH, other(v1.HandleKind.PERSISTENT));
    at.failOnce("sync", ErrorCode.DISK_FULL);
    await at.alice.refused(ErrorCode.DISK_FULL, flushing(flusher));
    await at.alice.refused(ErrorCode.DISK_FULL, closing(writer), { request: at.alice.requestId() });
    await close(at.alice, flusher);
  });
});

describe("a close on another share", () => {
  it("makes no fsync", async () => {
    for (const request of [PLAIN, durable(PATH)]) {
      const { alice, syncsOf } = await started(false);
      const open = await alice.openFile(PATH, request);
      await alice.write(open, 0, "text");
      assert.equal(await syncsOf(() => close(alice, open)), 0);
    }
  });
});
