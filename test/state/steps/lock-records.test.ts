import assert from "node:assert/strict";
import { createStateMachine } from "../../../src/state/index.js";
import { Kind } from "../../../src/state/keys.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { v1 } from "../../../src/wire/index.js";
import { limits } from "../../../src/wire/limits.js";
import { assertCode, World } from "../harness.js";
import { seedsOr } from "../../soak.js";

const RAISE = { raiseLevel: { level: 7 } };

function setUp(version: number) {
  const world = new World({ level: version });
  world.file("file");
  const client = world.client("a");
  return { world, client, handles: [0, 1, 2].map(() => world.opened(client)) };
}

function recordsOf(world: World, kind: Kind): Uint8Array[] {
  world.flush();
  return [...world.disk].filter(([key]) => key.charCodeAt(0) === kind).map(([, value]) => value);
}

function locksInHandleRecords(world: World): number {
  return recordsOf(world, Kind.handle).flatMap((value) => v1.HandleRecord.decode(value).locks).length;
}

describe("locks as records of their own, from cluster level 7 on", () => {
  it("give the results of level 6, through the raise and through restarts", () => {
    for (const seed of seedsOr(1, 10)) {
      const prng = new Prng([seed, 2, 3, 4]);
      const [old, raised] = [setUp(6), setUp(6)];
      for (let step = 0; step < 200; step++) {
        if (step === 60) raised.world.ok(RAISE);
        if (prng.chance(0.1)) raised.world.restart();
        const [at, unlock, closes] = [prng.below(3), prng.chance(0.4), prng.chance(0.03)];
        const elements = Array.from({ length: 1 + prng.below(2) }, () => ({
          offset: prng.below(6),
          length: prng.below(3),
          exclusive: prng.chance(0.3),
          failImmediately: true,
          unlock,
        }));
        const [expected, actual] = [old, raised].map(({ world, client, handles }) => {
          if (closes) {
            world.close(client, handles[at] as v1.IHandleRecord);
            handles[at] = world.opened(client);
          }
          const { lock, error } = world.run(world.lockCommand(client, handles[at] ?? {}, elements));
          const held = handles.map((handle) => world.handle(handle).locks);
          return { lock, error, held, count: world.machine.counts().locks };
        });
        assert.deepEqual(actual, expected, `seed ${seed}, step ${step}`);
      }
    }
  });

  it("leave their handle's record at its next lock, and go with the handle", () => {
    const { world, client, handles } = setUp(6);
    const [handle = {}] = handles;
    const stored = () => [locksInHandleRecords(world), recordsOf(world, Kind.lock).length];
    for (const offset of [1, 2]) world.lock(client, handle, offset, 1);
    world.ok(RAISE);
    assert.deepEqual(stored(), [2, 0]);
    world.lock(client, handle, 3, 1);
    assert.deepEqual(stored(), [0, 3]);
    world.unlock(client, handle, 1, 1);
    assert.deepEqual(stored(), [0, 2]);
    world.close(client, handle);
    assert.deepEqual(stored(), [0, 0]);
  });

  it("load in any order, and not without their handle", () => {
    const { world, client, handles } = setUp(7);
    const [handle = {}] = handles;
    for (const offset of [5, 1, 3]) world.lock(client, handle, offset, 1);
    world.flush();
    const records = [...world.disk].map(([key, value]) => ({ key: Buffer.from(key, "latin1"), value }));
    const load = (some: typeof records) => {
      const machine = createStateMachine();
      machine.load(some);
      machine.finishLoad();
      return machine;
    };
    const { locks } = load(records.toReversed()).handle(handle.id ?? new Uint8Array(0)) ?? {};
    assert.deepEqual(
      locks?.map(({ offset }) => offset),
      [5, 1, 3],
    );
    assert.throws(() => load(records.filter(({ key }) => key[0] !== Kind.handle)), /a lock belongs to/);
  });

  it("know a call again whose retry omits the list of locks", () => {
    const { world, client, handles } = setUp(6);
    const request = { slot: 0, sequence: 1 };
    const lock = (omitHeld: boolean) =>
      world.ok(world.lockCommand(client, handles[0] ?? {}, [{ length: 1 }], { request, omitHeld }));
    lock(false);
    world.ok(RAISE);
    assert.equal(lock(true).repeated, true);
  });

  it("have a limit for a file, over all its handles", () => {
    const { world, client, handles } = setUp(7);
    const [one = {}, other = {}] = handles;
    const shared = Array<v1.ILockElement>(50).fill({ length: 1, failImmediately: true });
    for (let held = 0; held < limits.lockRecordsPerFileMax; held += shared.length)
      world.ok(world.lockCommand(client, one, shared, { omitHeld: true }));
    for (const handle of [one, other])
      assertCode(world.lock(client, handle, 5, 1), v1.ErrorCode.LIMIT_EXCEEDED);
    world.unlock(client, one, 0, 1);
    assert.equal(world.lock(client, other, 5, 1).error, undefined);
  });
});
