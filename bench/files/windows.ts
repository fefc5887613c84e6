import { randomBytes } from "node:crypto";
import { comparison, type Rounds } from "./figures.js";
import type { Run } from "./run.js";
import { type SmbPlace, WindowsClient } from "./windows-client.js";

/** Samba, then Holdfast with continuous availability and without. */
export type Targets = readonly [SmbPlace, SmbPlace, SmbPlace];
export const TARGET_NAMES = ["Samba", "Holdfast, CA on", "Holdfast, CA off"] as const;

export function headFor(files: number): string[] {
  return [`${files} files`, "Samba", "CA on", "ratio", "CA off", "ratio"];
}

export const FILE_BYTES = 4_096;
const DATA = randomBytes(FILE_BYTES);

/** What is done to each file, in this order. */
export const STEPS: Record<string, (client: WindowsClient, name: string) => Promise<void>> = {
  "create, write 4 KB, close": (client, name) => client.createFile(name, DATA),
  "open, close": async (client, name) => client.close(await client.open(name)),
  "open, read 4 KB, close": (client, name) => client.readFile(name, FILE_BYTES),
  rename: (client, name) => client.rename(name, `${name}.old`),
  delete: (client, name) => client.delete(`${name}.old`),
};

/** Small files, one request at a time. Returns the rows under `headFor`. */
export async function windowsRows(rounds: Rounds, targets: Targets, files: number): Promise<string[][]> {
  const steps = Object.entries(STEPS).map(([work, step], stepIndex) => {
    const run = async (place: SmbPlace, round: number): Promise<Run> => {
      const client = await WindowsClient.connect(place);
      try {
        const directory = `windows-${round}`;
        if (stepIndex === 0) await client.makeDirectory(directory);
        const began = performance.now();
        for (let i = 0; i < files; i++) await step(client, `${directory}\\file-${i}`);
        return { seconds: (performance.now() - began) / 1_000, cpuSeconds: Number.NaN, memoryMb: Number.NaN };
      } finally {
        client.end();
      }
    };
    const on = (at: 0 | 1 | 2) =>
      rounds.add(TARGET_NAMES[at], work, files, "files", (round) => run(targets[at], round));
    return [on(0), on(1), on(2)] as const;
  });
  await rounds.warmUp(steps.flat());
  await rounds.inTurns(steps.flat());
  return steps.map((series) => comparison(series[0].work, ...series));
}
