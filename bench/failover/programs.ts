/** What a user's program waits for: the successor of a killed holder, and any client when the cluster's leader is killed. */
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { connect, connectKeys } from "../../src/client/index.js";
import { bin } from "../../test/integration/cluster.js";
import { startEtcd } from "../etcd-cluster.js";
import { startHoldfast } from "../holdfast-cluster.js";
import { figure, publish, table } from "../markdown.js";
import { Child } from "../processes.js";
import { median } from "../samples.js";
import { startZooKeeper } from "../zookeeper-cluster.js";

const HOLDER = fileURLToPath(new URL("holder-main.js", import.meta.url));
const PROBE_EVERY_MS = 20;
/** A holder is killed at a random moment of its renewals, once its successor waits. */
const settle = () => sleep(1_000 + 700 * Math.random());

type Locker = (name: string) => Promise<void>;

interface Cluster {
  /** The leader's first. */
  readonly addresses: readonly string[];
  readonly leader: Child;
  locker(member: number): Promise<Locker>;
  stop(): Promise<void>;
}

async function startOurs(directory: string): Promise<Cluster> {
  const cluster = await startHoldfast(directory, null);
  const ends: (() => void)[] = [];
  return {
    ...cluster,
    async locker(member) {
      const session = await connect({ nodes: cluster.addresses.slice(member, member + 1) });
      ends.push(() => session.abandon());
      return async (name) => (await session.lock(name)).release();
    },
    stop() {
      for (const end of ends) end();
      return cluster.stop();
    },
  };
}

async function startTheirs(directory: string): Promise<Cluster> {
  const cluster = await startZooKeeper(directory);
  if (cluster === null) throw new Error("ZooKeeper is not installed. Next: apt install zookeeper");
  return cluster;
}

const program = (...args: string[]) => new Child("holder", process.execPath, args);
const firstOutput = ({ process }: Child) => once(process.stdout as Readable, "data");

/** From the kill of a holder until `succeed` has resolved, in ms. */
async function takeovers(
  kills: number,
  hold: (name: string) => Child,
  succeed: (name: string) => Promise<unknown>,
): Promise<number[]> {
  const times: number[] = [];
  for (let i = 0; i < kills; i++) {
    const name = `holder-${Math.random().toString(36).slice(2)}`;
    const holder = hold(name);
    await firstOutput(holder);
    const succeededMs = succeed(name).then(() => performance.now());
    await settle();
    const killedMs = performance.now();
    holder.process.kill("SIGKILL");
    times.push((await succeededMs) - killedMs);
  }
  return times;
}

async function ourTakeovers({ addresses }: Cluster, kills: number): Promise<number[][]> {
  const [, first = "", second = ""] = addresses;
  const session = await connect({ nodes: [second] });
  let gained = () => {};
  const peer = connectKeys({ nodes: [second], server: "peer", leaseMs: 60_000, onGain: () => gained() });
  const job = (name: string, script: string) =>
    program(bin, "--endpoints", first, "lock", "--life", "60s", name, "--", "sh", "-c", script);
  try {
    await peer.register();
    return [
      await takeovers(
        kills,
        (name) => program(HOLDER, "lock", first, name),
        (name) => session.lock(name),
      ),
      await takeovers(
        kills,
        (name) => job(name, "echo; exec sleep 60"),
        (name) => firstOutput(job(name, "echo")),
      ),
      await takeovers(
        kills,
        (name) => program(HOLDER, "key", first, name),
        () => new Promise<void>((resolve) => (gained = resolve)),
      ),
    ];
  } finally {
    await Promise.all([session.close(), peer.leave()]);
  }
}

/** A client at a follower begins to take a new lock every 20 ms. The pause ends when one that began after the kill is released. */
async function pauseAtLeadersKill(cluster: Cluster): Promise<number> {
  const locker = await cluster.locker(1);
  for (let i = 0; i < 100; i++) await locker("warm");
  await settle();
  const killedMs = performance.now();
  cluster.leader.process.kill("SIGKILL");
  await cluster.leader.ended;
  let pauseMs = 0;
  for (let i = 0; pauseMs === 0; i++) {
    locker(`probe-${i}`).then(
      () => (pauseMs ||= performance.now() - killedMs),
      () => undefined,
    );
    await sleep(PROBE_EVERY_MS);
  }
  return pauseMs;
}

export async function programFailovers(kills: number): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-programs-"));
  const cell = (times: number[]) => `${figure(median(times), "ms")} (${figure(Math.max(...times))})`;
  const columns: string[][] = [];
  try {
    for (const [kind, start] of [
      ["etcd", startEtcd],
      ["ZooKeeper", startTheirs],
      ["Holdfast", startOurs],
    ] as const) {
      let replaced: number[][] = [];
      const pauses: number[] = [];
      for (let round = 0; round < kills; round++) {
        const cluster: Cluster = await start(join(directory, `${kind}-${round}`));
        try {
          const hold = (name: string) => program(HOLDER, kind, cluster.addresses[1] ?? "", name);
          if (round === 0 && kind === "Holdfast") replaced = await ourTakeovers(cluster, kills);
          else if (round === 0) replaced = [await takeovers(kills, hold, await cluster.locker(2))];
          pauses.push(await pauseAtLeadersKill(cluster));
        } finally {
          await cluster.stop();
        }
      }
      const [lock, job, key] = replaced.map(cell);
      columns.push([lock ?? "", job ?? "", key ?? "", cell(pauses)]);
    }
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
  const labels = [
    "a killed holder's lock has passed on",
    "the next job of a killed `holdfast lock` runs",
    "a killed server's key has passed on",
    "a client's pause at a killed leader",
  ];
  const rows = labels.map((label, i) => [label, ...columns.map((column) => column[i] ?? "")]);
  publish("programs", [
    [`The median of ${kills} kills each, and the longest.`],
    table(["after `kill -9`", "etcd", "ZooKeeper", "Holdfast"], rows),
  ]);
}
