/**
 * What one operation costs the node. A figure is the least of several batches. A loaded machine only adds to one: the node's periodic
 * work, the compiler's, and commits that no later one takes along.
 */
import { createHook } from "node:async_hooks";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { getHeapStatistics } from "node:v8";
import { Worker } from "node:worker_threads";
import type { BudgetNode, Operation } from "./node.js";

export type Counts = Record<string, number>;
export type Table = Map<Operation, Counts>;

const median = (values: number[]) => values.sort((a, b) => a - b)[values.length >> 1] ?? NaN;

/** How many batches are run, and of how many files. */
export interface Sampling {
  readonly batches: number;
  readonly files: number;
}

const USUAL: Sampling = { batches: 5, files: 10 };

/** `read` returns counters that only grow. */
async function growthOf(node: BudgetNode, { batches, files }: Sampling, read: () => Counts): Promise<Table> {
  const table: Table = new Map();
  await node.pass(async (operation, run) => {
    const readings = [read()];
    for (let i = 0; i < batches; i++) readings.push(await run(files).then(read));
    const growth = (name: string) =>
      Math.min(...readings.slice(1).map((after, i) => (after[name] ?? 0) - (readings[i]?.[name] ?? 0)));
    const names = Object.keys(readings[0] ?? {});
    table.set(operation, Object.fromEntries(names.map((name) => [name, growth(name) / files])));
  });
  return table;
}

/** Of JavaScript's heap, so without the contents of buffers. Older releases of Node.js do not count it. */
export function allocatedBytes(): number | undefined {
  return (getHeapStatistics() as { total_allocated_bytes?: number }).total_allocated_bytes;
}

/** Call it before `countResources`: hooks slow the process down for good, and make it allocate more. */
export function countBytes(node: BudgetNode): Promise<Table> {
  return growthOf(node, USUAL, () => ({
    KB: (allocatedBytes() ?? NaN) / 1000,
    "loop µs": Number(readFileSync("/proc/thread-self/schedstat", "utf8").split(" ")[0]) / 1000,
  }));
}

/** Asynchronous resources that are no job for the thread pool. */
const ON_THE_LOOP =
  /^(TickObject|Microtask|WRITEWRAP|SHUTDOWNWRAP|TCP|HTTP|MESSAGEPORT|FILEHANDLE$|DIRHANDLE)/;

/**
 * Counts promises, timers, trips to the thread pool and to workers, and the writes of the log. Until the log has started its own
 * thread, its writes count as trips.
 */
export async function countResources(node: BudgetNode, sampling = USUAL): Promise<Table> {
  const counts = { promises: 0, timers: 0, trips: 0, "log writes": 0 };
  const init = (_: number, type: string) => {
    if (type === "PROMISE") counts.promises += 1;
    else if (type === "Timeout" || type === "Immediate") counts.timers += 1;
    else if (!ON_THE_LOOP.test(type)) counts.trips += 1;
  };
  const restores = [
    watch(Worker.prototype, "postMessage", () => (counts.trips += 1)),
    watch(Atomics, "notify", () => (counts["log writes"] += 1)),
  ];
  const hook = createHook({ init }).enable();
  try {
    return await growthOf(node, sampling, () => ({ ...counts }));
  } finally {
    hook.disable();
    for (const restore of restores) restore();
  }
}

/** Returns the function that puts the method back. */
function watch(owner: object, name: string, onCall: () => void): () => void {
  const method = Reflect.get(owner, name) as (...args: unknown[]) => unknown;
  Reflect.set(owner, name, function (this: unknown, ...args: unknown[]) {
    onCall();
    return method.apply(this, args);
  });
  return () => void Reflect.set(owner, name, method);
}

/** Attaches strace to this process, which needs root. `onShare` gets the calls on the share of one operation. */
export async function countSystemCalls(
  node: BudgetNode,
  onShare: (operation: Operation, calls: string[]) => void,
): Promise<Table> {
  const log = join(node.share, "../strace");
  const strace = spawn("strace", ["-f", "-y", "-o", log, "-p", `${process.pid}`]);
  const [said] = (await Promise.race([once(strace.stderr, "data"), once(strace, "exit")])) as [unknown];
  if (!/attached/.test(String(said))) throw new Error(`strace: ${String(said).trim()}`);
  const operations: Operation[] = [];
  await node.pass(async (operation, run) => {
    operations.push(operation);
    // The first file inherits the rest of the operation before it.
    for (let i = 0; i <= USUAL.batches; i++) await run(1).then(() => existsSync(`/mark ${operation}`));
  });
  strace.kill("SIGINT");
  await once(strace, "exit");

  const text = readFileSync(log, "utf8");
  const isServer = (line: string) => /^\d+ +\w+\(/.test(line) && !line.startsWith(`${node.clientThread} `);
  const isOnShare = (line: string) => line.includes(node.share) || line.includes('"/proc/self/fd/');
  const table: Table = new Map();
  for (const operation of operations) {
    const spans = text.split(`"/mark ${operation}"`).slice(1, -1);
    const files = spans.map((span) => span.split("\n").slice(1, -1).filter(isServer));
    const shared = files.map((calls) => calls.filter(isOnShare)).sort((a, b) => a.length - b.length);
    const usual = shared[shared.length >> 1] ?? [];
    onShare(operation, usual);
    table.set(operation, {
      "share calls": usual.length,
      "share fsyncs": usual.filter((call) => / f(data)?sync\(/.test(call)).length,
      "system calls": median(files.map((calls) => calls.length)),
    });
  }
  return table;
}
