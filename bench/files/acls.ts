import type { HoldfastCluster } from "../holdfast-cluster.js";
import { figure } from "../markdown.js";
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
const WARM_UP = 1_000;
const SAMPLES = 2_000;

/** The share with ACLs and the one without take turns, request by request, so that they meet the same machine. */
export async function aclRows(cluster: HoldfastCluster): Promise<string[][]> {
  const rows: string[][] = [];
  for (const [share, mode] of Object.entries({ demo: "CA on", office: "CA off" })) {
    const [plain, secured] = [await timer(cluster, share), await timer(cluster, `${share}-acls`)];
    for (let i = 0; i < WARM_UP + SAMPLES; i++)
      for (const each of i % 2 === 0 ? [plain, secured] : [secured, plain]) await each.once(i);
    for (const work of ["open", "read", "write"] as const) {
      const [without, within] = [plain.medianOf(work), secured.medianOf(work)];
      rows.push([
        `${work}, ${mode}`,
        `${figure(without)} ms`,
        `${figure(within)} ms`,
        (within / without).toFixed(2),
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
    medianOf: (work: keyof typeof times) => median(times[work].slice(WARM_UP)),
    async once(i: number): Promise<void> {
      const file = await timed("open", () => client.open(`acls\\${i % FILES}`));
      await timed("read", () => client.read(file, FILE_BYTES));
      await timed("write", () => client.write(file, data));
      await client.close(file);
    },
  };
}
