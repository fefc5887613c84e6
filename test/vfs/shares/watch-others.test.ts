import assert from "node:assert/strict";
import { CoherenceProbe } from "../../../src/vfs/shares/coherence-probe.js";
import { OthersWatch } from "../../../src/vfs/shares/watch-others.js";
import { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../../src/testing/memory/memory-vfs.js";
import type { VfsStat } from "../../../src/vfs/api.js";
import { quiet, TestTime } from "../../filenode/world.js";

/** What n2 finds of n1, which looks every 1.5 s and starts again now and then, through a cache of attributes with this timeout. */
async function found(cacheMs: number): Promise<string[]> {
  const [time, share] = [new TestTime(), new MemoryShare()];
  const kept = new Map<string, { stat: VfsStat | null; untilMs: number }>();
  class Caching extends MemoryVfs {
    override async stat(path: string): Promise<VfsStat | null> {
      if (time.nowMs >= (kept.get(path)?.untilMs ?? 0))
        kept.set(path, { stat: await super.stat(path), untilMs: time.nowMs + cacheMs });
      return kept.get(path)?.stat ?? null;
    }
  }
  const plain = new MemoryVfs(share, "n1");
  await plain.makeDirectory(".holdfast");
  let lives = 0;
  const sight = new CoherenceProbe("n1", () => `${++lives}`);
  const watch = new OthersWatch(new Caching(share, "n2"), time.runtime(1).scheduler);
  for (let ms = 0; ms < 20_000; ms += 50) {
    if (ms % 7_500 === 0) sight.begin();
    if (ms % 1_500 === 0) await sight.exchange(plain, ["n1"]);
    if (ms % 250 === 0) void watch.watch(new Map([["n1", `${lives}`]]));
    time.advance(50);
    await quiet();
  }
  return watch.late;
}

describe("a node that watches another's count of looks", () => {
  it("finds a cache that is shorter than the time between two looks", async () => {
    assert.deepEqual(await found(700), ["n1"]);
  });

  it("blames no mount without a cache", async () => {
    assert.deepEqual(await found(0), []);
  });
});
