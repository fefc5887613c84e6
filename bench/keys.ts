/**
 * `make bench-keys`: the death of a file server with many resume keys, the rate of stores beside the last release, that of
 * `once` and of `Keys` beside etcd, and three times as many keys that expire.
 * Environment: KEYS (100,000), ROUNDS (5), ONLY (takeover, stores, once, go, expiry).
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { askAny } from "../src/admin/ask.js";
import * as library from "../src/client/index.js";
import { LATEST_RELEASE, moduleOf, releaseProgram } from "../test/upgrade/release-program.js";
import { GO_LOADS, goRates } from "./go-rates.js";
import { type HoldfastCluster, startHoldfast } from "./holdfast-cluster.js";
import { expiringKeys, IN_FLIGHT, inParallel, requestRates, spread } from "./key-requests.js";
import { publish, table } from "./markdown.js";

const KEYS = Number(process.env["KEYS"] || 100_000);
const ROUNDS = Number(process.env["ROUNDS"] || 5);
const ONLY = process.env["ONLY"];
const STATE = Buffer.alloc(256, 1);
const STORE_MS = 2_000;
const POLL_MS = 5;
const WITHIN_MS = 60_000;

/** Times in ms from the owner's end, and the longest store of another service meanwhile. */
async function takeover({ addresses: nodes }: HoldfastCluster) {
  const connect = (server: string, group: string, more = {}) =>
    library.connectKeys({ nodes, server, group, ...more });
  let gained = 0;
  const owner = connect("owner", "big");
  const peer = connect("peer", "big", { leaseMs: 10_000, onGain: () => gained++ });
  const other = connect("other", "small", { leaseMs: 10_000 });
  try {
    let next = 0;
    await inParallel(IN_FLIGHT, async () => {
      while (next < KEYS) await owner.claim(`key/${next++}`, STATE, { timeoutMs: 60_000 });
    });
    const { epoch } = await other.claim("other", STATE);
    await peer.register();
    const beganMs = performance.now();
    const elapsed = () => performance.now() - beganMs;
    const until = async (isDone: () => Promise<boolean> | boolean) => {
      for (; !(await isDone()); await sleep(POLL_MS))
        assert.ok(elapsed() < WITHIN_MS, "the keys have not moved");
      return elapsed();
    };
    owner.close();
    let longestMs = 0;
    const [claimedMs, movedMs, toldMs] = await Promise.all([
      until(() => peer.claim(`key/${KEYS - 1}`, STATE).then(Boolean, () => false)),
      until(async () => {
        await sleep(100);
        const { extras } = await askAny({ endpoints: nodes, timeoutMs: WITHIN_MS }, "ListNodes", {
          id: "peer",
        });
        return extras[0]?.keys === KEYS;
      }),
      until(async () => {
        const sentMs = performance.now();
        await other.store("other", epoch ?? 0, STATE);
        longestMs = Math.max(longestMs, performance.now() - sentMs);
        return gained >= KEYS;
      }),
    ]);
    return { claimedMs, movedMs, toldMs, longestMs };
  } finally {
    for (const keys of [owner, peer, other]) keys.close();
  }
}

/** Stores a second, each worker under a key of its own. */
async function storeRate(keys: library.ResumeKeys, workers: number): Promise<number> {
  const records = await Promise.all(
    Array.from({ length: workers }, (_, i) => keys.claim(`store/${i}`, STATE)),
  );
  const beganMs = performance.now();
  let stores = 0;
  await inParallel(workers, async (i) => {
    for (; performance.now() - beganMs < STORE_MS; stores++)
      await keys.store(`store/${i}`, records[i]?.epoch ?? 0, STATE);
  });
  return (1_000 * stores) / (performance.now() - beganMs);
}

/** The two builds take turns, each with its own library. */
async function storeRows(directory: string): Promise<string[][]> {
  const program = releaseProgram(LATEST_RELEASE);
  const released = await moduleOf<typeof library>(program, "bundle/client.js");
  const current = await moduleOf<typeof library>(join(import.meta.dirname, "../.."), "bundle/client.js");
  const clusters = [await startHoldfast(join(directory, "old"), null, undefined, [], program)];
  clusters.push(await startHoldfast(join(directory, "new"), null));
  const servers = [released, current].map(({ connectKeys }, i) =>
    connectKeys({ nodes: clusters[i]?.addresses ?? [], server: "stores", incarnation: 1 }),
  );
  try {
    const rows: string[][] = [];
    for (const workers of [1, IN_FLIGHT]) {
      const rates = servers.map((): number[] => []);
      // The first round warms up.
      for (let round = 0; round <= ROUNDS; round++)
        for (const [i, keys] of servers.entries()) rates[i]?.push(await storeRate(keys, workers));
      rows.push([`stores a second, ${workers} in flight`, ...rates.map((each) => spread(each.slice(1)))]);
    }
    return rows;
  } finally {
    for (const keys of servers) keys.close();
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
}

async function takeoverTable(directory: string): Promise<string[]> {
  const takeovers: Awaited<ReturnType<typeof takeover>>[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const cluster = await startHoldfast(join(directory, `takeover-${round}`), null);
    try {
      takeovers.push(await takeover(cluster));
    } finally {
      await cluster.stop();
    }
  }
  const row = (what: string, field: keyof (typeof takeovers)[number]) => [
    what,
    spread(takeovers.map((each) => each[field])),
  ];
  return table(
    [`a server with ${KEYS.toLocaleString("en-US")} keys and a lease of 1 s dies`, "ms"],
    [
      row("until its peer has a key that it claims", "claimedMs"),
      row("until the peer has all keys", "movedMs"),
      row("until the peer has been told of each", "toldMs"),
      row("longest store of another service meanwhile", "longestMs"),
    ],
  );
}

const directory = mkdtempSync(join(tmpdir(), "holdfast-keys-"));
try {
  const parts = {
    takeover: () => takeoverTable(directory),
    stores: async () => table(["work", LATEST_RELEASE, "this build"], await storeRows(directory)),
    once: () => requestRates(directory, ROUNDS),
    expiry: () => expiringKeys(directory, 3 * KEYS),
  };
  const names = [...Object.keys(parts), "go"];
  const chosen = ONLY ? ONLY.split(",") : names;
  assert.ok(
    chosen.every((name) => names.includes(name)),
    `ONLY names some of ${names.join(", ")}`,
  );
  const paragraphs = [[`Rounds: ${ROUNDS}.`]];
  for (const [name, measure] of Object.entries(parts))
    if (chosen.includes(name)) paragraphs.push(await measure());
  if (paragraphs.length > 1) publish("keys", paragraphs);
  if (chosen.includes("go")) {
    const cluster = await startHoldfast(join(directory, "for-go"), null);
    try {
      publish("go-keys", await goRates(cluster, directory, GO_LOADS.keys, ROUNDS));
    } finally {
      await cluster.stop();
    }
  }
} finally {
  rmSync(directory, { recursive: true, force: true });
}
