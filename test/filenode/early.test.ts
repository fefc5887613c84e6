import assert from "node:assert/strict";
import type { CoordinatorClient } from "../../src/coordinator/api.js";
import { filenodeLimits } from "../../src/filenode/options.js";
import { access } from "../../src/wire/access.js";
import { Attribute } from "../../src/wire/attributes.js";
import { ErrorCode, errorDetail } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { assertWaits, DEFER_MS, earlyWorld, leased, PLAIN, READING, SteppedLog } from "./early-world.js";
import { guidOf, quiet, TestClient, World } from "./world.js";

const share = "demo";
const { DURABLE } = v1.HandleKind;

function call(client: TestClient, request: v1.IFileRequest): Promise<v1.IFileResponse> {
  return client.must(request, { request: client.requestId() });
}

const close = (client: TestClient, { handle }: v1.IOpenReply) =>
  call(client, { close: { handle: handle ?? null } });

describe("awaited rounds of the log", () => {
  let log: SteppedLog;
  let w: Awaited<ReturnType<typeof earlyWorld>>;
  let open: v1.IOpenReply;

  beforeEach(async () => {
    log = new SteppedLog();
    w = await earlyWorld(log.through);
    await close(w.alice, await w.alice.openFile("old"));
    await w.flush();
    log.entries = 0;
  });

  const opening = (path: string, more: Partial<v1.IOpenRequest>) =>
    log.rounds(async () => (open = await w.alice.openFile(path, more)));
  const rounds = (request: v1.IFileRequest) => log.rounds(() => call(w.alice, request));
  const closing = () => log.rounds(() => close(w.alice, open));
  const handle = () => open.handle ?? null;

  it("persistent create with a lease, write, close: one, none, one, in two entries", async () => {
    assert.equal(await opening("f", leased("f")), 1);
    assert.deepEqual([open.kind, open.lease?.state], [v1.HandleKind.PERSISTENT, 7]);
    assert.equal(await log.rounds(() => w.alice.write(open, 0, "text")), 0);
    assert.equal(await closing(), 1);
    await w.flush();
    assert.equal(log.entries, 2);
  });

  it("the first write of a persistent handle: one, unless the outcome of its create is unsent", async () => {
    const writing = () => log.rounds(() => w.alice.write(open, 0, "text"));
    await opening("f", leased("f"));
    await w.flush();
    assert.equal(await writing(), 1);
    await opening("old", leased("again"));
    const existing = open;
    await opening("g", leased("g"));
    open = existing;
    assert.equal(await writing(), 1, "the outcome is that of another handle");
    await opening("h", leased("h"));
    const besideOutcome = () => {
      w.world.time.advance(DEFER_MS);
      return w.alice.write(open, 0, "text");
    };
    assert.equal(await log.rounds(besideOutcome), 1, "the outcome is in flight, in an entry of its own");
  });

  it("the first read of a persistent handle: none, unless the handle may write", async () => {
    const reading = () => log.rounds(() => w.alice.read(open));
    await opening("old", { ...leased("again"), ...READING });
    assert.deepEqual([await reading(), await closing()], [0, 1]);
    assert.equal(log.entries, 2);
    await opening("old", leased("for writing"));
    assert.equal(await reading(), 1);
    await closing();
    await opening("old", { ...leased("recorded"), ...READING, unrecorded: false });
    assert.equal(await reading(), 1, "its client may look the handle up in the state");
  });

  it("a session's second open of a file: one, and its first handle is not sole any more", async () => {
    await opening("old", PLAIN);
    const first = open;
    assert.equal(await opening("old", PLAIN), 1);
    assert.equal(log.entries, 2);
    open = first;
    assert.equal(await closing(), 1);
  });

  it("plain create, write, close: one round and one entry a file", async () => {
    for (const name of ["1", "2", "3"]) {
      assert.equal(await opening(name, PLAIN), 1);
      assert.equal(await log.rounds(() => w.alice.write(open, 0, "text")), 0);
      assert.equal(await closing(), 0);
    }
    assert.equal(log.entries, 3);
  });

  it("open and close of a durable handle with a lease: one and none", async () => {
    assert.deepEqual([await opening("old", leased("again", DURABLE)), await closing()], [1, 0]);
    assert.equal(open.kind, DURABLE);
  });

  it("mkdir by create and close: one and none", async () => {
    assert.deepEqual([await opening("d", { ...PLAIN, wantDirectory: true }), await closing()], [1, 0]);
  });

  it("open, rename, close: one, one, none", async () => {
    assert.equal(await opening("old", PLAIN), 1);
    assert.equal(await rounds({ rename: { handle: handle(), targetPath: "new" } }), 1);
    assert.equal((await call(w.alice, { stat: { handle: handle() } })).stat?.info?.path, "new");
    assert.equal(await closing(), 0);
  });

  it("open, set delete pending, close: one, none, one", async () => {
    assert.equal(await opening("old", PLAIN), 1);
    assert.equal(await rounds({ setInfo: { handle: handle(), deleteOnClose: true } }), 0);
    assert.equal(await closing(), 1);
    assert.equal(await w.n2.vfs.stat("old"), null);
  });

  it("the same on a persistent handle: one each", async () => {
    assert.equal(await opening("old", leased("again")), 1);
    assert.equal(await rounds({ setInfo: { handle: handle(), deleteOnClose: true } }), 1);
    assert.equal(await closing(), 1);
  });

  it("mkdir, rename and remove by path: one each", async () => {
    assert.equal(await rounds({ makeDirectory: { share, path: "d" } }), 1);
    assert.equal(await rounds({ rename: { share, path: "old", targetPath: "d/new" } }), 1);
    await w.flush();
    assert.equal(await rounds({ remove: { share, path: "d/new" } }), 1);
  });

  it("two where the outcome breaks another client's directory lease, one where it is the client's own", async () => {
    const directory = { ...READING, ...leased("root"), wantDirectory: true };
    await w.bob.openFile("", directory);
    assert.equal(await opening("f", PLAIN), 2);
    assert.equal(w.bob.notices.filter(({ leaseBreak }) => leaseBreak).length, 1);
    await call(w.alice, { makeDirectory: { share, path: "d" } });
    await w.alice.openFile("d", { ...directory, ...leased("d") });
    const { lease, ...rest } = leased("d/f");
    assert.equal(await opening("d/f", { ...rest, lease: { ...lease, parentKey: guidOf("lease d") } }), 1);
  });

  it("an overwrite waits for its outcome, and so does the close of a handle with a lock", async () => {
    assert.equal(await opening("old", { ...PLAIN, disposition: v1.Disposition.OVERWRITE }), 2);
    await opening("f", PLAIN);
    await call(w.alice, { lock: { handle: handle(), elements: [{ length: 1, exclusive: true }] } });
    assert.equal(await closing(), 1);
  });

  it("a close waits once the session has deferred as many commands as it may", async () => {
    const opens: v1.IOpenReply[] = [];
    for (let n = 0; n <= filenodeLimits.deferredPerSessionMax; n++)
      opens.push(await w.alice.openFile(`${n}`, PLAIN));
    await w.flush();
    const counts: number[] = [];
    for (open of opens) counts.push(await closing());
    assert.deepEqual(counts, [...opens.slice(1).map(() => 0), 1]);
  });

  it("so does the first read of a persistent handle", async () => {
    const opens: v1.IOpenReply[] = [];
    for (let n = 0; n <= filenodeLimits.deferredPerSessionMax; n++)
      opens.push(await w.alice.openFile("old", { ...leased(`${n}`), ...READING, lease: null }));
    await w.flush();
    const counts: number[] = [];
    for (const each of opens) counts.push(await log.rounds(() => w.alice.read(each)));
    assert.deepEqual(counts, [...opens.slice(1).map(() => 0), 1]);
  });
});

describe("a share without continuous availability", () => {
  async function syncsOf(continuouslyAvailable: boolean) {
    const world = new World();
    world.init();
    world.coordinator.apply({ defineShare: { share: { name: share, continuouslyAvailable } } });
    let syncs = 0;
    const node = await world.start("n1", {
      faults: (operation, _path, phase) =>
        void (operation.startsWith("sync") && phase === "before" && syncs++),
    });
    const alice = await TestClient.make(1).open(node);
    const open = await alice.openFile("f", leased("f"));
    await alice.write(open, 0, "text");
    const beforeFlush = syncs;
    await alice.must({ flush: { handle: open.handle ?? null } });
    return { kind: open.kind, beforeFlush, byFlush: syncs - beforeFlush };
  }

  it("grants a durable handle, whose file and name are synced only by a flush", async () => {
    assert.deepEqual(await syncsOf(false), { kind: DURABLE, beforeFlush: 0, byFlush: 2 });
    assert.deepEqual(await syncsOf(true), { kind: v1.HandleKind.PERSISTENT, beforeFlush: 3, byFlush: 1 });
  });
});

describe("a response before its last command is committed", () => {
  it("another node's read without a handle waits for a new file's lease", async () => {
    const { alice, bob } = await earlyWorld();
    await alice.openFile("f", leased("f"));
    await assertWaits(bob.openFile("f", { ...PLAIN, ...READING, inPassing: true }));
    const { fetched } = await bob.must({ fetch: { share, path: "f" } });
    assert.ok(!fetched?.whole);
  });

  it("another node finds the new name in another case", async () => {
    const { alice, bob, flush } = await earlyWorld();
    const asked = { stat: { share, path: "NAME", ignoreCase: true } };
    await bob.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, asked);
    await alice.openFile("name", PLAIN);
    assert.equal((await bob.must(asked)).stat?.info?.path, "name");
    await flush();
  });

  it("the lookup of a missing name is told only of the effects in, at and above its directory", async () => {
    const { world, n1, alice } = await earlyWorld();
    for (const path of ["a", "a/from", "b", "bb"]) await n1.vfs.makeDirectory(path);
    await alice.must(
      { rename: { share, path: "a/from", targetPath: "b/to" } },
      { request: alice.requestId() },
    );
    const count = async (effects: v1.IEffectsQuery) =>
      (await world.coordinator.client().query({ stale: true, effects })).effects?.length;
    for (const directory of ["a", "a/from", "b", "b/to", "b/to/below"])
      assert.equal(await count({ share, directory }), 1, directory);
    for (const directory of ["", "bb", "b/too"])
      assert.equal(await count({ share, directory }), 0, directory);
    assert.deepEqual([await count({ share: "other", directory: "a" }), await count({})], [0, 1]);
  });

  it("the response to a create has the attributes that it has set", async () => {
    const { alice } = await earlyWorld();
    const fileAttributes = Attribute.HIDDEN;
    assert.equal((await alice.openFile("f", { ...PLAIN, fileAttributes })).info?.attributes, fileAttributes);
  });

  it("a new file has one link", async () => {
    const { alice } = await earlyWorld();
    assert.equal((await alice.openFile("f", leased("f"))).info?.linkCount, 1);
  });

  it("a persistent handle is reclaimed after its node has died, with the lease that was promised", async () => {
    const { world, n1, n2, alice } = await earlyWorld();
    const open = await alice.openFile("f", leased("f"));
    assert.equal([...world.coordinator.state.effects()].length, 1);
    world.coordinator.apply({
      defineShare: { share: { name: share, continuouslyAvailable: true, leaseMask: 1 } },
    });
    const again = await TestClient.make(1).open(n2);
    const { createGuid = null, lease = null } = leased("f");
    const reconnect = { handleId: open.handle?.persistent ?? null, createGuid, lease, persistent: true };
    await again.refused(ErrorCode.NOT_READY, { reconnect });
    world.kill(n1);
    await quiet();
    const { open: back } = await again.must({ reconnect });
    assert.deepEqual([back?.lease, back?.info?.fileId], [open.lease, open.info?.fileId]);
  });

  it("a write that was acknowledged before the outcome of its create survives the node", async () => {
    const { world, n1, n2, alice } = await earlyWorld();
    const open = await alice.openFile("f", leased("f"));
    await alice.write(open, 0, "text");
    assert.equal([...world.coordinator.state.effects()].length, 1);
    world.kill(n1);
    await alice.resume(n2);
    const { createGuid = null, lease = null } = leased("f");
    const reconnect = { handleId: open.handle?.persistent ?? null, createGuid, lease, persistent: true };
    assert.equal(await alice.read((await alice.must({ reconnect })).open ?? {}), "text");
  });

  it("a create cannot be replayed after a use that is still deferred", async () => {
    const { alice, flush } = await earlyWorld();
    const create = alice.openRequest("f", { ...leased("f"), desiredAccess: access.readData });
    const { open } = await alice.must(create);
    await flush();
    await alice.read(open ?? {});
    assert.equal((await alice.ask(create, { replay: true })).error?.code, ErrorCode.FILE_NOT_AVAILABLE);
  });

  it("the repeat of a create gets the same response, at the same node and at the next", async () => {
    for (const dies of [false, true]) {
      const { world, n1, n2, alice } = await earlyWorld();
      const create = alice.openRequest("f", { ...leased("f"), disposition: v1.Disposition.CREATE });
      const request = alice.requestId();
      const { open } = await alice.must(create, { request });
      if (dies) {
        world.kill(n1);
        await alice.resume(n2);
      }
      const { open: again } = await alice.must(create, { request, replay: true });
      assert.deepEqual(
        [again?.handle?.persistent, again?.createAction, again?.kind, again?.lease],
        [open?.handle?.persistent, open?.createAction, open?.kind, open?.lease],
      );
    }
  });

  it("a handle that is not persistent ends with its node, and deletes nothing", async () => {
    const { world, n1, alice, bob } = await earlyWorld();
    await alice.write(await alice.openFile("f", { ...PLAIN, deleteOnClose: true, shareMode: {} }), 0, "text");
    world.kill(n1);
    await quiet();
    assert.equal(await bob.read(await bob.openFile("f", READING)), "text");
  });

  it("a directory is not opened for deletion until the outcomes inside it are committed", async () => {
    const { alice, bob, flush } = await earlyWorld();
    await call(alice, { makeDirectory: { share, path: "d" } });
    await close(alice, await alice.openFile("d/f"));
    await call(alice, { remove: { share, path: "d/f" } });
    const opened = bob.openFile("d", { ...PLAIN, ...READING, desiredAccess: access.delete });
    await assertWaits(opened);
    await flush();
    await opened;
  });

  it("a delete pending shows in the handle's own file information", async () => {
    const { alice } = await earlyWorld();
    const handle = (await alice.openFile("f", PLAIN)).handle ?? null;
    await call(alice, { setInfo: { handle, deleteOnClose: true } });
    assert.equal((await alice.must({ stat: { handle } })).stat?.info?.deletePending, true);
  });

  it("a recall whose event was lost is found in the state", async () => {
    let deaf = false;
    const { world, alice, bob, flush } = await earlyWorld((inner) => ({
      ...inner,
      watch: (node, listener) =>
        inner.watch(node, {
          onResync: (revision) => listener.onResync(revision),
          onEvents: (events) => (deaf ? undefined : listener.onEvents(events)),
        }),
    }));
    await alice.openFile("f", PLAIN);
    await flush();
    deaf = true;
    const opened = bob.openFile("f", READING);
    await assertWaits(opened);
    deaf = false;
    world.coordinator.resync();
    await opened;
  });

  it("deferred commands stay in order when their entry is lost or overtaken", async () => {
    let outcome: "lost" | "late" | "" = "";
    const late: (() => void)[] = [];
    const unreliable = (inner: CoordinatorClient): CoordinatorClient => ({
      ...inner,
      execute: async (command, deadlineMs, take) => {
        if (outcome === "lost") return { error: errorDetail(ErrorCode.NO_QUORUM, "no leader") };
        if (outcome === "late") await new Promise<void>((go) => late.push(go));
        return inner.execute(command, deadlineMs, take);
      },
    });
    for (const first of ["lost", "late"] as const) {
      const { world, n2, alice, flush } = await earlyWorld(unreliable);
      const open = await alice.openFile("f", PLAIN);
      const handle = open.handle ?? null;
      await call(alice, { setInfo: { handle, deleteOnClose: true } });
      outcome = first;
      await flush();
      outcome = "";
      await call(alice, { setInfo: { handle, deleteOnClose: false } });
      for (const go of late.splice(0)) go();
      await quiet();
      await close(alice, open);
      await flush();
      assert.notEqual(await n2.vfs.stat("f"), null);
      assert.deepEqual([...world.coordinator.state.effects()], []);
    }
  });
});

describe("a sole handle and another session of the same node", () => {
  it("is released by its own session alone", async () => {
    const releasedBy: unknown[] = [];
    const { n1, alice } = await earlyWorld((inner) => ({
      ...inner,
      execute(command, ...more) {
        for (const { useHandle } of command.batch?.commands ?? [command])
          if (useHandle?.release) releasedBy.push(useHandle.fence?.sessionId);
        return inner.execute(command, ...more);
      },
    }));
    await close(alice, await alice.openFile("f"));
    await alice.openFile("f", PLAIN);
    const carol = await TestClient.make(3, "carol").open(n1);
    await carol.openFile("f", PLAIN);
    assert.deepEqual(releasedBy, [alice.info.sessionId]);
  });
});
