import assert from "node:assert/strict";
import { LINGER_MS } from "../../src/filenode/commit/queue.js";
import { DELEGATE_AFTER } from "../../src/filenode/options.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { call } from "./delegated-world.js";
import { assertWaits, DEFER_MS, SteppedLog } from "./early-world.js";
import { guidOf, quiet, TestClient, type TestNode, World } from "./world.js";

const share = "demo";
const TIMEOUT_MS = 60_000;

describe("reclaims under a delegation", () => {
  let world: World;
  let log: SteppedLog;
  let node: TestNode;
  let alice: TestClient;
  let bob: TestClient;
  let ids: Uint8Array[];
  let stats = 0;

  const start = (name: string) =>
    world.start(name, {
      deferMs: DEFER_MS,
      delegateAfter: DELEGATE_AFTER,
      coordinator: log.through(world.coordinator.client()),
      faults: (operation, _, phase) => void (stats += Number(operation === "stat" && phase === "before")),
    });
  /** Distinct also beyond what `guidOf` keeps apart. */
  const numbered = (tag: number, n: number) => {
    const guid = Buffer.alloc(16, tag);
    guid.writeUInt32LE(n);
    return guid;
  };
  const leaseOf = (n: number) => ({ key: numbered(1, n), state: 7, version: 2 });
  const request = (n: number, more: v1.IReconnectRequest = {}): v1.IFileRequest => ({
    reconnect: {
      handleId: ids[n] ?? null,
      createGuid: numbered(2, n),
      lease: leaseOf(n),
      persistent: true,
      unrecorded: true,
      ...more,
    },
  });
  const reclaim = async (n: number) => (await call(alice, request(n))).open ?? assert.fail();
  const inState = (n: number) => world.coordinator.state.handle(ids[n] as Uint8Array);
  const pass = async (ms: number) => {
    world.time.advance(ms);
    await quiet();
  };

  /** Alice's node dies with what it has deferred. She comes back as an SMB client does, in a new session. */
  async function failOver(): Promise<void> {
    node.node.core.deferred.stop();
    world.kill(node);
    node = await start("n1");
    await quiet();
    alice.dial(node);
    alice.notices.length = 0;
    const open = { clientGuid: alice.guid, protocolVersion: 1, closesOrphans: true };
    const previousSessionId = alice.info.sessionId ?? 0;
    alice.info = (await alice.must({ attach: { open: { ...open, previousSessionId } } })).session ?? {};
  }

  async function begin(count: number): Promise<void> {
    [world, log, ids] = [new World(), new SteppedLog(), []];
    world.init();
    node = await start("n1");
    alice = await TestClient.make(1).open(node);
    bob = await TestClient.make(2, "bob").open(await world.start("n2"));
    for (let n = 0; n < count; n++) {
      await (await node.vfs.create(`f${n}`)).close();
      const open = await alice.openFile(`f${n}`, { createGuid: numbered(2, n), lease: leaseOf(n) });
      ids.push(open.handle?.persistent as Uint8Array);
    }
    await failOver();
  }

  /** Of 8 handles the first three are reclaimed by the log, and the fourth is not committed yet. */
  async function underDelegation(): Promise<v1.IOpenReply> {
    await begin(8);
    for (let n = 0; n < DELEGATE_AFTER; n++) await reclaim(n);
    const open = await reclaim(3);
    assert.equal(inState(3)?.connected, false);
    return open;
  }

  for (const count of [10, 1_000])
    it(`${count} handles await ${DELEGATE_AFTER} commits`, async function () {
      this.timeout(120_000);
      await begin(count);
      const volatile = new Set<unknown>();
      const all = async () => {
        for (let n = 0; n < count; n++) volatile.add((await reclaim(n)).handle?.volatile);
      };
      log.entries = 0;
      assert.equal(await log.rounds(all), DELEGATE_AFTER);
      await pass(LINGER_MS);
      assert.ok(log.entries < 10, `${log.entries} entries`);
      assert.deepEqual(new Set(ids.map((_, n) => inState(n)?.connected && inState(n)?.volatileId)), volatile);
      assert.equal(volatile.size, count);
    });

  for (const order of ["opens", "opens, reversed"])
    it(`reclaims in the order of the ${order} share their stats`, async () => {
      await begin(300);
      stats = 0;
      for (const n of order === "opens" ? ids.keys() : [...ids.keys()].reverse()) {
        const { info } = await reclaim(n);
        assert.equal(info?.fileId, inState(n)?.fileId);
      }
      assert.ok(stats < 15, `${stats} stats`);
    });

  describe("a stat from before the reclaim", () => {
    beforeEach(async () => {
      await begin(40);
      for (let n = 0; n < 10; n++) await reclaim(n);
      stats = 0;
      await reclaim(10);
      assert.equal(stats, 0);
    });

    it("is not used after another client has changed the file", async () => {
      const other = await bob.openFile("f20", { desiredAccess: access.writeAttributes, kind: 0 });
      await bob.must({ setInfo: { handle: other.handle ?? null, modifiedMs: 5_000 } });
      await bob.must({ close: { handle: other.handle ?? null } });
      await quiet();
      assert.equal((await reclaim(20)).info?.modifiedMs, 5_000);
    });

    it("is not used after a second, in which a program may have written to the storage", async () => {
      const file = await node.vfs.open("f20", { write: true });
      await file.write(0, Buffer.from("new"));
      await file.close();
      await pass(limits.reclaimPauseMsMax + 1);
      assert.equal((await reclaim(20)).info?.size, 3);
    });
  });

  it("the next request on such a handle awaits its commit", async () => {
    const open = await underDelegation();
    assert.equal(await log.rounds(() => alice.read(open)), 1);
    assert.equal(inState(3)?.connected, true);
    assert.equal(await log.rounds(() => alice.read(open)), 0);
  });

  it("the first writes through reclaimed handles share that commit, also under a new channel sequence", async () => {
    await begin(20);
    alice.channelSequence = 1;
    const opens: v1.IOpenReply[] = [];
    for (let n = 0; n < 20; n++) opens.push(await reclaim(n));
    const delegated = opens.slice(DELEGATE_AFTER);
    const writeAll = async () => {
      for (const open of delegated) await alice.write(open, 0, "text");
    };
    assert.equal(await log.rounds(writeAll), 1);
    assert.equal(inState(19)?.channelSequence, 1);
    alice.channelSequence = 0;
    await alice.refused(ErrorCode.FILE_NOT_AVAILABLE, {
      write: { handle: delegated[0]?.handle ?? null, data: Buffer.from("old") },
    });
  });

  for (const when of ["before", "after"])
    it(`such a write breaks a lease that another client has got under the same key ${when} the commit`, async () => {
      await begin(8);
      const leased = (client: TestClient, tag: number) =>
        client.openFile("shared", {
          createGuid: numbered(tag, 99),
          desiredAccess: access.readData | (tag === 2 ? access.writeData : 0),
          lease: { ...leaseOf(99), state: 3 },
        });
      ids[99] = (await leased(alice, 2)).handle?.persistent as Uint8Array;
      await failOver();
      for (let n = 0; n < DELEGATE_AFTER; n++) await reclaim(n);
      const open = await reclaim(99);
      assert.equal(inState(99)?.connected, false);
      if (when === "after") await pass(LINGER_MS);
      assert.equal((await leased(bob, 3)).lease?.state, 3);
      await alice.write(open, 0, "text");
      assert.deepEqual(
        bob.notices.map(({ leaseBreak }) => leaseBreak?.breakTo),
        [0],
      );
    });

  it("a repeat of the call gets the same handle", async () => {
    await underDelegation();
    const id = alice.requestId();
    const first = await alice.must(request(4), { request: id });
    for (const ms of [0, LINGER_MS]) {
      await pass(ms);
      assert.deepEqual((await alice.must(request(4), { request: id, replay: true })).open, first.open);
    }
    await alice.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, request(4), { request: alice.requestId() });
  });

  it("only what the log would grant is granted", async () => {
    await underDelegation();
    for (const wrong of [
      { createGuid: guidOf("other") },
      { lease: leaseOf(5) },
      { lease: null },
      { persistent: false },
    ])
      await alice.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, request(4, wrong));
    const mallory = await new TestClient(alice.guid, "mallory").open(node);
    for (let n = 4; n < 8; n++) await mallory.refused(ErrorCode.ACCESS_DENIED, request(n));
    await mallory.refused(ErrorCode.ACCESS_DENIED, request(4));
    await reclaim(4);
  });

  it("a reclaim that was acknowledged wins against the expiry, and the others expire", async () => {
    const open = await underDelegation();
    const due = () => world.coordinator.advance(TIMEOUT_MS);
    due();
    assert.equal(inState(4)?.state, v1.HandleState.HANDLE_OPEN);
    await pass(DEFER_MS);
    due();
    await alice.write(open, 0, "kept");
    await alice.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, request(4));
  });

  for (const committed of [false, true])
    for (let before = 1; before <= 8; before++)
      it(`a second failover after ${before} reclaims${committed ? " and a commit" : ""} leaves each its full timeout`, async () => {
        await begin(8);
        world.coordinator.advance(TIMEOUT_MS - 1);
        for (let n = 0; n < before; n++) await reclaim(n);
        if (committed) await pass(LINGER_MS);
        await failOver();
        world.coordinator.advance(TIMEOUT_MS - 1);
        for (let n = 0; n < before; n++)
          await reclaim(n).then((open) => (n % 2 ? alice.write(open, 0, "kept") : undefined));
        await pass(LINGER_MS);
        for (let round = 0; round < 2; round++) {
          world.coordinator.advance(TIMEOUT_MS);
          await pass(DEFER_MS);
        }
        const open = ids.map((_, n) => inState(n)?.state === v1.HandleState.HANDLE_OPEN);
        assert.deepEqual(
          open,
          ids.map((_, n) => n < before),
        );
      });

  const opening = (path: string) => bob.must(bob.openRequest(path, { desiredAccess: access.readData }));

  it("a stored break follows the response, and one that is stored after it follows the commit", async () => {
    await underDelegation();
    const waiting = ["f4", "f3"].map(opening);
    await assertWaits(Promise.race(waiting));
    assert.equal(alice.notices.length, 0);
    assert.equal((await reclaim(4)).lease?.breakInProgress, true);
    const breaks = alice.notices.map(({ leaseBreak }) => leaseBreak ?? {});
    assert.deepEqual(
      breaks.map(({ key }) => Buffer.from(key ?? [])[0]),
      [3, 4],
    );
    for (const { key = null, breakTo = 0 } of breaks) await alice.must({ ackLease: { key, state: breakTo } });
    await Promise.all(waiting);
  });

  it("a handle that an operator closes meanwhile does nothing more", async () => {
    const { handle = null } = await underDelegation();
    world.coordinator.apply({ forceClose: { handleId: ids[3] ?? null } });
    await alice.refused(ErrorCode.FILE_CLOSED, { write: { handle, data: Uint8Array.of(1) } });
    assert.equal((await node.vfs.stat("f3"))?.size, 0);
    assert.equal(alice.notices.filter(({ handleClosed }) => handleClosed).length, 1);
  });

  it("another session of the client has to wait for a handle that was acknowledged", async () => {
    await underDelegation();
    const twin = await new TestClient(alice.guid).open(node);
    await twin.refused(ErrorCode.NOT_READY, request(3));
    await pass(DEFER_MS);
    assert.equal(inState(3)?.connected, true);
    await twin.refused(ErrorCode.NOT_READY, request(3));
    await twin.must(request(4));
  });

  it("an orphan is closed when it is in its client's way, and no handle that was reclaimed", async () => {
    const open = await underDelegation();
    const again = alice.openFile("f4", { createGuid: guidOf("again"), shareMode: {} });
    while (!(await Promise.race([again, quiet()]))) await pass(limits.reclaimPauseMsMax / 4);
    assert.notEqual(inState(4)?.state, v1.HandleState.HANDLE_OPEN);
    await alice.write(open, 0, "kept");
  });

  it("a write waits for a truncate that began before the commit", async () => {
    await underDelegation();
    const { lease: _, ...unleased } = request(4).reconnect ?? {};
    const own = await alice.openFile("shared", { createGuid: numbered(2, 4_000) });
    const { handle = null } = await bob.openFile("shared", { createGuid: guidOf("bob") });
    await failOver();
    for (let n = 0; n < DELEGATE_AFTER; n++) await reclaim(n);
    const reconnect = {
      ...unleased,
      handleId: own.handle?.persistent ?? null,
      createGuid: numbered(2, 4_000),
    };
    const { open } = await call(alice, { reconnect });
    const effect = { kind: v1.EffectKind.EFFECT_TRUNCATE, handleId: handle?.persistent ?? null, share };
    const fence =
      world.nodes
        .get("n2")
        ?.node.core.sessions.get(bob.info.sessionId ?? 0)
        ?.fence() ?? null;
    assert.equal(
      world.coordinator.apply({ beginEffect: { fence, effect } }).effect?.status,
      v1.EffectResult.Status.PERFORM,
    );
    await assertWaits(alice.write(open ?? {}, 0, "late"));
  });
});
