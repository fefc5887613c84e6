import assert from "node:assert/strict";
import type { Store } from "../../src/state/store.js";
import { addTo, listOf, removeFrom } from "../../src/state/tables/row-index.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { seedOr } from "../soak.js";
import { type Client, type OpenSpec, READ, RH, SHARE_NONE, World } from "./harness.js";

/** Counts each read of a field of these rows. */
function watch(rows: Iterable<object>, counter: { reads: number }): void {
  for (const row of rows)
    for (const field of ["id", "small", "session", "locks", "fileId", "grantedAccess", "r"]) {
      if (!Object.hasOwn(row, field)) continue;
      let value: unknown = Reflect.get(row, field);
      Object.defineProperty(row, field, {
        get: () => {
          counter.reads++;
          return value;
        },
        set: (next) => {
          value = next;
        },
      });
    }
}

/** Reads of the file's other handles and leases, for an open, a lock, an unlock and a close. */
function readsBeside(handles: number, nodes: readonly string[], spec: (n: number) => OpenSpec): number {
  const world = new World({ level: 4 });
  world.file("file");
  const clients = Array.from({ length: handles / 10 }, (_, n) =>
    world.client(`c${n}`, nodes[n % nodes.length]),
  );
  for (let n = 0; n < handles; n++) world.opened(clients[n % clients.length] as Client, spec(n));
  const client = clients[0] as Client;
  const visit = (n: number) => {
    const handle = world.opened(client, spec(n));
    // A lock would break every lease, which is work for each.
    if (spec(n).lease === undefined) {
      assert.equal(world.lock(client, handle, 0, 1).error ?? null, null);
      world.unlock(client, handle, 0, 1);
    }
    assert.equal(world.close(client, handle).error ?? null, null);
  };
  // The first calls build the indexes.
  visit(handles);
  const store = Reflect.get(world.machine, "store") as Store;
  const counter = { reads: 0 };
  watch([...store.handles.byId.values(), ...store.leases.byId.values()], counter);
  visit(handles + 1);
  const { reads } = counter;
  world.open(client, { shareMode: SHARE_NONE });
  assert.ok(counter.reads > reads + handles, "an open that conflicts with all handles is seen to read them");
  return reads;
}

describe("state: the cost of a call does not grow with the handles of its file", () => {
  const traitIndexes: Record<string, [readonly string[], (n: number) => OpenSpec]> = {
    "writers at one node": [["n1"], () => ({})],
    "writers at three nodes": [["n1", "n2", "n3"], () => ({})],
    "readers with a lease each": [["n1"], (n) => ({ access: READ, leaseKey: `k${n}`, lease: RH })],
  };
  for (const [name, [nodes, spec]] of Object.entries(traitIndexes))
    it(name, () => {
      assert.equal(readsBeside(2_000, nodes, spec), readsBeside(200, nodes, spec));
    });

  it("an index keeps its rows while an entry grows long and shrinks again", () => {
    const prng = new Prng([seedOr(1), 2, 3, 4]);
    const index = new Map<string, number | number[]>();
    const expected = new Set<number>();
    for (let step = 0; step < 6_000; step++) {
      const row = prng.below(150);
      const isGrowing = Math.floor(step / 1_000) % 2 === 0;
      if (!prng.chance(isGrowing ? 0.7 : 0.2))
        assert.equal(removeFrom(index, "key", row), expected.delete(row));
      else if (!expected.has(row)) {
        addTo(index, "key", row);
        expected.add(row);
      }
      assert.deepEqual(new Set(listOf(index.get("key"))), expected);
      assert.equal(listOf(index.get("key")).length, expected.size);
    }
  });
});
