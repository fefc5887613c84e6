import assert from "node:assert/strict";
import type { Vfs, VfsStat } from "../../../src/vfs/api.js";
import { CoherenceProbe } from "../../../src/vfs/shares/coherence-probe.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../../src/testing/memory/memory-vfs.js";
import { seedOr, seedsOr } from "../../soak.js";

const NODES = ["n1", "n2", "n3"];

/** The share as a client sees it that keeps the attributes of files for so many of its questions. */
function caching(vfs: Vfs, questions: number): Vfs {
  const kept = new Map<string, { stat: VfsStat | null; left: number }>();
  return new Proxy<Vfs>(vfs, {
    get(target, name: keyof Vfs) {
      if (name !== "stat") return (target[name] as CallableFunction).bind(target) as unknown;
      return async (path: string) => {
        const known = kept.get(path);
        if (known !== undefined && known.left-- > 0) return known.stat;
        const stat = await target.stat(path);
        kept.set(path, { stat, left: questions });
        return stat;
      };
    },
  });
}

/** The nodes look side by side, each at a pace of its own that changes all the time: no step of one waits for another's. */
async function watched(seed: number, looks: number, cached: readonly string[], questions = 0) {
  const random = Prng.fromSeed(seed);
  const share = new MemoryShare();
  const pause = async (most: number) => {
    for (let turns = random.below(most); turns > 0; turns--) await Promise.resolve();
  };
  const sights = NODES.map((node) => new CoherenceProbe(node, () => `${node}-${random.below(1e9)}`));
  await new MemoryVfs(share, "n1").makeDirectory(".holdfast");
  await Promise.all(
    sights.map(async (sight, i) => {
      const node = NODES[i] as string;
      const plain = new MemoryVfs(share, node, () => pause(random.below(10) === 0 ? 300 : 4));
      const vfs = cached.includes(node) ? caching(plain, questions) : plain;
      for (let look = 0; look < looks; look++) {
        await sight.exchange(vfs, NODES);
        await pause(50);
      }
    }),
  );
  return sights;
}

describe("whether nodes see each other's changes", () => {
  it("never blames storage that shows them at once, however unevenly the nodes run", async () => {
    for (const seed of seedsOr(1, 100))
      for (const sight of await watched(seed, 60, [])) assert.deepEqual(sight.lateFor(), [], `seed ${seed}`);
  });

  it("tells the node whose mount keeps attributes, and no other", async () => {
    for (const seed of seedsOr(1, 30)) {
      const late = (await watched(seed, 120, ["n2"], 12)).map((sight) => sight.lateFor());
      assert.deepEqual(late, [[], ["n1", "n3"], []], `seed ${seed}`);
    }
  });

  it("tells the node that reads old bytes through a descriptor that stays open", async () => {
    const share = new MemoryShare();
    /** Lengths and newly opened files are right, as on NFS with noac. */
    class KeepingPages extends MemoryVfs {
      override async open(...asked: Parameters<Vfs["open"]>): ReturnType<Vfs["open"]> {
        const file = await super.open(...asked);
        const read = file.read.bind(file);
        let pages: Promise<Uint8Array> | undefined;
        return Object.assign(file, {
          read: (offset: number, length: number) => (pages ??= read(offset, length)),
        });
      }
    }
    const [plain, keeping] = [new MemoryVfs(share, "n1"), new KeepingPages(share, "n2")];
    await plain.makeDirectory(".holdfast");
    const [one, two] = [new CoherenceProbe("n1", () => "one"), new CoherenceProbe("n2", () => "two")];
    for (let i = 0; i < 20; i++) {
      await one.exchange(plain, NODES);
      await two.exchange(keeping, NODES);
    }
    assert.deepEqual([one.lateFor(), two.lateFor()], [[], ["n1"]]);
    for (let i = 0; i < 40; i++) await two.exchange(keeping, NODES);
    assert.deepEqual([two.present(), two.lateFor()], [[], ["n1"]], "also while that node is away");
  });

  it("forgets what was found out about a mount that was exchanged", async () => {
    const share = new MemoryShare();
    const plain = (node: string) => new MemoryVfs(share, node);
    await plain("n1").makeDirectory(".holdfast");
    let lives = 0;
    const [one, two] = [
      new CoherenceProbe("n1", () => `${++lives}`),
      new CoherenceProbe("n2", () => `${++lives}`),
    ];
    const look = async (vfs: Vfs, times: number) => {
      for (let i = 0; i < times; i++) {
        await one.exchange(plain("n1"), NODES);
        await two.exchange(vfs, NODES);
      }
    };
    await look(caching(plain("n2"), 12), 60);
    assert.deepEqual(two.lateFor(), ["n1"]);
    two.remounted();
    await look(plain("n2"), 5);
    assert.deepEqual(two.lateFor(), []);
  });

  it("does not count files of nodes that are gone, nor of other directories", async () => {
    const share = new MemoryShare();
    const vfs = new MemoryVfs(share, "n1");
    await vfs.makeDirectory(".holdfast");
    const gone = new CoherenceProbe("n2", () => "old");
    for (let i = 0; i < 3; i++) await gone.exchange(vfs, NODES);
    const sight = new CoherenceProbe("n1", () => "new");
    for (let i = 0; i < 5; i++) await sight.exchange(vfs, NODES);
    assert.deepEqual(sight.present(), []);
    const back = new CoherenceProbe("n2", () => "back");
    for (let i = 0; i < 3; i++) {
      await back.exchange(vfs, NODES);
      await sight.exchange(vfs, NODES);
    }
    assert.deepEqual(sight.present(), ["n2"]);
  });

  it("reads past what is no statement", async () => {
    const vfs = new MemoryVfs(new MemoryShare(), "n1");
    await vfs.makeDirectory(".holdfast");
    const sight = new CoherenceProbe("n1", () => "new");
    const random = Prng.fromSeed(seedOr(7));
    const file = await vfs.create(".holdfast/look-n2");
    for (const text of [
      "",
      "null",
      "[]",
      "{}",
      '{"life":1}',
      '{"life":"x","look":1e99,"folder":"f","saw":{},"late":[]}',
    ]) {
      await file.write(0, new TextEncoder().encode(text.padEnd(3000)));
      await sight.exchange(vfs, NODES);
    }
    const sound = JSON.stringify({
      life: "x",
      look: 1,
      folder: "f",
      saw: { n1: ["new", 1] },
      late: [],
    }).padEnd(2048);
    for (let i = 0; i < 300; i++) {
      const bytes = new TextEncoder().encode(sound.replace('"look":1', `"look":${i}`));
      for (let hits = random.below(4); hits > 0; hits--) bytes[random.below(80)] = random.below(256);
      await file.write(0, bytes);
      await sight.exchange(vfs, NODES);
    }
  });
});
