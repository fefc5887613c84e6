import assert from "node:assert/strict";
import type { CoordinatorClient, CoordinatorEvents } from "../../src/coordinator/api.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { guidOf, quiet, TestClient, World } from "./world.js";

/** A coordinator that tells its node nothing of what happens, until `resync` says that something was missed. */
function deaf(world: World): { readonly client: CoordinatorClient; readonly resync: () => void } {
  let listener: CoordinatorEvents | null = null;
  const client = {
    ...world.coordinator.client(),
    watch: (_node: string, events: CoordinatorEvents) => {
      listener = events;
      return () => {};
    },
  };
  return { client, resync: () => listener?.onResync(world.coordinator.revision) };
}

describe("a ping on a connection with a session", () => {
  // Found by the simulator, cluster seed 313: its client believed its session in good hands until that had expired.
  it("is refused once the session has left the node, or while the node may not serve it", async () => {
    const world = new World();
    world.init();
    const n1 = await world.start("n1");
    await world.start("n2");
    const alice = await TestClient.make(1).open(n1);
    const ping = async () => (await alice.ask({ ping: {} })).error?.code ?? 0;
    assert.equal(await ping(), 0);
    n1.lease.held = false;
    assert.equal(await ping(), ErrorCode.LEASE_LOST);
    n1.lease.held = true;
    world.nodeDown(n1);
    await quiet();
    assert.equal(await ping(), ErrorCode.NOT_OWNER);
  });
});

describe("a file node that loads what it owns", () => {
  // Found by the simulator, cluster seed 50: a snapshot had skipped the event, and the move waited until it was given up.
  it("releases a session that was frozen in what it has not heard of", async () => {
    const world = new World();
    world.init();
    const { client: coordinator, resync } = deaf(world);
    const n1 = await world.start("n1", { coordinator });
    await world.start("n2");
    const alice = await TestClient.make(1).open(n1);
    const sessionId = alice.info.sessionId ?? 0;
    const item = { sessionId, from: "n1", to: "n2", epochBefore: 1 };
    world.coordinator.apply({ beginOperation: { operation: { id: "op", kind: "transfer", items: [item] } } });
    const fence = { sessionId, epoch: 1, node: "n1", nodeIncarnation: 1 };
    world.coordinator.apply({ freezeSession: { fence, operationId: "op" } });
    await quiet();
    assert.equal(world.coordinator.state.session(sessionId)?.owner, "n1");
    resync();
    await quiet();
    assert.equal(world.coordinator.state.session(sessionId)?.owner, "n2");
  });

  for (const [name, state, ackRequired] of [
    ["R", 1, false],
    ["RH", 3, true],
  ] as const)
    it(`sends the break of an ${name} lease that a snapshot has skipped`, async () => {
      const world = new World();
      world.init();
      const { client: coordinator, resync } = deaf(world);
      const alice = await TestClient.make(1).open(await world.start("n1", { coordinator }));
      const bob = await TestClient.make(2).open(await world.start("n2"));
      await alice.openFile("f", { lease: { key: guidOf("lease"), state, version: 2 } });
      const open = await bob.openFile("f");
      const breaksAfterSnapshot = async () => {
        resync();
        await quiet();
        return alice.notices.flatMap(({ leaseBreak }) =>
          leaseBreak ? [leaseBreak.breakTo, leaseBreak.ackRequired] : [],
        );
      };
      assert.deepEqual(await breaksAfterSnapshot(), []);
      await bob.write(open, 0, "new");
      assert.deepEqual(await breaksAfterSnapshot(), [0, ackRequired]);
    });

  it("follows a rename, and tells of the end of a session, that a snapshot has skipped", async () => {
    const world = new World();
    world.init();
    const { client: coordinator, resync } = deaf(world);
    const alice = await TestClient.make(1).open(await world.start("n1", { coordinator }));
    const bob = await TestClient.make(2).open(await world.start("n2"));
    const { handle = null } = await alice.openFile("f");
    await bob.must({ rename: { handle: (await bob.openFile("f")).handle ?? null, targetPath: "g" } });
    resync();
    await quiet();
    await alice.must({ rename: { handle, targetPath: "h" } });

    const fence = { sessionId: alice.info.sessionId ?? 0, epoch: 1, node: "n1", nodeIncarnation: 1 };
    world.coordinator.apply({ closeSession: { fence } });
    resync();
    await quiet();
    assert.ok(alice.notices.some(({ closing }) => closing));
  });

  // Found behind cluster seeds 4 and 436: a lock asked a node that had just registered and did not listen yet.
  it("answers what was asked of it before it listened: a lock, and the end of a file for an append", async () => {
    const world = new World();
    world.init();
    const { client: coordinator, resync } = deaf(world);
    const n1 = await world.start("n1", { coordinator });
    const n2 = await world.start("n2");
    const [alice, bob] = [await TestClient.make(1).open(n1), await TestClient.make(2).open(n2)];
    const shared = { shareMode: { read: true, write: true, delete: true } };
    const hers = await alice.openFile("f", shared);
    const his = await bob.openFile("f", shared);
    const elements = [{ offset: 0, length: 8, exclusive: true }];
    const lock = bob.ask(
      { lock: { handle: his.handle ?? null, sequenceIndex: 1, sequenceNumber: 1, elements } },
      { request: bob.requestId(1) },
    );
    const append = bob.ask(
      { write: { handle: his.handle ?? null, append: true, data: Buffer.from("end") } },
      { request: bob.requestId(2) },
    );
    await quiet();
    assert.equal([...world.coordinator.state.pending()].length, 2, "both wait for n1");
    resync();
    assert.equal((await lock).error ?? null, null);
    assert.equal((await append).error ?? null, null);
    // What it enforces is what it was asked for.
    const write = { handle: hers.handle ?? null, offset: 0, data: Buffer.from("x") };
    await alice.refused(ErrorCode.FILE_LOCK_CONFLICT, { write }, { request: alice.requestId(3) });
    await alice.must({ write: { ...write, offset: 20 } }, { request: alice.requestId(4) });
  });

  it("lets go of handles that were closed in what it has not heard of, and asks for leases that were granted", async () => {
    const world = new World();
    world.init();
    const { client: coordinator, resync } = deaf(world);
    const n1 = await world.start("n1", { coordinator });
    const n2 = await world.start("n2");
    const [alice, carol] = [await TestClient.make(1).open(n1), await TestClient.make(3).open(n1)];
    const bob = await TestClient.make(2).open(n2);
    const instance = (versionLow: number) => ({ id: guidOf("app"), hasVersion: true, versionLow });
    const hers = await alice.openFile("f", { appInstance: instance(1) });
    await alice.write(hers, 0, "alice");
    const wanted = bob.openRequest("f", { appInstance: instance(2), createGuid: guidOf("bob") });
    const taking = bob.must(wanted, { request: bob.requestId() });
    await quiet();
    resync();
    const his = (await taking).open ?? {};
    await bob.write(his, 0, "bob's");
    // The state has let a write go at this node since.
    const third = await carol.openFile("f", { createGuid: guidOf("carol") });
    await carol.write(third, 10, "carol");
    const write = { handle: hers.handle ?? null, offset: 0, data: Buffer.from("alice") };
    await alice.refused(ErrorCode.FILE_CLOSED, { write });
    assert.equal(alice.notices.filter(({ handleClosed }) => handleClosed).length, 1);

    const lease = { key: guidOf("lease"), state: 1, version: 2 };
    const opening = bob.openFile("f", { createGuid: guidOf("reader"), lease });
    await quiet();
    resync();
    await opening;
    await carol.write(third, 10, "again");
    assert.equal(bob.notices.filter(({ leaseBreak }) => leaseBreak).length, 1);
  });
});
