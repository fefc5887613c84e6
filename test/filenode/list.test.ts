import assert from "node:assert/strict";
import type { VfsStat } from "../../src/vfs/api.js";
import { page, SortedParts } from "../../src/vfs/sorted-parts.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { Prng } from "../../src/testing/sim/prng.js";
import type { v1 } from "../../src/wire/index.js";
import { seedOr } from "../soak.js";
import { TestClient, type TestNode, World } from "./world.js";

const inOrder = (a: string, b: string) => (a < b ? -1 : a > b ? 1 : 0);

describe("names that are sorted in parts", () => {
  it("come in order, page by page, each once", async () => {
    const random = new Prng([seedOr(1), 2, 3, 4]);
    for (let round = 0; round < 50; round++) {
      const all = new Set<string>();
      while (all.size < round * 7) all.add(random.below(100_000).toString(36));
      const names = [...all];
      const parts = new SortedParts();
      const split = [];
      for (let at = 0; at < names.length; at += 9) split.push(names.slice(at, at + 9));
      for (const part of split) parts.add(part);
      const limit = 1 + random.below(20);
      const seen: string[] = [];
      for (let after = ""; ; after = seen.at(-1) ?? "") {
        const next = parts.page(after, limit);
        assert.deepEqual(await page(split, after, limit), next);
        seen.push(...next.names);
        if (!next.more) break;
      }
      assert.deepEqual(seen, names.sort(inOrder));
    }
  });
});

/** A share in which files go between the look at their names and the look at themselves. */
class Vanishing extends MemoryVfs {
  gone: readonly string[] = [];
  reads = 0;

  override async *names(path: string): AsyncGenerator<readonly string[]> {
    this.reads += 1;
    yield* super.names(path);
  }

  override async statAll(path: string, names: readonly string[]): Promise<readonly (VfsStat | null)[]> {
    for (const name of this.gone) await this.unlink(name).catch(() => undefined);
    return super.statAll(path, names);
  }
}

describe("a listing", () => {
  let vfs: Vanishing;
  let node: TestNode;
  let world: World;
  let alice: TestClient;
  const kept = Array.from({ length: 7 }, (_, i) => `z-kept-${i}`);
  const old = Array.from({ length: 25 }, (_, i) => `a-old-${String(i).padStart(2, "0")}`);

  beforeEach(async () => {
    world = new World();
    world.init();
    vfs = new Vanishing(world.share, "n1");
    node = await world.start("n1", { vfs });
    alice = await TestClient.make(1).open(node);
    for (const name of [...kept, ...old]) await vfs.create(name);
  });

  const ask = async (more: v1.IListRequest) => {
    const response = await alice.must({ list: { share: "demo", path: "", limit: 4, ...more } });
    assert.ok(response.list);
    return response.list;
  };

  it("has every file that stands there all the while, and reads the folder once", async () => {
    const seen: string[] = [];
    let reply = await ask({ listing: 1 });
    vfs.gone = old;
    for (;;) {
      seen.push(...(reply.entries ?? []).map((entry) => entry.name ?? ""));
      if (!reply.more) break;
      reply = await ask({ after: reply.after ?? "", listing: reply.listing ?? 0 });
    }
    assert.deepEqual(seen, [...old.slice(0, 4), ...kept]);
    assert.equal(vfs.reads, 1);
  });

  it("has them too for a client that goes on behind its last entry", async () => {
    vfs.gone = old;
    const seen: string[] = [];
    for (let more = true; more; ) {
      const reply = await ask({ after: seen.at(-1) ?? "" });
      assert.ok((reply.entries ?? []).length > 0, "a page without entries ends such a listing");
      seen.push(...(reply.entries ?? []).map((entry) => entry.name ?? ""));
      more = reply.more ?? false;
    }
    assert.deepEqual(seen, kept);
  });

  it("is filtered only while it is kept, so that no call reads the folder for each page", async () => {
    assert.deepEqual((await ask({ listing: 1, containing: "KEPT" })).entries, []);
    assert.equal((await ask({ containing: "KEPT" })).entries?.length, 4);
  });

  it("is kept beside others up to 2,000,000 names", async () => {
    const { listings } = node.node.core;
    const keep = (count: number) => {
      const names = async function* () {
        for (let left = count; left > 0; left -= 1_000) yield Array<string>(Math.min(left, 1_000)).fill("a");
      };
      return listings.open(1, Object.assign(new Vanishing(world.share, "n1"), { names }), "demo", "other");
    };
    const { after = "", listing = 0 } = await ask({ listing: 1 });
    await keep(2_000_000 - kept.length - old.length);
    await ask({ after, listing });
    assert.equal(vfs.reads, 1);
    await keep(2_000_000 - kept.length - old.length + 1);
    await ask({ after, listing });
    assert.equal(vfs.reads, 2);
  });

  it("goes on at another node, and after a long pause", async () => {
    const first = await ask({ listing: 1 });
    world.time.advance(120_000);
    const second = await ask({ after: first.after ?? "", listing: first.listing ?? 0 });
    assert.equal(vfs.reads, 2);
    const n2 = await world.start("n2");
    const bob = await TestClient.make(2).open(n2);
    const { list } = await bob.must({
      list: { share: "demo", path: "", after: second.after ?? "", listing: second.listing ?? 0 },
    });
    const names = [first, second, list].flatMap((reply) => (reply?.entries ?? []).map((entry) => entry.name));
    assert.deepEqual(names, [...old, ...kept]);
  });
});
