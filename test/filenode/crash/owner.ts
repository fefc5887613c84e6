/** The owner that dies: a process of its own that runs one scenario. HOLDFAST_CRASH_AT lets it die on the way. */
import { writeSync } from "node:fs";
import { play } from "./play.js";
import { scenarios } from "./scenarios.js";

const [directory = "", number = "0"] = process.argv.slice(2);
const scenario = scenarios[Number(number)];
if (scenario === undefined) throw new Error(`no scenario ${number}`);

await play(directory, scenario, (begun) => writeSync(1, `${JSON.stringify(begun)}\n`));
process.exit(0);
