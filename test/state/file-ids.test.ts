import assert from "node:assert/strict";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { effectOf, World } from "./harness.js";

const { FILE_IDS_BIRTH, FILE_IDS_CHANGING, FILE_IDS_NUMBER } = v1.FileIds;

describe("what the identity of a file is in a share", () => {
  const choose = (fileIds: v1.FileIds) => ({ defineShare: { share: { name: "ca", fileIds } } });
  const chosen = (world: World) => world.machine.cluster().shares?.find(({ name }) => name === "ca")?.fileIds;
  const seen = (world: World, fileId: string) => ({ exists: true, fileId, revision: world.index });

  it("is chosen once, and birth times are left out at once where none are in use", () => {
    const world = new World();
    world.ok(choose(FILE_IDS_NUMBER));
    assert.equal(chosen(world), FILE_IDS_NUMBER);
    world.ok(choose(FILE_IDS_BIRTH));
    assert.equal(chosen(world), FILE_IDS_NUMBER);
  });

  it("changes only while no node serves the share, and old handles, locks and leases mean the same files then", () => {
    const world = new World();
    world.ok(choose(FILE_IDS_BIRTH));
    const alice = world.client("alice");
    const bob = world.client("bob");
    const spec = { path: "report", leaseKey: "key", lease: 1 };
    const handle = world.opened(alice, { ...spec, observed: seen(world, "55-abc") });
    const other = world.opened(bob, { path: "other", observed: seen(world, "56-abd") });
    world.ok(
      world.lockCommand(alice, handle, [{ offset: 0, length: 9, exclusive: true, failImmediately: true }]),
    );

    world.ok(choose(FILE_IDS_NUMBER));
    assert.equal(chosen(world), FILE_IDS_CHANGING);
    for (const node of ["n1", "n2"]) {
      world.ok({ nodeDown: { node, incarnation: 1, cause: "its lease has run out" } });
      world.ok(choose(FILE_IDS_NUMBER));
      assert.equal(chosen(world), FILE_IDS_CHANGING, "n3 still serves");
    }
    world.ok({ nodeDown: { node: "n3", incarnation: 1, cause: "its lease has run out" } });
    world.ok(choose(FILE_IDS_NUMBER));
    assert.equal(chosen(world), FILE_IDS_NUMBER);
    world.restart();

    world.register("n1", 2);
    for (const client of [alice, bob]) world.connect(client);
    assert.equal(world.reconnect(alice, handle).error, undefined);
    assert.equal(world.reconnect(bob, other).error, undefined);
    const ids = [handle, other].map(({ id }) => world.machine.handle(id as Uint8Array)?.fileId);
    assert.deepEqual(ids, ["55-0", "56-0"]);
    // Under another name: only the file's identity tells that it is the same one.
    const link = world.opened(bob, { path: "link", observed: seen(world, "55-0") });
    assert.equal(world.lock(bob, link, 0, 1).error?.code, ErrorCode.LOCK_NOT_GRANTED);
    assert.equal(world.lock(bob, other, 0, 1).error, undefined);
    assert.deepEqual(
      [...world.machine.leases()].map((lease) => lease.fileId),
      ["55-0"],
    );
    world.restart();
  });

  it("leaves no birth time in a handle whose open was in flight during the change", () => {
    const world = new World({ level: 4 });
    const alice = world.client("alice");
    const create = world.openCommand(alice, { path: "new", disposition: v1.Disposition.CREATE });
    const effect = effectOf(world.ok(create));
    world.ok(choose(FILE_IDS_NUMBER));
    const done = { node: "n1", nodeIncarnation: 1, effectId: effect?.id ?? 0, fileId: "8-abc" };
    assert.equal(world.ok({ finishEffect: done }).open?.handle?.fileId, "8-0");
    world.refused(
      world.openCommand(alice, { path: "f", observed: seen(world, "7-abc") }),
      ErrorCode.NOT_READY,
    );
    assert.equal(world.opened(alice, { path: "f", observed: seen(world, "7-0") }).fileId, "7-0");
  });

  it("answers calls that wait with a word to come again, since they hold the old identity", () => {
    const world = new World();
    world.ok(choose(FILE_IDS_BIRTH));
    const [alice, bob] = [world.client("alice"), world.client("bob")];
    const one = world.opened(alice, { path: "f", observed: seen(world, "7-1") });
    const two = world.opened(bob, { path: "f", observed: seen(world, "7-1") });
    world.ok(
      world.lockCommand(alice, one, [{ offset: 0, length: 9, exclusive: true, failImmediately: true }]),
    );
    const parked = world.ok(world.lockCommand(bob, two, [{ offset: 0, length: 1, exclusive: true }]));
    assert.equal(parked.lock?.parked, true);
    for (const node of ["n1", "n2", "n3"])
      world.ok({ nodeDown: { node, incarnation: 1, cause: "its lease has run out" } });
    world.ok(choose(FILE_IDS_NUMBER));
    const [done] = world.events.filter((event) => event.pendingDone);
    assert.equal(done?.pendingDone?.result?.error?.code, ErrorCode.NOT_READY);
    assert.deepEqual([...world.machine.pending()], []);
  });
});
