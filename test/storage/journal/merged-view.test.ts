import assert from "node:assert/strict";
import { type WriteOp } from "../../../src/runtime/index.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { entriesOf, isDeleted, keyEndOf, ENTRY_HEADER_BYTES } from "../../../src/storage/journal/entries.js";
import { joined, MergedView } from "../../../src/storage/journal/merged-view.js";
import { type Run, sortedRun } from "../../../src/storage/journal/run.js";
import { seedOr } from "../../soak.js";

const SEED = seedOr(5);

/** Keys that are alike at their beginnings, of many lengths, and with bytes of all values. */
function drawKey(random: Prng): Buffer {
  const start = Buffer.from([0x20, 0, 0, 0, random.below(3), 0, 0]).subarray(0, 1 + random.below(7));
  return Buffer.concat([start, random.bytes(random.below(4)), Buffer.alloc(random.below(3))]);
}

function shown(runs: readonly Run[], from: Buffer, to: Buffer | null): string[] {
  const view = new MergedView(runs, from, to);
  const found: string[] = [];
  while (view.next()) {
    const key = view.bytes.subarray(view.at + ENTRY_HEADER_BYTES, keyEndOf(view.bytes, view.at));
    found.push(`${key.toString("hex")} ${isDeleted(view.bytes, view.at) ? "gone" : view.value.toString()}`);
  }
  assert.equal(view.next(), false, "the end stays the end");
  return found;
}

describe("runs of entries, merged", () => {
  it(`show each key once, in order, as the newest run has it (SEED=${SEED})`, () => {
    const random = Prng.fromSeed(SEED);
    for (let round = 0; round < 60; round++) {
      const model = new Map<string, string>();
      const runs: Run[] = [];
      for (let count = random.below(6); count >= 0; count--) {
        const ops = Array.from({ length: random.below(400) }, (_, i): WriteOp => {
          const key = drawKey(random);
          const value = `${count}.${i}`;
          const gone = random.chance(1 / 4);
          model.set(key.toString("hex"), gone ? "gone" : value);
          return gone ? { type: "del", key } : { type: "put", key, value: Buffer.from(value) };
        });
        runs.push(sortedRun([entriesOf(ops.slice(0, 100)), entriesOf(ops.slice(100))]));
      }
      const from = drawKey(random);
      const to = random.chance(1 / 3) ? null : drawKey(random);
      const expected = [...model]
        .filter(([key]) => key >= from.toString("hex") && (to === null || key < to.toString("hex")))
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([key, value]) => `${key} ${value}`);
      assert.deepEqual(shown(runs, from, to), expected, `round ${round}`);
      assert.deepEqual(shown([joined(runs)], from, to), expected, `round ${round}, joined`);
    }
  });

  it("take entries that are larger than a block", () => {
    const value = Buffer.alloc(200_000, "v");
    const ops = ["a", "b", "c"].map((key): WriteOp => ({ type: "put", key: Buffer.from(key), value }));
    assert.equal(shown([sortedRun([entriesOf(ops)])], Buffer.from("b"), null).length, 2);
  });
});
