/** The parts of `make bench-keys` that run `once`: its rate beside the same job on etcd, and keys that expire. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { connectKeys, type OnceOptions, type ResumeKeys } from "../src/client/index.js";
import { startEtcd } from "./etcd-cluster.js";
import { type HoldfastCluster, startHoldfast } from "./holdfast-cluster.js";
import { figure, table } from "./markdown.js";
import { type Child, waitFor } from "./processes.js";

export const IN_FLIGHT = 64;
const ROUND_MS = 1_000;
/** V8 needs longer than one round to compile what a request runs through. */
const WARM_MS = 5_000;
const TTL_MS = 5_000;
const WITHIN_MS = 60_000;
/** With what the library adds, an intent and a response have about as many bytes as a value of etcd. */
const INTENT = "i".repeat(230);
const VALUE = Buffer.alloc(256, 1);
const STEPS = { fingerprint: null, intent: () => INTENT, effect: (intent: string) => intent };

/** Runs the request with this number under a key. */
type Request = (key: string, request: number) => Promise<unknown>;

export const inParallel = (workers: number, work: (worker: number) => Promise<void>) =>
  Promise.all(Array.from({ length: workers }, (_, worker) => work(worker)));

/** The median and the range. */
export function spread(values: readonly number[]): string {
  const sorted = values.toSorted((a, b) => a - b);
  const at = (index: number) => figure(sorted.at(index) ?? Number.NaN);
  return `${at(Math.floor(sorted.length / 2))} (${at(0)} to ${at(-1)})`;
}

const serverOf = ({ addresses: nodes }: HoldfastCluster, server: string) =>
  connectKeys({ nodes, server, group: server, leaseMs: 10_000, resolve: STEPS.effect });

let names = 0;

/** Requests a second. Each has a new key, or each worker numbers its requests under one. */
async function rateOf(run: Request, workers: number, hasNewKeys: boolean, forMs: number): Promise<number> {
  const beganMs = performance.now();
  let done = 0;
  await inParallel(workers, async () => {
    const own = `request/${++names}`;
    for (let request = 1; performance.now() - beganMs < forMs; request++, done++)
      await (hasNewKeys ? run(`request/${++names}`, 1) : run(own, request));
  });
  return (1_000 * done) / (performance.now() - beganMs);
}

/** The two take turns, and each ratio is of neighbouring rounds. */
export async function requestRates(directory: string, rounds: number): Promise<string[]> {
  const etcd = await startEtcd(join(directory, "etcd"));
  const onEtcd: Request = async (key, request) => {
    for (const version of [2 * request - 2, 2 * request - 1])
      assert.ok(await etcd.putAt(key, version, VALUE));
  };
  try {
    const cluster = await startHoldfast(join(directory, "requests"), null);
    const keys = serverOf(cluster, "api");
    try {
      const rows = await rateRows([onEtcd, (key, request) => keys.once(key, request, STEPS)], rounds);
      return table(["requests a second", "etcd", "`once`", "ratio"], rows);
    } finally {
      keys.close();
      await cluster.stop();
    }
  } finally {
    await etcd.stop();
  }
}

async function rateRows([theirs, ours]: readonly [Request, Request], rounds: number): Promise<string[][]> {
  for (const run of [theirs, ours]) await rateOf(run, IN_FLIGHT, true, WARM_MS);
  const rows: string[][] = [];
  for (const hasNewKeys of [true, false])
    for (const workers of [1, IN_FLIGHT]) {
      const columns: [number[], number[], number[]] = [[], [], []];
      // The first round warms up.
      for (let round = 0; round <= rounds; round++) {
        const etcd = await rateOf(theirs, workers, hasNewKeys, ROUND_MS);
        const once = await rateOf(ours, workers, hasNewKeys, ROUND_MS);
        if (round > 0) for (const [i, value] of [etcd, once, once / etcd].entries()) columns[i]?.push(value);
      }
      rows.push([
        `${hasNewKeys ? "a new key for each" : "one key for each client"}, ${workers} in flight`,
        ...columns.map(spread),
      ]);
    }
  return rows;
}

async function heapMbOf(node: Child): Promise<number> {
  const askedMs = Date.now();
  node.process.kill("SIGURG");
  return waitFor(`the heap of ${node.name}`, [node], WITHIN_MS, () => {
    const [, atMs, bytes] = [...node.tail.matchAll(/heap at (\d+): (\d+)\n/g)].at(-1) ?? [];
    return Promise.resolve(Number(atMs) >= askedMs ? Number(bytes) / 2 ** 20 : null);
  });
}

/** Runs requests under keys that expire, until the last key is gone. Returns the longest store of `other` meanwhile, in ms. */
async function passThrough(keys: ResumeKeys, other: ResumeKeys, requests: number): Promise<number> {
  const options: OnceOptions = { ttlMs: TTL_MS };
  const { epoch } = await other.claim("other", VALUE);
  let [begun, longestMs, isOver] = [0, 0, false];
  const load = async () => {
    await inParallel(IN_FLIGHT, async () => {
      while (begun++ < requests) await keys.once(`request/${++names}`, STEPS, options);
    });
    const last = `request/${names}`;
    await waitFor("the last key to expire", [], WITHIN_MS, async () =>
      (await keys.get(last)) ? null : true,
    );
    await waitFor("all keys to expire", [], WITHIN_MS, async () => {
      for await (const _ of keys.list()) return null;
      return true;
    });
  };
  const probe = async () => {
    while (!isOver) {
      const sentMs = performance.now();
      await other.store("other", epoch ?? 0, VALUE);
      longestMs = Math.max(longestMs, performance.now() - sentMs);
    }
  };
  await Promise.all([load().finally(() => (isOver = true)), probe()]);
  return longestMs;
}

/** The heaps are measured after a full collection. A tenth of the requests comes first, and fills the nodes' bounded caches. */
export async function expiringKeys(directory: string, requests: number): Promise<string[]> {
  const { NODE_OPTIONS = "" } = process.env;
  process.env["NODE_OPTIONS"] =
    `${NODE_OPTIONS} --expose-gc --import ${new URL("heap-probe.js", import.meta.url).href}`;
  const cluster = await startHoldfast(join(directory, "expiry"), null).finally(
    () => (process.env["NODE_OPTIONS"] = NODE_OPTIONS),
  );
  const [keys, other] = [serverOf(cluster, "api"), serverOf(cluster, "other")];
  const heaps = async (when: string) => [
    `heap ${when}, MB`,
    ...(await Promise.all([cluster.leader, ...cluster.followers].map(heapMbOf))).map((mb) => figure(mb)),
  ];
  try {
    const rows = [await heaps("at the start")];
    await passThrough(keys, other, requests / 10);
    rows.push(await heaps("after the warm-up"));
    const longestMs = await passThrough(keys, other, requests);
    rows.push(await heaps("at the end"), ["longest store of another service, ms", figure(longestMs), "", ""]);
    const title = `${requests.toLocaleString("en-US")} requests with a \`ttlMs\` of ${TTL_MS / 1_000} s`;
    return table([title, "leader", "follower", "follower"], rows);
  } finally {
    for (const server of [keys, other]) server.close();
    await cluster.stop();
  }
}
