import assert from "node:assert/strict";
import { MemoryShare } from "../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { hiddenNames } from "./effects/operations.js";
import { quiet, TestClient, World } from "./world.js";

const FAULTS = {
  hangs: () => new Promise<void>(() => {}),
  fails: () => Promise.reject(new Error("the storage fails")),
};

for (const [does, fault] of Object.entries(FAULTS))
  describe(`staged content is removed from a share while another share ${does}`, () => {
    /** Only n2 has the broken share, and only n2 hears of events. */
    async function stagedAt(owner: "n1" | "n2") {
      const world = new World();
      world.init();
      const broken = new MemoryVfs(new MemoryShare(() => 0), "n2", fault);
      const nodes = {
        n1: await world.start("n1", {
          coordinator: { ...world.coordinator.client(), watch: () => () => {} },
        }),
        n2: await world.start("n2", { otherShares: { broken } }),
      };
      const client = await TestClient.make(1).open(nodes[owner]);
      await client.must({ stage: { share: "demo", path: "new", staged: client.guid, data: Buffer.of(1) } });
      const assertLeft = async (count: number) => {
        await quiet();
        assert.equal(hiddenNames(world.share).length, count);
      };
      await assertLeft(1);
      return { world, ...nodes, client, assertLeft };
    }

    it("when its session ends", async () => {
      const { client, assertLeft } = await stagedAt("n2");
      await client.must({ closeSession: {} });
      await assertLeft(0);
    });

    it("when its session ends after a failover", async () => {
      const { world, n1, n2, client, assertLeft } = await stagedAt("n1");
      world.kill(n1);
      await assertLeft(1);
      await new TestClient(client.guid).askForSession(n2, client.info.sessionId ?? 0);
      await assertLeft(0);
    });

    it("when its owner dies before it has removed it", async () => {
      const { world, n1, client, assertLeft } = await stagedAt("n1");
      await client.must({ closeSession: {} });
      await assertLeft(1);
      world.kill(n1);
      await assertLeft(0);
    });
  });
