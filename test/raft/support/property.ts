import fc from "fast-check";
import { seedOr } from "../../soak.js";

/** Runs a property; env SEED replays one, and a failure prints the seed to use. RUNS changes the number of runs. */
export function check<T extends [unknown, ...unknown[]]>(property: fc.IProperty<T>, runs = 300): void {
  fc.assert(property, { numRuns: Number(process.env["RUNS"]) || runs, seed: seedOr(1) });
}
