import assert from "node:assert/strict";
import { Prng } from "../../src/testing/sim/prng.js";
import { v1 } from "../../src/wire/index.js";
import { seedsOr } from "../soak.js";
import { TestClient, type TestNode, World } from "./world.js";

/** A plain handle ends with its node, so its new file is not synced before the response; whoever syncs content syncs the name. */
describe("a file that was made through a plain handle", () => {
  const plain = { kind: v1.HandleKind.PLAIN, createGuid: null };
  const ROUNDS = 20;
  let world: World;
  let n1: TestNode;

  /** What stands at "f" after the power failed; null: nothing. */
  async function afterPowerCut(
    seed: number,
    use: (client: TestClient) => Promise<void>,
  ): Promise<string | null> {
    world = new World();
    world.init();
    n1 = await world.start("n1");
    await use(await TestClient.make(1).open(n1));
    world.share.powerCut(new Prng([seed, 1, 2, 3]));
    const stat = await n1.vfs.stat("f");
    if (stat === null) return null;
    const file = await n1.vfs.open("f", { write: false });
    return new TextDecoder().decode(await file.read(0, 100));
  }

  it("outlives a power failure once it was flushed", async () => {
    for (const seed of seedsOr(0, ROUNDS)) {
      const left = await afterPowerCut(seed, async (alice) => {
        const open = await alice.openFile("f", plain);
        await alice.write(open, 0, "text");
        await alice.must({ flush: { handle: open.handle ?? null } });
      });
      assert.equal(left, "text");
    }
  });

  it("outlives it once something was written through a persistent handle", async () => {
    for (const seed of seedsOr(0, ROUNDS)) {
      const left = await afterPowerCut(seed, async (alice) => {
        const open = await alice.openFile("f", plain);
        await alice.must({ close: { handle: open.handle ?? null } });
        await alice.write(await alice.openFile("f"), 0, "text");
      });
      assert.equal(left, "text");
    }
  });

  it("may be lost before", async () => {
    const left = new Set<string | null>();
    for (const seed of seedsOr(0, ROUNDS))
      left.add(await afterPowerCut(seed, async (alice) => void (await alice.openFile("f", plain))));
    assert.ok(left.has(null));
  });
});
