import { CORE_SITUATIONS, runCore } from "./core-world/index.js";
import {
  CLUSTER_SITUATION_SEEDS,
  CLUSTER_SITUATIONS,
  damagesDisks,
  FENCE_SITUATIONS,
  JOURNAL_SITUATIONS,
  POSIX_SEEDS_FROM,
  POSIX_SITUATIONS,
  ROCKSDB_SITUATIONS,
  runCluster,
  SCENE_SITUATIONS,
} from "./cluster-world/index.js";
import { directoryLeases } from "./cluster-world/directory-scene.js";
import { contentsPut } from "./cluster-world/put-scene.js";
import type { RunReport } from "./run-report.js";
import { OPERATOR_SITUATIONS, runRoughOperator } from "./lean/rough-operator.js";
import { LEAN_SITUATIONS, runLean } from "./lean/run.js";
import { replayScenes } from "./replay-scenes.js";
import { soloWorld } from "./solo-scenes.js";

/** A world that seeds can be run in. */
export interface World {
  readonly name: string;
  /** What a run of many seeds has to have reached. */
  readonly situations: readonly string[];
  /** Seeds after which a missing situation counts as a failure. */
  readonly seedsForSituations: number;
  /** Seeds that together reach all of them: run when a shorter run has not. Empty: only many seeds can tell. */
  readonly situationSeeds: readonly number[];
  run(seed: number, sink?: ((line: string) => void) | null): RunReport | Promise<RunReport>;
}

/** The consensus core alone: fast, thousands of seeds. */
export const coreWorld: World = {
  name: "core",
  situations: CORE_SITUATIONS,
  seedsForSituations: 400,
  situationSeeds: [],
  run: (seed, sink = null) => runCore(seed, sink),
};

/**
 * The whole product but gRPC: slower, and with files, leases, takeovers and the client library. Each node has the journal, on a
 * file system that loses what was not synced.
 */
export const clusterWorld: World = {
  name: "cluster",
  situations: [...new Set([...CLUSTER_SITUATIONS, ...JOURNAL_SITUATIONS])],
  seedsForSituations: 100,
  situationSeeds: CLUSTER_SITUATION_SEEDS,
  run: (seed, sink = null) => runCluster(seed, sink),
};

/** The same with the wrapper of RocksDB as every node's store, on a stand-in for the database. */
export const rocksdbWorld: World = {
  name: "rocksdb",
  situations: ROCKSDB_SITUATIONS,
  seedsForSituations: 100,
  // Short runs whose settings have those faults; more than are needed, because a change moves what a seed does.
  situationSeeds: [2144, 2502, 1345, 5445, 4242, 5424, 3086, 4619, 6001, 4788, 1093, 1370, 4858, 2187],
  run: (seed, sink = null) => runCluster(seed, sink, false, false, "rocksdb"),
};

/** Of the seeds of a world those in which disks are damaged: the first, the second, and so on. */
function damaged(world: World): World {
  const run: World["run"] = (nth, sink = null) => {
    let seed = 0;
    for (let left = nth; left > 0; left--)
      do seed++;
      while (!damagesDisks(seed));
    return world.run(seed, sink);
  };
  return { ...world, run };
}

/** The whole product in situations that are played on purpose, without any other fault. */
export const sceneWorld: World = {
  name: "scenes",
  situations: SCENE_SITUATIONS,
  seedsForSituations: 20,
  situationSeeds: [],
  run: (seed, sink = null) => runCluster(seed, sink, true),
};

/** The whole product with a fence: stalls of the storage, hung mounts, dead hosts and deposed leaders. */
export const fenceWorld: World = {
  name: "fences",
  situations: FENCE_SITUATIONS,
  seedsForSituations: 20,
  situationSeeds: [],
  run: (seed, sink = null) => runCluster(seed, sink, false, true),
};

/** The whole product with POSIX clients beside the others. A failure names the seed that it has in the world "cluster". */
export const posixWorld: World = {
  name: "posix",
  situations: POSIX_SITUATIONS,
  seedsForSituations: 20,
  // The first is short, has kills, and reaches all of them.
  situationSeeds: [44, 98, 1, 2, 3, 104],
  run: (seed, sink = null) => runCluster(POSIX_SEEDS_FROM + seed, sink),
};

/** Few clients and many faults, some of which last while the clients have to make progress. */
export const leanWorld: World = {
  name: "lean",
  situations: LEAN_SITUATIONS,
  seedsForSituations: 60,
  // The first seeds have no holders of a named lock and no servers on `own`, and one seed in thirty rejects a call for a full disk.
  situationSeeds: [1_000, 1_003, 1_006, 1_007, 1_008, 1_011, 1_014, 1_040, 1_092],
  run: runLean,
};

/** The lean world's hosts, with programs that never let go and an operator who closes, removes, restores and recovers. */
export const operatorWorld: World = {
  name: "operators",
  situations: OPERATOR_SITUATIONS,
  seedsForSituations: 20,
  situationSeeds: [],
  run: runRoughOperator,
};

export const WORLDS: readonly World[] = [
  coreWorld,
  clusterWorld,
  rocksdbWorld,
  sceneWorld,
  fenceWorld,
  posixWorld,
  leanWorld,
  operatorWorld,
];

/** Those in which planted bugs are looked for. */
export const HUNTS = {
  core: coreWorld,
  cluster: clusterWorld,
  damaged: damaged(clusterWorld),
  scenes: sceneWorld,
  replays: soloWorld("replays", replayScenes),
  // A run of all scenes mostly ends before it comes to these two.
  directoryLeases: soloWorld("directory leases", directoryLeases),
  puts: soloWorld("puts", contentsPut),
  fences: fenceWorld,
  lean: leanWorld,
  operators: operatorWorld,
  leanAppends: { name: "lean appends", run: (seed: number) => runLean(seed, null, true) },
  leanOwners: { name: "lean owners", run: (nth: number) => runLean(997 + 3 * nth) },
  leanObjects: { name: "lean objects", run: (nth: number) => runLean(998 + 3 * nth) },
  leanHolders: { name: "lean holders", run: (nth: number) => runLean(999 + 3 * nth) },
  damagedRocksdb: damaged(rocksdbWorld),
  rocksdbScenes: { ...sceneWorld, run: (seed: number) => runCluster(seed, null, true, false, "rocksdb") },
};
