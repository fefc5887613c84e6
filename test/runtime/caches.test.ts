import assert from "node:assert/strict";
import { BoundedMap } from "../../src/runtime/bounded-map.js";
import { IdleCache } from "../../src/runtime/idle-cache.js";
import { TestTime } from "../filenode/world.js";

describe("a bounded map", () => {
  it("evicts the oldest key, unless it was renewed", () => {
    const map = new BoundedMap<string, number>(3).set("a", 1).set("b", 1).set("c", 1);
    map.renew("a", 2);
    map.set("b", 2).set("d", 1);
    assert.deepEqual(Object.fromEntries(map), { c: 1, a: 2, d: 1 });
  });

  it("stays nearly full when it is large, and seldom searches for its oldest entry", () => {
    const max = 65_536;
    const map = new BoundedMap<number, number>(max);
    let evictions = 0;
    for (let key = 0; key < 2 * max; key++) {
      const before = map.size;
      if (map.set(key, key).size <= before) evictions += 1;
      assert.ok(map.size <= max && map.size > Math.min(key, 0.999 * max));
    }
    assert.equal(evictions, 1024);
  });
});

describe("a cache of large values", () => {
  let time: TestTime;
  let cache: IdleCache<string, string>;
  const put = (key: string, size = 1) => cache.set(key, key, size);
  const kept = () => ["a", "b", "c", "d"].map((key) => cache.get(key) ?? "").join("");
  beforeEach(() => {
    time = new TestTime();
    cache = new IdleCache(time.runtime(1), { sizeMax: 10, entriesMax: 3, idleMs: 100 });
  });

  it("evicts the least recently used beyond its number of entries", () => {
    for (const key of "abc") put(key);
    cache.get("a");
    put("d");
    assert.equal(kept(), "acd");
  });

  it("counts the size of each key once, and keeps one value that is too large", () => {
    for (const key of "abb") put(key, 5);
    assert.equal(kept(), "ab");
    put("c", 11);
    assert.equal(kept(), "c");
  });

  it("evicts each value when it has been idle", () => {
    for (const key of "ab") put(key);
    time.advance(60);
    cache.get("a");
    time.advance(40);
    assert.equal(kept(), "a");
    time.advance(100);
    assert.equal(kept(), "");
  });
});
