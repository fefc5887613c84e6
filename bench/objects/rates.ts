/** A durable counter behind three servers: on objects, on etcd and on Redis. All sides take turns, and each ratio is of one round. */
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { startEtcd } from "../etcd-cluster.js";
import { spread } from "../key-requests.js";
import { table } from "../markdown.js";
import { freeBasePort } from "../ports.js";
import { Child, waitFor } from "../processes.js";
import { caller, forAll, load, type Send, startGroup } from "./rig.js";

const KEYS = 1_000;
const ROUND_MS = 1_000;
/** Seven processes of Node.js on two cores take 20 s to compile their hot paths. */
const ROWS = [
  { title: "64 clients, 1,000 keys", method: "POST", clients: 64, keys: KEYS, warmMs: 20_000 },
  { title: "64 clients, one key", method: "POST", clients: 64, keys: 1, warmMs: 1_000 },
  { title: "one client", method: "POST", clients: 1, keys: KEYS, warmMs: 500 },
  { title: "reads, 64 clients", method: "GET", clients: 64, keys: KEYS, warmMs: 3_000 },
];

/** A primary and a replica, each of which syncs every write. */
async function startRedis(directory: string): Promise<{ address: string; children: Child[] }> {
  const port = await freeBasePort([0, 1]);
  const children = [0, 1].map((i) => {
    mkdirSync(join(directory, `redis-${i}`));
    const settings = {
      port: port + i,
      bind: "127.0.0.1",
      dir: join(directory, `redis-${i}`),
      save: "",
      appendonly: "yes",
      appendfsync: "always",
      "repl-diskless-sync-delay": 0,
    };
    const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
    return new Child(
      `redis-${i}`,
      "redis-server",
      i === 0 ? args : [...args, "--replicaof", "127.0.0.1", String(port)],
    );
  });
  await waitFor("Redis's replica", children, 30_000, async () =>
    children[1]?.tail.includes("Finished with success") ? true : undefined,
  );
  return { address: `127.0.0.1:${port}`, children };
}

export async function objectRates(
  directory: string,
  nodes: readonly string[],
  rounds: number,
): Promise<string[][]> {
  const [etcd, redis] = [await startEtcd(join(directory, "etcd")), await startRedis(directory)];
  const onEtcd = await startGroup(nodes, "etcd", etcd.addresses);
  const onRedis = await startGroup(nodes, "redis", Array<string>(3).fill(redis.address));
  const ours = await startGroup(nodes, "holdfast", Array<string>(3).fill("counters"));
  const direct = await caller(nodes, "counters");
  try {
    const sides = { etcd: onEtcd.inTurn, redis: onRedis.inTurn, routed: ours.inTurn, fetched: direct.send };
    type Side = keyof typeof sides;
    const added = { etcd: KEYS, redis: KEYS, routed: KEYS, fetched: 0 };
    for (const { inTurn } of [onEtcd, onRedis, ours]) await forAll(KEYS, (i) => inTurn("POST", `/${i}`));
    const rows: string[][] = [];
    for (const { title, method, clients, keys, warmMs } of ROWS) {
      const measured: Record<Side, number>[] = [];
      for (let round = 0; round <= rounds; round++) {
        const rates = { ...added };
        for (const [side, send] of Object.entries(sides) as [Side, Send][]) {
          const { count, rate } = await load(clients, round === 0 ? warmMs : ROUND_MS, () =>
            send(method, `/${Math.floor(Math.random() * keys)}`),
          );
          rates[side] = rate;
          if (method === "POST") added[side] += count;
        }
        if (round > 0) measured.push(rates);
      }
      const cell = (side: Side, over?: Side) =>
        spread(measured.map((rates) => rates[side] / (over ? rates[over] : 1)));
      rows.push([
        title,
        cell("etcd"),
        cell("routed", "etcd"),
        cell("fetched", "etcd"),
        cell("fetched", "redis"),
      ]);
    }
    const wanted = { ...added, routed: added.routed + added.fetched };
    for (const side of ["etcd", "redis", "routed"] as const) {
      await forAll(KEYS, (i) => sides[side]("GET", `/${i}`).then((value) => (wanted[side] -= Number(value))));
      assert.equal(wanted[side], 0, `the counters of ${side} differ from its responses`);
    }
    const head = [
      "a durable counter",
      "etcd, a second",
      "at any server, times etcd",
      "by `fetch`, times etcd",
      "by `fetch`, times Redis",
    ];
    return [[`Rounds: ${rounds}.`], table(head, rows)];
  } finally {
    direct.close();
    await Promise.all([onEtcd, onRedis, ours].map((group) => group.stop()));
    await Promise.all([etcd.stop(), ...redis.children.map((child) => child.stop())]);
  }
}
