/**
 * `make bench-clients`: many SMB connections with open files on three nodes, a tenth of them busy; then one node is killed. Before
 * that, the CPU time of each operation by the role of the node, from which docs/operating/sizing.md is derived. Environment: CLIENTS (1000),
 * FILES (open at each client: 100), SECONDS_MAX (of the busy time: 10), OPERATIONS (of each kind in a round, for its CPU time: 1000),
 * ROUNDS (3), ONLY (cost or clients), PROFILE (directory for CPU profiles of the nodes).
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { STATUS_OBJECT_NAME_NOT_FOUND } from "../src/protocols/smb/wire/status.js";
import { type SmbFile, StatusError, WindowsClient } from "./files/windows-client.js";
import { FILE_BYTES, STEPS } from "./files/windows.js";
import { type HoldfastCluster, startHoldfast } from "./holdfast-cluster.js";
import { publish } from "./markdown.js";
import type { Child } from "./processes.js";
import { Results } from "./results.js";
import { Samples } from "./samples.js";
import { type Cost, sizingTables } from "./sizing.js";
import { usersFile } from "./users.js";

const clientCount = Number(process.env["CLIENTS"] || 1_000);
const fileCount = Number(process.env["FILES"] || 100);
const busySeconds = Number(process.env["SECONDS_MAX"] || 10);
const operations = Number(process.env["OPERATIONS"] || 1_000);
const rounds = Number(process.env["ROUNDS"] || 3);
const only = process.env["ONLY"] || "";

/** Clients that work at the same time while CPU time is measured, and while files are opened. */
const IN_FLIGHT = 16;
/** Of each of those clients. */
const OPENS_AT_ONCE = 10;
/** A busy client begins an operation this often. */
const BUSY_EVERY_MS = 100;
/** V8 takes that many to compile a node. */
const WARM_UP_ROUNDS = 2;
const RETRY_MS = 50;
const BACK_WITHIN_MS = 120_000;
const DATA = Buffer.alloc(FILE_BYTES, 1);

interface User {
  client: WindowsClient;
  readonly node: number;
  readonly directory: string;
  readonly files: SmbFile[];
}

let cluster: HoldfastCluster;
/** The leader first. */
let nodes: Child[];
let users: User[];

if (only !== "clients") await onNewCluster(cost);
if (only !== "cost") {
  const results = new Results();
  for (let round = 0; round < rounds; round++)
    for (const [row, value] of Object.entries(await onNewCluster(manyClients)))
      results.add(row, "measured", value);
  const head = `${clientCount} connections with ${fileCount} open files each`;
  publish("clients", [[`Rounds: ${rounds}.`], results.table(head, [results.spread("measured")])]);
}

async function onNewCluster<T>(measure: () => Promise<T>): Promise<T> {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-clients-"));
  cluster = await startHoldfast(directory, process.env["PROFILE"] || null, await usersFile(directory));
  nodes = [cluster.leader, ...cluster.followers];
  users = [];
  try {
    return await measure();
  } finally {
    // After a failure the list has holes, where clients had not connected yet.
    for (const { client } of Object.values(users)) client.end();
    await cluster.stop();
    rmSync(directory, { recursive: true, force: true });
  }
}

async function inParallel(
  count: number,
  work: (index: number, worker: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const worker = async (_: unknown, number: number) => {
    while (next < count) await work(next++, number);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, worker));
}

/** All clients are at one follower, so that each node has one role. */
async function cost(): Promise<void> {
  const clients = await Promise.all(
    Array.from({ length: IN_FLIGHT }, () => WindowsClient.connect(cluster.smb(1))),
  );
  const costs: Cost[] = [];
  for (let pass = -WARM_UP_ROUNDS; pass < rounds; pass++) {
    for (let i = 0; i < IN_FLIGHT; i++) mkdirSync(join(cluster.share, `round${pass}-${i}`));
    for (const [work, step] of Object.entries(STEPS)) {
      const before = nodes.map((node) => node.cpuMs());
      await inParallel(operations, (i, worker) =>
        step(clients[worker] as WindowsClient, `round${pass}-${i % IN_FLIGHT}\\file-${i}`),
      );
      const [leader = 0, server = 0, follower = 0] = nodes.map(
        (node, at) => (node.cpuMs() - (before[at] ?? 0)) / operations,
      );
      if (pass >= 0) costs.push({ work, server, leader, follower });
    }
  }
  for (const client of clients) client.end();
  const [measured, derived] = sizingTables(costs);
  publish("cost", [[`Rounds: ${rounds}.`], measured]);
  publish("derived", [derived]);
}

async function manyClients(): Promise<Record<string, number>> {
  const residentKb = () => nodes.reduce((sum, node) => sum + node.memoryMb("VmRSS") * 1_024, 0);
  const addUsers = (from: number, to: number) =>
    inParallel(to - from, async (i) => {
      const [number, node] = [from + i, (from + i) % nodes.length];
      const user = {
        client: await WindowsClient.connect(cluster.smb(node)),
        node,
        directory: `user-${number}`,
        files: [],
      };
      users[number] = user;
      await openFiles(user);
    });
  // The first half also makes V8's young generation grow, which no connection needs.
  const half = Math.floor(clientCount / 2);
  await addUsers(0, half);
  const before = residentKb();
  await addUsers(half, clientCount);
  const eachKb = (residentKb() - before) / (clientCount - half);
  const latency = await busyTime(
    users.filter((_, i) => i % 10 === 0),
    (ms) => ms < busySeconds * 1_000,
  );
  const peakMb = Math.max(...nodes.map((node) => node.memoryMb("VmHWM")));
  const { moved, firstSeconds, allSeconds, others } = await killLeader();
  return {
    "memory for one more connection with its files, all nodes together, KB": eachKb,
    "peak memory of a node, MB": peakMb,
    "operations of the busy tenth, a second": latency.count / busySeconds,
    "their p50, ms": latency.percentile(0.5),
    "their p99, ms": latency.percentile(0.99),
    [`leader killed: until each of its ${moved} clients has its first file back, s`]: firstSeconds,
    [`until they have all ${moved * fileCount} files back, s`]: allSeconds,
    "meanwhile, p99 of a busy client at each of the other two nodes, ms": others.percentile(0.99),
  };
}

async function openFiles(user: User): Promise<void> {
  mkdirSync(join(cluster.share, user.directory));
  for (const name of ["document", ...Array.from({ length: fileCount }, (_, i) => `file-${i}`)])
    writeFileSync(join(cluster.share, user.directory, name), name === "document" ? DATA : "");
  // Opens that are in flight together share their commits.
  for (let from = 0; from < fileCount; from += OPENS_AT_ONCE) {
    const open = (_: unknown, i: number) => user.client.open(`${user.directory}\\file-${from + i}`);
    const length = Math.min(OPENS_AT_ONCE, fileCount - from);
    user.files.push(...(await Promise.all(Array.from({ length }, open))));
  }
}

/** Each client alternates between a write to an open file and reading another file. Latency counts from when an operation was due. */
async function busyTime(busy: readonly User[], goesOn: (ms: number) => boolean): Promise<Samples> {
  const samples = new Samples();
  const began = performance.now();
  const work = async ({ client, files, directory }: User, number: number) => {
    for (let i = 0; goesOn(performance.now() - began); i++) {
      const dueMs = began + (i + number / busy.length) * BUSY_EVERY_MS;
      if (dueMs > performance.now()) await sleep(dueMs - performance.now());
      const fromMs = Math.min(dueMs, performance.now());
      if (i % 2 === 0) await client.write(files[i % files.length] as SmbFile, DATA);
      else await client.readFile(`${directory}\\document`, FILE_BYTES);
      samples.add(performance.now() - fromMs);
    }
  };
  await Promise.all(busy.map(work));
  return samples;
}

/** There is no watchdog, so the node's lease has to expire. Its clients connect to the other two at once. */
async function killLeader() {
  const moved = users.filter(({ node }) => node === 0);
  const began = performance.now();
  const sinceKill = () => performance.now() - began;
  const retrying = async <T>(attempt: () => Promise<T>): Promise<T> => {
    for (;;) {
      try {
        return await attempt();
      } catch (error) {
        const isLost = error instanceof StatusError && error.status === STATUS_OBJECT_NAME_NOT_FOUND;
        if (isLost || sinceKill() > BACK_WITHIN_MS) throw error;
        await sleep(RETRY_MS);
      }
    }
  };
  cluster.leader.process.kill("SIGKILL");
  let firstMs = 0;
  const comeBack = async (user: User, number: number) => {
    user.client = await retrying(() => WindowsClient.connect(cluster.smb(1 + (number % 2)), user.client));
    for (const [i, file] of user.files.entries()) {
      await retrying(() => user.client.reclaim(file));
      if (i === 0) firstMs = sinceKill();
    }
  };
  let allMs = 0;
  const [others] = await Promise.all([
    busyTime(users.slice(1, 3), () => allMs === 0),
    Promise.all(moved.map(comeBack)).finally(() => (allMs = sinceKill())),
  ]);
  return {
    moved: moved.length,
    firstSeconds: firstMs / 1_000,
    allSeconds: allMs / 1_000,
    others,
  };
}
