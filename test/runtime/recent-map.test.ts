import assert from "node:assert/strict";
import { RecentMap } from "../../src/runtime/recent-map.js";

describe("a map of recent entries", () => {
  it("keeps what is in use while others pass through, within its bytes", () => {
    const map = new RecentMap<number, number>(10_000);
    for (let key = 0; key < 1_000; key++) {
      map.set(key, key, 100);
      assert.equal(map.get(0), 0);
    }
    const kept = () => Array.from({ length: 1_000 }, (_, key) => map.get(key) ?? []).flat();
    assert.ok(kept().length >= 98 && kept().length <= 100);
    map.set(0, 0, 9_000);
    assert.ok(kept().length >= 9 && kept().length <= 11);
    map.set(1, 1, 20_000);
    assert.deepEqual(kept(), [1]);
  });
});
