import { existsSync } from "node:fs";
import type { BugName, KnownBug } from "../mutants/all.js";
import { planted } from "../mutants/planted.js";
import type * as oracle from "../oracle/oracle.js";
import * as sound from "./worlds.js";

/** etcd's files, which see what no safety checker can: who talks, and when. Tried after this many seeds. */
const ORACLE_DIRECTORY = process.env.DIR || "../shared/oracle/etcd-raft";
const SEEDS_BEFORE_ORACLE = 60;

/** What became of a planted bug. `killer` is null when it survived. */
export interface Killed {
  readonly name: string;
  /** The lesson or rule that it breaks. */
  readonly lesson: string;
  readonly description: string;
  readonly killer: string | null;
  readonly message: string;
  readonly world: string;
  readonly seed: number;
  /** The run that killed it, as `FINDER:SEED`. That run passes without a bug. */
  readonly soundRun?: string;
  readonly seedsTried: number;
  /** Of the processor. */
  readonly seconds: number;
}

/**
 * Runs seeds with one bug planted until a checker objects that is content without it, or this much processor time is
 * over. `soundRuns` are known to pass without a bug.
 */
export async function tryMutant(
  { name, rule, breaks, foundBy }: KnownBug,
  secondsMax: number,
  soundRuns: readonly string[] = [],
  begins: (world: string, seed: number) => void = () => undefined,
): Promise<Killed> {
  const begun = process.cpuUsage();
  const ended = (found: Pick<Killed, "killer" | "message" | "world" | "seed" | "soundRun">): Killed => {
    return { name, lesson: rule, description: breaks, ...found, seedsTried, seconds: spent(begun) };
  };
  let seedsTried = 0;
  const { HUNTS } = await planted<typeof sound>(name, import.meta.resolve("./worlds.js"));
  for (let seed = 1; spent(begun) < secondsMax; seed++) {
    for (const finder of foundBy) {
      if (finder === "etcd") {
        const differs = seed === SEEDS_BEFORE_ORACLE ? await oracleDiffers(name) : null;
        if (differs !== null)
          return ended({ killer: "etcd's files", message: differs, world: "oracle", seed: 0 });
        continue;
      }
      const world = HUNTS[finder];
      seedsTried++;
      begins(world.name, seed);
      const { failure, seed: found } = await world.run(seed);
      if (failure === null) continue;
      const soundRun = `${finder}:${seed}`;
      // A seed that fails without the bug too has found another one: it says nothing about this.
      if (!soundRuns.includes(soundRun) && (await sound.HUNTS[finder].run(seed)).failure !== null) continue;
      return ended({
        killer: failure.checker,
        message: failure.message,
        world: world.name,
        seed: found,
        soundRun,
      });
    }
  }
  return ended({ killer: null, message: "", world: "", seed: 0 });
}

/** Seconds of the processor since then: what passed on the clock says more about who else was at work. */
function spent(begun: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(begun);
  return (user + system) / 1e6;
}

/** Which of etcd's files no longer agree; null when all do or none are there. */
async function oracleDiffers(name: BugName): Promise<string | null> {
  if (!existsSync(ORACLE_DIRECTORY)) return null;
  const { runOracle } = await planted<typeof oracle>(name, import.meta.resolve("../oracle/oracle.js"));
  try {
    const { files, failed } = runOracle(ORACLE_DIRECTORY);
    if (failed === 0) return null;
    return files
      .filter(({ failures }) => failures.length > 0)
      .map(({ file }) => file)
      .join(", ");
  } catch (error) {
    return String(error);
  }
}
