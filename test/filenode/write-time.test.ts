import assert from "node:assert/strict";
import type { ShareChange } from "../../src/filenode/api.js";
import { filenodeLimits } from "../../src/filenode/options.js";
import type { MemoryFaults } from "../../src/testing/memory/memory-vfs.js";
import { access } from "../../src/wire/access.js";
import { Attribute } from "../../src/wire/attributes.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { DEFER_MS, leased, PLAIN, READING, SteppedLog } from "./early-world.js";
import { guidOf, quiet, TestClient, World } from "./world.js";

const TIME = { modified: { ms: 1_000, ticks: 7 } };

/** Alice at n1 has created d/f with a persistent handle, and written to it. Bob is at n2. */
async function written() {
  const world = new World();
  world.init();
  const log = new SteppedLog();
  const storage: { faults: MemoryFaults } = { faults: () => {} };
  const n1 = await world.start("n1", {
    deferMs: DEFER_MS,
    coordinator: log.through(world.coordinator.client()),
    faults: (...operation) => storage.faults(...operation),
  });
  const n2 = await world.start("n2");
  const alice = await TestClient.make(1).open(n1);
  const bob = await TestClient.make(2, "bob").open(n2);
  await n1.vfs.makeDirectory("d");
  const open = await alice.openFile("d/f", leased("f"));
  await alice.write(open, 0, "text");
  const flush = async () => {
    world.time.advance(DEFER_MS);
    await quiet();
  };
  await flush();
  const setting = (basic: v1.IBasicInfo, { handle } = open) => ({
    setInfo: { handle: handle ?? null, basic },
  });
  const set = (basic: v1.IBasicInfo, through = open, replay = false) =>
    log.rounds(() => alice.must(setting(basic, through), { request: alice.requestId(), replay }));
  const seen = async () => (await bob.must({ stat: { share: "demo", path: "d/f" } })).stat?.info ?? {};
  const cacheListing = () =>
    bob.openFile("d", { ...READING, lease: { key: guidOf("d"), state: 3, version: 2 } });
  const breaks = () => bob.notices.filter(({ leaseBreak }) => leaseBreak).length;
  return { world, n1, n2, alice, open, storage, flush, setting, set, seen, cacheListing, breaks };
}

describe("the last write time, set through a handle that writes", () => {
  it("waits for no commit, and is fsynced before the response", async () => {
    const w = await written();
    const operations: string[] = [];
    w.storage.faults = (operation, path, phase) => {
      if (phase === "after" && path === "d/f" && operation !== "stat") operations.push(operation);
    };
    assert.equal(await w.set({ ...TIME, accessed: { ms: 5 } }), 0);
    const { modifiedMs, modifiedTicks } = await w.seen();
    assert.deepEqual([modifiedMs, modifiedTicks, operations], [1_000, 7, ["setAttributes", "sync"]]);
  });

  it("reaches the watchers of each node with the next entry", async () => {
    const w = await written();
    const changes: (ShareChange | null)[] = [];
    for (const { node } of [w.n1, w.n2]) node.onChange((change) => changes.push(change));
    await w.set(TIME);
    await w.flush();
    assert.deepEqual(
      changes.map((change) => `${change?.action} ${change?.path}`),
      ["modified d/f", "modified d/f"],
    );
  });

  it("waits for one commit, which breaks another client's lease of the directory", async () => {
    const w = await written();
    await w.cacheListing();
    assert.deepEqual([await w.set(TIME), w.breaks()], [1, 1]);
  });

  it("does not wait for the lease that the handle names as its parent", async () => {
    const w = await written();
    const lease = { key: guidOf("d"), state: 3, version: 2 };
    await w.alice.openFile("d", { ...PLAIN, ...READING, lease });
    const child = { key: guidOf("g"), parentKey: lease.key, state: 7, version: 2 };
    assert.equal(await w.set(TIME, await w.alice.openFile("d/g", { ...PLAIN, lease: child })), 0);
    await w.flush();
    assert.deepEqual(w.alice.notices, []);
  });

  it("survives a failover that loses its entry, and the close breaks a lease that the node had missed", async () => {
    const w = await written();
    await w.set(TIME);
    w.n1.node.core.deferred.stop();
    await w.cacheListing();
    w.world.kill(w.n1);
    await w.alice.resume(w.n2);
    const { createGuid = null, lease = null } = leased("f");
    const reconnect = { handleId: w.open.handle?.persistent ?? null, createGuid, lease, persistent: true };
    const { open } = await w.alice.must({ reconnect });
    assert.deepEqual([open?.info?.modifiedMs, w.breaks()], [1_000, 0]);
    await w.alice.must({ close: { handle: open?.handle ?? null } });
    await quiet();
    assert.equal(w.breaks(), 1);
  });

  it("waits for the first use of a persistent handle, without which its expiry would break no lease", async () => {
    const w = await written();
    await w.n1.vfs.create("d/old");
    const old = await w.alice.openFile("d/old", leased("old"));
    assert.deepEqual([await w.set(TIME, old), await w.set(TIME, old)], [1, 0]);
  });

  it("waits for one commit while too many commands are deferred", async () => {
    const w = await written();
    for (let n = 0; n < filenodeLimits.deferredPerSessionMax; n++) assert.equal(await w.set(TIME), 0);
    assert.equal(await w.set(TIME), 1);
  });

  it("is not set without the node lease", async () => {
    const w = await written();
    await w.n1.vfs.create("d/old");
    const old = await w.alice.openFile("d/old", PLAIN);
    w.storage.faults = (operation) => void (w.n1.lease.held &&= operation !== "open");
    await w.alice.refused(ErrorCode.LEASE_LOST, w.setting(TIME, old));
    assert.notEqual((await w.n2.vfs.stat("d/old"))?.modifiedMs, 1_000);
  });

  it("sets the archive attribute again", async () => {
    const w = await written();
    await w.set({ attributes: Attribute.HIDDEN, archived: true });
    assert.equal((await w.seen()).archived, true);
    await w.set(TIME);
    assert.ok(!(await w.seen()).archived);
  });

  describe("takes an intent and an outcome", () => {
    it("with attributes or a creation time, and for the access time alone", async () => {
      const w = await written();
      for (const more of [{ attributes: Attribute.HIDDEN }, { created: { ms: 9 } }, { modified: null }])
        assert.equal(await w.set({ ...TIME, accessed: { ms: 5 }, ...more }), 2);
    });

    it("without write access, for a client that relies on stored responses, and for a directory", async () => {
      const w = await written();
      for (const [path, more] of Object.entries({
        a: { ...PLAIN, desiredAccess: access.writeAttributes },
        b: { ...PLAIN, unrecorded: false },
        c: { ...PLAIN, wantDirectory: true },
      }))
        assert.equal(await w.set(TIME, await w.alice.openFile(path, more)), 2);
    });

    it("for a replay, and after a request of the handle has failed", async () => {
      const w = await written();
      assert.equal(await w.set(TIME, w.open, true), 2);
      await w.alice.refused(ErrorCode.INVALID_PARAMETER, w.setting({ modified: { ticks: 10_000 } }));
      assert.equal(await w.set(TIME), 2);
    });

    it("where the storage denies it through the descriptor", async () => {
      const w = await written();
      let denials = 1;
      w.storage.faults = (operation) => {
        if (operation === "setAttributes" && denials-- > 0)
          throw new HoldfastError(ErrorCode.ACCESS_DENIED, "not the owner");
      };
      assert.equal(await w.set(TIME), 2);
    });
  });

  it("fails for a file that another program has replaced", async () => {
    const w = await written();
    await w.n1.vfs.create("other");
    await w.n1.vfs.rename("other", "d/f");
    await w.alice.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, w.setting(TIME));
    assert.notEqual((await w.seen()).modifiedMs, 1_000);
  });
});
