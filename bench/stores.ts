/**
 * `make bench-stores`: the journal beside RocksDB, in under a minute. Each round of each store is a process of its own on a
 * new directory below DIR (default: the temporary one). ROUNDS=n.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { KvStore, WriteOp } from "../src/runtime/api.js";
import { openStore, type StoreKind } from "../src/storage/index.js";
import { publish } from "./markdown.js";
import { Results } from "./results.js";
import { Samples } from "./samples.js";

const STORES = ["journal", "rocksdb"] as const;
const ROUNDS = Number(process.env["ROUNDS"] || 3);
const PHASE_MS = 1_000;
const VALUE = Buffer.alloc(200, 0x5a);
const BATCH = 64;
const RECORDS = 100_000;

type Figures = Record<string, number>;

function keyOf(number: number): Buffer {
  const key = Buffer.alloc(5, 1);
  key.writeUInt32BE(number, 1);
  return key;
}

function write(store: KvStore, ops: readonly WriteOp[]): Promise<void> {
  return new Promise((resolve, reject) =>
    store.write(ops, { sync: true }, (error) => (error === null ? resolve() : reject(error))),
  );
}

function puts(first: number, count: number, place = (number: number) => number): WriteOp[] {
  return Array.from({ length: count }, (_, i) => ({
    type: "put",
    key: keyOf(place(first + i)),
    value: VALUE,
  }));
}

/** Synced batches of `size` entries, one after the other, as a member appends to its log. */
async function append(directory: string, kind: StoreKind, size: number): Promise<Figures> {
  const store = await openStore(directory, { store: kind });
  await write(store, []);
  const samples = new Samples();
  const [startMs, cpu] = [performance.now(), process.cpuUsage()];
  for (let nowMs = startMs; nowMs < startMs + PHASE_MS; ) {
    const beforeMs = nowMs;
    await write(store, puts(samples.count * size, size));
    nowMs = performance.now();
    samples.add(nowMs - beforeMs);
  }
  const seconds = (performance.now() - startMs) / 1000;
  const { user, system } = process.cpuUsage(cpu);
  await store.close();
  const name = size === 1 ? "one entry a sync" : `${size} entries a sync`;
  return {
    [`${name}: entries a second`]: (samples.count * size) / seconds,
    [`${name}: p50, ms`]: samples.percentile(0.5),
    [`${name}: p99, ms`]: samples.percentile(0.99),
    [`${name}: CPU an entry, µs`]: (user + system) / (samples.count * size),
  };
}

/** A state that was written in no order, and is read whole as at a start. */
async function restart(directory: string, kind: StoreKind): Promise<Figures> {
  const filled = await openStore(directory, { store: kind });
  for (let first = 0; first < RECORDS; first += 1000)
    await write(
      filled,
      puts(first, 1000, (number) => (number * 7919) % RECORDS),
    );
  await filled.close();
  const startMs = performance.now();
  const store = await openStore(directory);
  const view = store.iterate(keyOf(0), keyOf(RECORDS));
  let read = 0;
  for (let part = await view.next(1000, 1e6); part.length > 0; part = await view.next(1000, 1e6))
    read += part.length;
  const ms = performance.now() - startMs;
  await view.close();
  await store.close();
  if (read !== RECORDS) throw new Error(`${kind} gave back ${read} of ${RECORDS} records`);
  const bytes = readdirSync(directory).reduce((sum, name) => sum + statSync(join(directory, name)).size, 0);
  const name = `${RECORDS.toLocaleString("en-US")} records`;
  return { [`${name}: open and read, ms`]: ms, [`${name}: files, MiB`]: bytes / 2 ** 20 };
}

async function round(kind: StoreKind): Promise<Figures> {
  const base = mkdtempSync(join(process.env["DIR"] || tmpdir(), "holdfast-stores-"));
  try {
    return {
      ...(await append(join(base, "single"), kind, 1)),
      ...(await append(join(base, "batches"), kind, BATCH)),
      ...(await restart(join(base, "state"), kind)),
      "peak RSS, MiB": process.resourceUsage().maxRSS / 1024,
    };
  } finally {
    rmSync(base, { recursive: true, force: true });
  }
}

function compare(): void {
  const results = new Results();
  for (let i = 0; i < ROUNDS; i++)
    for (const kind of STORES) {
      const json = execFileSync(process.execPath, [fileURLToPath(import.meta.url), kind], {
        encoding: "utf8",
      });
      for (const [row, value] of Object.entries(JSON.parse(json) as Figures)) results.add(row, kind, value);
    }
  const columns = [...STORES.map((kind) => results.median(kind)), results.ratio(...STORES)];
  publish("stores", [[`Rounds: ${ROUNDS}.`], results.table(`values of ${VALUE.length} bytes`, columns)]);
}

const asked = STORES.find((kind) => kind === process.argv[2]);
if (asked !== undefined) console.log(JSON.stringify(await round(asked)));
else compare();
