import { ClusterWorld } from "../../src/testing/cluster-world/cluster-world.js";
import { lateMember } from "../../src/testing/cluster-world/late-member-scene.js";
import { massReclaim } from "../../src/testing/cluster-world/reclaim-scene.js";
import { soloScenes } from "../../src/testing/cluster-world/scenes.js";

const SCENES = { lateMember, massReclaim };
const SEEDS_MAX = 12;

/** Plays nothing but one scene, seed after seed, until all these situations have come about. */
export async function playUntil(scene: keyof typeof SCENES, situations: readonly string[]): Promise<void> {
  const missing = new Set(situations);
  for (let seed = 1; missing.size > 0; seed++) {
    if (seed > SEEDS_MAX) throw new Error(`never reached: ${[...missing].join(", ")}`);
    const world = new ClusterWorld(seed, true);
    soloScenes.set(world, SCENES[scene]);
    await world.run().finally(() => world.population.end());
    for (const name of situations) if (world.sim.tally.situations.has(`scene: ${name}`)) missing.delete(name);
  }
}
