import { ClusterWorld } from "./cluster-world/cluster-world.js";
import { lateMember } from "./cluster-world/late-member-scene.js";
import { massReclaim } from "./cluster-world/reclaim-scene.js";
import { soloScenes } from "./cluster-world/scenes.js";
import type { Stage } from "./cluster-world/storage-scenes.js";
import { Violation } from "../../src/testing/sim/simulation.js";

const SCENES = { lateMember, massReclaim };
const SEEDS_MAX = 12;

type Scene = (stage: Stage) => Promise<void>;

async function play(scene: Scene, seed: number): Promise<ClusterWorld> {
  const world = new ClusterWorld(seed, true);
  soloScenes.set(world, scene);
  await world.run().finally(() => world.population.end());
  return world;
}

/** A world that plays nothing but one scene. The `failure` of a run is the checker that objects, if one does. */
export function soloWorld(name: string, scene: Scene) {
  const run = async (seed: number) => {
    try {
      await play(scene, seed);
      return { seed, failure: null };
    } catch (error) {
      const checker = error instanceof Violation ? error.checker : (error as Error).name;
      return { seed, failure: { checker, message: (error as Error).message } };
    }
  };
  return { name, run };
}

/** Plays nothing but one scene, seed after seed, until all these situations have come about. */
export async function playUntil(scene: keyof typeof SCENES, situations: readonly string[]): Promise<void> {
  const missing = new Set(situations);
  for (let seed = 1; missing.size > 0; seed++) {
    if (seed > SEEDS_MAX) throw new Error(`never reached: ${[...missing].join(", ")}`);
    const world = await play(SCENES[scene], seed);
    for (const name of situations) if (world.sim.tally.situations.has(`scene: ${name}`)) missing.delete(name);
  }
}
