import { randomBytes } from "node:crypto";
import { comparison, type Rounds, type Series } from "./figures.js";
import { type SmbPlace, WindowsClient } from "./windows-client.js";

/** Samba, then Holdfast with continuous availability and without. */
export type Targets = readonly [SmbPlace, SmbPlace, SmbPlace];
export const TARGET_NAMES = ["Samba", "Holdfast, CA on", "Holdfast, CA off"] as const;

export function headFor(files: number): string[] {
  return [`${files} files`, "Samba", "CA on", "ratio", "CA off", "ratio"];
}

export const FILE_BYTES = 4_096;
export const DATA = randomBytes(FILE_BYTES);

/** What is done to each file, in this order. */
export const STEPS = {
  "create, write 4 KB, close": (client, name) => client.createFile(name, DATA),
  "open, close": async (client, name) => client.close(await client.open(name)),
  "open, read 4 KB, close": (client, name) => client.readFile(name, FILE_BYTES),
  rename: (client, name) => client.rename(name, `${name}.old`),
  delete: (client, name) => client.delete(`${name}.old`),
} satisfies Record<string, (client: WindowsClient, name: string) => Promise<void>>;

export type Step = keyof typeof STEPS;

/** One step on all files of a round, one request at a time. */
export function stepOn(place: SmbPlace, step: Step, files: number): Series["run"] {
  return async (round) => {
    const client = await WindowsClient.connect(place);
    try {
      const directory = `windows-${round}`;
      if (step === "create, write 4 KB, close") await client.makeDirectory(directory);
      const began = performance.now();
      for (let i = 0; i < files; i++) await STEPS[step](client, `${directory}\\file-${i}`);
      return { seconds: (performance.now() - began) / 1_000, cpuSeconds: Number.NaN, memoryMb: Number.NaN };
    } finally {
      client.end();
    }
  };
}

/** The series of each step, by target. */
function windowsSeries(rounds: Rounds, targets: Targets, files: number) {
  return (Object.keys(STEPS) as Step[]).map((step) => {
    const on = (at: 0 | 1 | 2) =>
      rounds.add(TARGET_NAMES[at], step, files, "files", stepOn(targets[at], step, files));
    return { step, series: [on(0), on(1), on(2)] as const };
  });
}

/** Returns the rows under `headFor`. */
export async function windowsRows(rounds: Rounds, targets: Targets, files: number): Promise<string[][]> {
  const steps = windowsSeries(rounds, targets, files);
  const all = steps.flatMap(({ series }) => series);
  await rounds.warmUp(all);
  await rounds.inTurns(all);
  return steps.map(({ step, series }) => comparison(step, ...series));
}
