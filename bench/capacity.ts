/**
 * `node dist/bench/capacity.js`: what resume keys, key servers, lock holders and sessions cost at rest, each at its full number and at
 * a tenth of it, on a new cluster. Then the leader is killed, and every client has to keep what it had. ONLY=keys,servers,holders,sessions;
 * SCALE multiplies the numbers.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, connectKeys, type NamedLock, type ResumeKeys, type Session } from "../src/client/index.js";
import { type HoldfastCluster, startHoldfast } from "./holdfast-cluster.js";
import { figure, publish, table } from "./markdown.js";
import { LiveMemory } from "./live-memory.js";

const SCALE = Number(process.env["SCALE"] || 1);
const SETTLE_MS = 7_000;
const IDLE_MS = 10_000;
/** Longer than the leases and lock timeouts of the clients, so what the kill has cost is gone by then. */
const AFTER_KILL_MS = 35_000;
const TIMEOUT_MS = 30_000;
const deadlineMs = 120_000;
/** A session is idle only some seconds after its start. */
const SESSIONS_A_SECOND = 200;

/** Clients at rest. */
interface Load {
  /** How many of them have lost something. */
  losses(): Promise<number>;
  close(): Promise<unknown>;
}

async function many<T>(count: number, atOnce: number, work: (i: number) => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  let next = 0;
  const worker = async () => {
    for (let i = next++; i < count; i = next++) results[i] = await work(i);
  };
  await Promise.all(Array.from({ length: atOnce }, worker));
  return results;
}

const sum = (values: readonly (number | boolean)[]) =>
  values.reduce<number>((all, each) => all + Number(each), 0);

async function keyLoad(nodes: string[], servers: number, keysEach: number, lease = {}): Promise<Load> {
  const keyOf = (server: number, i: number) => `${server}/${i}`.padEnd(36, "-");
  const all = await many(servers, 16, async (n): Promise<ResumeKeys> => {
    const keys = connectKeys({ nodes, deadlineMs, server: `server-${n}`, group: `group-${n}`, ...lease });
    await many(keysEach, 256, async (i) => void (await keys.claim(keyOf(n, i), Buffer.alloc(100))));
    return keys;
  });
  // A claim of its own key fails for a server that was declared down, and returns the state that the key has kept.
  const isLost = (keys: ResumeKeys, key: string) =>
    keys.claim(key, Buffer.of()).then(
      ({ state }) => state?.length !== 100,
      () => true,
    );
  const lossesOf = async (n: number) =>
    sum(await many(keysEach, 256, (i) => isLost(all[n] as ResumeKeys, keyOf(n, i))));
  return {
    losses: async () => sum(await many(servers, 16, lossesOf)),
    close: async () => all.forEach((keys) => keys.close()),
  };
}

async function sessionLoad(nodes: string[], count: number, locksEach: number): Promise<Load> {
  const lost = new Set<Session | NamedLock>();
  let isClosing = false;
  const lose = (what: Session | NamedLock, why: unknown) => {
    if (!isClosing && lost.add(what).size === 1) console.error("the first loss:", why);
  };
  const beganMs = performance.now();
  const sessions = await many(count, 8, async (n) => {
    await sleep(Math.max(0, beganMs + (1_000 * n) / SESSIONS_A_SECOND - performance.now()));
    const first = n % nodes.length;
    const session = await connect({ nodes: [...nodes.slice(first), ...nodes.slice(0, first)], deadlineMs });
    session.on("lost", (event) => lose(session, event));
    await many(locksEach, 16, async (i) => {
      const lock = await session.lock(`${n}-${i}`.padEnd(36, "-"), { timeoutMs: TIMEOUT_MS });
      lock.lost.addEventListener("abort", () => lose(lock, lock.lost.reason));
    });
    return session;
  });
  const each = (use: (session: Session) => Promise<unknown>) =>
    many(count, 32, (n) =>
      use(sessions[n] as Session).catch((error: unknown) => lose(sessions[n] as Session, error)),
    );
  return {
    losses: () => each((session) => session.stat("demo:/")).then(() => lost.size),
    close() {
      isClosing = true;
      return each((session) => session.close());
    },
  };
}

const LOCKS_A_SESSION = 100;
const LOADS: Record<
  string,
  [what: string, count: number, start: (nodes: string[], count: number) => Promise<Load>]
> = {
  keys: ["resume keys", 1_000_000, (nodes, count) => keyLoad(nodes, 1, count, { leaseMs: TIMEOUT_MS })],
  servers: ["key servers", 200, (nodes, count) => keyLoad(nodes, count, 1)],
  holders: [
    "lock holders",
    10_000,
    (nodes, count) =>
      sessionLoad(nodes, Math.ceil(count / LOCKS_A_SESSION), Math.min(count, LOCKS_A_SESSION)),
  ],
  sessions: ["idle sessions", 10_000, (nodes, count) => sessionLoad(nodes, count, 0)],
};

/** The part of a core that the busiest node uses, in percent. */
async function idleCpu({ leader, followers }: HoldfastCluster): Promise<string> {
  const nodes = [leader, ...followers];
  await sleep(SETTLE_MS);
  const before = nodes.map((node) => node.cpuMs());
  await sleep(IDLE_MS);
  return figure((100 * Math.max(...nodes.map((node, i) => node.cpuMs() - (before[i] ?? 0)))) / IDLE_MS, "%");
}

async function inCluster<T>(use: (cluster: HoldfastCluster, memory: LiveMemory) => Promise<T>): Promise<T> {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-capacity-"));
  const memory = new LiveMemory(directory);
  const cluster = await memory.preloaded(() => startHoldfast(directory, null));
  try {
    return await use(cluster, memory);
  } finally {
    await cluster.stop();
    rmSync(directory, { recursive: true });
  }
}

const rows = [["none", "", await inCluster(idleCpu), ""]];
for (const name of process.env["ONLY"]?.split(",") ?? Object.keys(LOADS)) {
  const [what = "", full = 0, start] = LOADS[name] ?? [];
  if (start === undefined) throw new Error(`ONLY=${name}: choose among ${Object.keys(LOADS).join(", ")}`);
  for (const count of [full / 10, full].map((each) => Math.ceil(each * SCALE)))
    await inCluster(async (cluster, memory) => {
      const nodes = [cluster.leader, ...cluster.followers];
      const before = await memory.bytesOf(nodes);
      const load = await start([...cluster.addresses], count);
      const cpu = await idleCpu(cluster);
      const bytes = ((await memory.bytesOf(nodes)) - before) / nodes.length / count;
      cluster.leader.process.kill("SIGKILL");
      await sleep(AFTER_KILL_MS);
      const losses = await load.losses();
      await load.close();
      if (losses > 0) process.exitCode = 1;
      rows.push([
        `${count.toLocaleString("en-US")} ${what}`,
        figure(bytes / 1_000, "KB"),
        cpu,
        String(losses),
      ]);
      console.error(rows.at(-1)?.join(", "));
    });
}
publish("capacity", [
  table(
    ["load", "memory of a node, for each", "CPU of the busiest node", "lost when the leader is killed"],
    rows,
  ),
]);
