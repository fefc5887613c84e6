import assert from "node:assert/strict";
import { cachedAppends } from "./cluster-world/caching-scene.js";
import { ClusterWorld } from "./cluster-world/cluster-world.js";
import { soloScenes } from "./cluster-world/scenes.js";

describe("simulation of clients that cache writes", () => {
  for (const seed of [1, 2])
    it(`seed ${seed}: each open is told the size and time of all that was appended before it`, async () => {
      const world = new ClusterWorld(seed, true);
      soloScenes.set(world, cachedAppends);
      await world.run().finally(() => world.population.end());
      assert.ok(world.sim.tally.situations.has("scene: opened while another client cached writes"));
    });
});
