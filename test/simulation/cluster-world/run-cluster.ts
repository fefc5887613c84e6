import type { StoreKind } from "../../../src/storage/index.js";
import type { RunFailure, RunReport } from "../run-report.js";
import { type Simulation, Violation } from "../../../src/testing/sim/simulation.js";
import { ClusterWorld } from "./cluster-world.js";

/**
 * Runs one seed of the whole product to its end; with `scenes`, of the scenes that are played on it; with `fenced`,
 * of a cluster with a fence. `store`: the journal on a simulated file system, or a stand-in for RocksDB.
 * `sink` receives the trace as text. Never rejects.
 */
export async function runCluster(
  seed: number,
  sink: ((line: string) => void) | null = null,
  scenes = false,
  fenced = false,
  store: StoreKind = "journal",
): Promise<RunReport> {
  const world = new ClusterWorld(seed, scenes, fenced, store);
  world.sim.trace.sink = sink;
  let failure: RunFailure | null = null;
  try {
    await world.run();
  } catch (error) {
    failure = failureOf(error, world);
  } finally {
    world.population.end();
  }
  return {
    world: scenes ? "scenes" : fenced ? "fences" : store === "rocksdb" ? "rocksdb" : "cluster",
    seed,
    virtualUs: world.sim.nowUs,
    events: world.sim.events,
    tally: world.sim.tally,
    traceHash: world.sim.trace.value(),
    acknowledgedWrites: world.writes,
    answeredReads: world.reads,
    linearizable: world.population.linearizable,
    gaveUp: world.population.gaveUp,
    failure,
  };
}

/** What has ended a run, for its report. */
export function failureOf(error: unknown, world: { sim: Simulation; settings: object }): RunFailure {
  const thrown = error instanceof Error ? error : new Error(String(error));
  return {
    checker: thrown instanceof Violation ? thrown.checker : thrown.name,
    message: thrown.message,
    stack: thrown.stack ?? "",
    atUs: world.sim.nowUs,
    settings: JSON.stringify(world.settings),
  };
}
