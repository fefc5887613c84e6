import assert from "node:assert/strict";
import { createStateMachine } from "../../src/state/index.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { seedOr } from "../soak.js";
import { RWH, World } from "./harness.js";

/** SEED replays the order. */
const seed = seedOr(20_261_122);

/** A state with something of each kind that refers to something else: replies, leases, tombstones, old connections. */
function filled(): World {
  const world = new World();
  const a = world.client("a");
  const b = world.client("b", "n2");
  world.opened(a, { path: "dir/leased", leaseKey: "k", lease: RWH });
  world.opened(a, { path: "dir/two", request: { slot: 1, sequence: 1 } });
  for (const name of ["one", "two", "three"]) world.close(b, world.opened(b, { path: name, guid: name }));
  world.opened(b, { path: "locked", guid: "locked" });
  world.kill("n1");
  world.flush();
  return world;
}

function recordsOf(world: World): { key: Uint8Array; value: Uint8Array }[] {
  const sorted = [...world.disk].sort(([a], [b]) => (a < b ? -1 : 1));
  return sorted.map(([key, value]) => ({ key: Buffer.from(key, "latin1"), value }));
}

describe("loading a state", () => {
  it("comes to the same state in whatever order the records come", () => {
    const world = filled();
    const digest = world.machine.digest();
    const records = recordsOf(world);
    const prng = Prng.fromSeed(seed);
    const mixed = records.map((record) => ({ record, at: prng.below(2 ** 32) }));
    mixed.sort((a, b) => a.at - b.at);
    for (const order of [records, [...records].reverse(), mixed.map(({ record }) => record)]) {
      const machine = createStateMachine();
      machine.load(order);
      assert.equal(machine.finishLoad(), true);
      assert.equal(machine.digest(), digest, `seed ${seed}`);
      assert.deepEqual(machine.counts(), world.machine.counts());
      assert.equal([...machine.leases()][0]?.handles?.length, 1, "the lease has its handle");
      assert.equal(
        machine.nextDueMs() <= world.machine.nextDueMs(),
        true,
        "deadlines may be early, never late",
      );
      assert.equal(machine.takeDirty().length, 0, "loading changes nothing");
    }
  });

  it("is finished in slices of as many steps as asked for", () => {
    const world = filled();
    const machine = createStateMachine();
    // Backwards: stored replies and handles come before their sessions and wait for the end.
    machine.load(recordsOf(world).reverse());
    let calls = 1;
    while (!machine.finishLoad(1)) calls++;
    assert(calls > 10, `${calls} calls of one step`);
    assert.equal(machine.digest(), world.machine.digest());
    assert.equal(machine.finishLoad(1), true, "once done it stays done");
  });

  it("refuses a handle or a stored reply whose session is not there", () => {
    const records = recordsOf(filled());
    for (const kind of [0x11, 0x20]) {
      const machine = createStateMachine();
      machine.load(records.filter(({ key }) => key[0] === kind));
      assert.throws(() => machine.finishLoad(), /session which is not there/);
    }
  });

  it("refuses a handle with a lease that is not there", () => {
    const machine = createStateMachine();
    machine.load(recordsOf(filled()).filter(({ key }) => key[0] !== 0x21));
    assert.throws(() => machine.finishLoad(), /lease that is not there/);
  });

  it("refuses a handle with a value that no version writes, as damage and not as a bug of its own", () => {
    for (const field of ["createAction", "kind", "state"] as const) {
      const records = recordsOf(filled()).map(({ key, value }) => {
        if (key[0] !== 0x20) return { key, value };
        const handle = v1.HandleRecord.decode(value);
        Object.assign(handle, { [field]: 17 });
        return { key, value: v1.HandleRecord.encode(handle).finish() };
      });
      assert.throws(
        () => {
          const machine = createStateMachine();
          machine.load(records);
          machine.finishLoad();
        },
        (error: unknown) =>
          error instanceof HoldfastError &&
          error.code === ErrorCode.STORAGE_FAILED &&
          error.message.includes(`${field} 17`),
        field,
      );
    }
  });
});
