import { closeSync, fsyncSync, openSync } from "node:fs";
import { dirname, join } from "node:path";
import { figure, table } from "../markdown.js";
import { BareLog } from "./bare-log.js";
import { comparison, type Rounds, ratio } from "./figures.js";
import { headFor, type Step, stepOn, type Targets, windowsSeries } from "./windows.js";

/** What continuous availability adds to a step at the least. */
interface Needs {
  readonly commits: number;
  readonly fsyncs: readonly ("file" | "directory")[];
}

/** A persistent handle takes a commit to open and one to close; a rename and a delete take one for their intent. */
const NEEDS: Record<Step, Needs> = {
  "create, write 4 KB, close": { commits: 2, fsyncs: ["file", "directory"] },
  "open, close": { commits: 2, fsyncs: [] },
  "open, read 4 KB, close": { commits: 2, fsyncs: [] },
  rename: { commits: 1, fsyncs: ["directory"] },
  delete: { commits: 1, fsyncs: ["directory"] },
};

/** Pays that for a step which Samba has just done to the file `name` in the directory `share`. */
async function makeDurable(log: BareLog, share: string, step: Step, name: string): Promise<void> {
  const { commits, fsyncs } = NEEDS[step];
  const path = join(share, ...name.split("\\"));
  for (const what of fsyncs) {
    const fd = openSync(what === "file" ? path : dirname(path), "r");
    fsyncSync(fd);
    closeSync(fd);
  }
  for (let i = 0; i < commits; i++) await log.commit();
}

/**
 * The table of the scripted client, and that of its floor: Samba with only the commits and fsyncs added. `share` is Samba's
 * directory; the bare log lies in `directory`.
 */
export async function windowsAndFloor(
  rounds: Rounds,
  targets: Targets,
  files: number,
  { share, directory }: { readonly share: string; readonly directory: string },
): Promise<string[][]> {
  const log = await BareLog.start(directory);
  const steps = windowsSeries(rounds, targets, files).map(({ step, series }) => {
    const run = stepOn(targets[0], step, files, "floor", (name) => makeDurable(log, share, step, name));
    return { step, series, floor: rounds.add("floor", step, files, "files", run) };
  });
  try {
    const all = steps.flatMap(({ series, floor }) => [...series, floor]);
    await rounds.warmUp(all);
    await rounds.inTurns(all);
  } finally {
    await log.stop();
  }
  const floors = steps.map(({ step, series: [samba, on], floor }) => {
    const { commits, fsyncs } = NEEDS[step];
    const [, , ...measured] = comparison(step, samba, floor);
    return [step, String(commits), String(fsyncs.length), ...measured, figure(ratio(on, floor))];
  });
  return [
    table(
      headFor(files),
      steps.map(({ step, series }) => comparison(step, ...series)),
    ),
    table(
      ["the floor", "commits", "fsyncs", "rate", "ratio to Samba", "CA on takes so many times as long"],
      floors,
    ),
  ];
}
