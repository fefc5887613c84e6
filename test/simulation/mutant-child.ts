/** One planted bug in a process of its own: MUTANT, SECONDS_EACH and SOUND_RUNS by environment, one line of JSON a seed, then the result. */
import { bugNamed } from "../mutants/all.js";
import { tryMutant } from "./mutants.js";

const result = await tryMutant(
  bugNamed(process.env.MUTANT ?? ""),
  Number(process.env.SECONDS_EACH),
  (process.env.SOUND_RUNS ?? "").split(","),
  (world, seed) => {
    process.stdout.write(`${JSON.stringify({ world, seed })}\n`);
  },
);
process.stdout.write(`${JSON.stringify({ result })}\n`);
