import type { HoldfastCluster } from "../holdfast-cluster.js";
import { figure } from "../markdown.js";
import { ratios, spread } from "../results.js";
import { median } from "../samples.js";
import { FILE_BYTES } from "./windows.js";
import { WindowsClient } from "./windows-client.js";

/** Like "demo" and "office". */
export const ACL_SHARES = [
  { name: "demo-acls", acls: true },
  { name: "office-acls", acls: true, continuouslyAvailable: false },
];

export const ACL_HEAD = ["time of", "without ACLs", "with", "ratio"];

const FILES = 20;
const WARM_UP = 500;
/** Of a round. */
const SAMPLES = 300;

/** The share with ACLs and the one without take turns, request by request, so that they meet the same machine. */
export async function aclRows(cluster: HoldfastCluster, rounds: number): Promise<string[][]> {
  const rows: string[][] = [];
  for (const [share, mode] of Object.entries({ demo: "CA on", office: "CA off" })) {
    const [plain, secured] = [await timer(cluster, share), await timer(cluster, `${share}-acls`)];
    for (let i = 0; i < WARM_UP + rounds * SAMPLES; i++)
      for (const each of i % 2 === 0 ? [plain, secured] : [secured, plain]) await each.once(i);
    for (const work of ["open", "read", "write"] as const) {
      const [without, within] = [plain.medians(work, rounds), secured.medians(work, rounds)];
      rows.push([
        `${work}, ${mode}`,
        figure(median(without), "ms"),
        figure(median(within), "ms"),
        spread(ratios(within, without)),
      ]);
    }
    for (const { client } of [plain, secured]) client.end();
  }
  return rows;
}

async function timer(cluster: HoldfastCluster, share: string) {
  const client = await WindowsClient.connect(cluster.smb(0, share));
  const data = Buffer.alloc(FILE_BYTES);
  await client.makeDirectory("acls");
  for (let i = 0; i < FILES; i++) await client.createFile(`acls\\${i}`, data);
  const times = { open: [] as number[], read: [] as number[], write: [] as number[] };
  const timed = async <T>(work: keyof typeof times, run: () => Promise<T>): Promise<T> => {
    const began = performance.now();
    const result = await run();
    times[work].push(performance.now() - began);
    return result;
  };
  return {
    client,
    medians: (work: keyof typeof times, rounds: number) =>
      Array.from({ length: rounds }, (_, round) =>
        median(times[work].slice(WARM_UP + round * SAMPLES).slice(0, SAMPLES)),
      ),
    async once(i: number): Promise<void> {
      const file = await timed("open", () => client.open(`acls\\${i % FILES}`));
      await timed("read", () => client.read(file, FILE_BYTES));
      await timed("write", () => client.write(file, data));
      await client.close(file);
    },
  };
}
