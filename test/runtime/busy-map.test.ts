import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fc from "fast-check";
import { BusyMap } from "../../src/runtime/busy-map.js";
import { seedOr } from "../soak.js";

const seed = seedOr(1);

const steps = fc.array(
  fc.oneof(
    fc.record({ from: fc.nat(3_000), set: fc.nat(1_500) }),
    fc.record({ from: fc.nat(3_000), delete: fc.nat(1_500) }),
  ),
  { maxLength: 12 },
);

/** Megabytes that 20,000 entries of 1 KB leave in the old generation, 64 at a time in a map that has grown old. */
function leftBehind(kind: "Map" | "BusyMap"): number {
  const program = `
    import { getHeapSpaceStatistics } from "node:v8";
    import { BusyMap } from "${new URL("../../src/runtime/busy-map.js", import.meta.url).href}";
    const old = () => getHeapSpaceStatistics().find((space) => space.space_name === "old_space").space_used_size;
    const map = new ${kind}();
    gc();
    gc();
    const before = old();
    for (let i = 0; i < 20_000; i++) {
      map.set(i, new Array(128).fill(0.5));
      map.delete(i - 64);
    }
    console.log((old() - before) / 1e6);`;
  const flags = ["--expose-gc", "--initial-old-space-size=192", "--max-semi-space-size=1"];
  return Number(execFileSync(process.execPath, [...flags, "--input-type=module", "-e", program]));
}

describe("BusyMap", () => {
  it(`holds what a Map would hold, in the same order (SEED=${seed})`, () => {
    fc.assert(
      fc.property(steps, (list) => {
        const map = new BusyMap<number, string>();
        const model = new Map<number, string>();
        for (const [i, step] of list.entries()) {
          for (let key = step.from; key < step.from + ("set" in step ? step.set : step.delete); key++) {
            if ("set" in step) for (const each of [map, model]) each.set(key, `${i}: ${key}`);
            else assert.equal(map.delete(key), model.delete(key));
            assert.deepEqual([map.has(key), map.get(key)], [model.has(key), model.get(key)]);
          }
          assert.equal(map.size, model.size);
          assert.deepEqual(map.values(), [...model.values()]);
        }
        map.clear();
        assert.deepEqual(map.values(), []);
      }),
      { seed, numRuns: 50 },
    );
  });

  it("lets what has gone through it die young, which a Map does not", function () {
    this.timeout(60_000);
    const [plain, busy] = [leftBehind("Map"), leftBehind("BusyMap")];
    assert.ok(busy < 4, `${busy} MB were left`);
    assert.ok(plain > 10, `a Map has left only ${plain} MB: this engine may need no BusyMap`);
  });
});
