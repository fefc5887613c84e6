import { ClusterWorld } from "../../src/testing/cluster-world/cluster-world.js";
import { lateMember } from "../../src/testing/cluster-world/late-member-scene.js";
import { soloScenes } from "../../src/testing/cluster-world/scenes.js";

/** Plays nothing but that scene. True if it came about. */
export async function playLateMember(seed: number): Promise<boolean> {
  const world = new ClusterWorld(seed, true);
  soloScenes.set(world, lateMember);
  await world.run().finally(() => world.population.end());
  return world.sim.tally.situations.has("scene: served by a member that applies late");
}
