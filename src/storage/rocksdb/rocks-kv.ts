import type { KvStore, WriteOp } from "../../runtime/api.js";
import { realScheduler } from "../../runtime/scheduler.js";
import { asBuffer } from "../../wire/same-bytes.js";
import { writeU64 } from "../bytes.js";
import { type EngineIterator, EngineStore, type KvEngine } from "../engine-store.js";
import { isOutOfSpace, openError } from "../directory-errors.js";
import { makeDirectory, realFiles } from "../journal/files.js";
import {
  closeDatabase,
  openDatabase,
  type OpenedDatabase,
  readKey,
  type RocksOptions,
  SYNC_KEY,
  WITNESSED_KEY,
} from "./rocks-open.js";
import type { RocksDatabase, RocksIterator } from "./rocks-binding.js";
import { SyncWitness } from "../sync-witness.js";
import { viewIterator } from "../view-iterator.js";

/**
 * Opens the database in `folder`, making it if there is none. Rejects with STORAGE_FAILED for a directory that is locked
 * by another process, damaged, not writable, or that has lost writes it had acknowledged.
 */
export async function openRocks(directory: string, options: RocksOptions = {}): Promise<KvStore> {
  try {
    makeDirectory(directory);
  } catch (error) {
    throw openError(directory, error as Error);
  }
  const open = async (acknowledged: number | null) =>
    new RocksEngine(directory, await openDatabase(directory, options, acknowledged));
  const engine = await firstOpening(() => open(null), options);
  return new EngineStore(engine, {
    reopen: open,
    makeRoom: options.makeRoom ?? null,
    scheduler: realScheduler,
    witness: await witnessOf(directory, engine),
  });
}

async function witnessOf(directory: string, engine: RocksEngine): Promise<SyncWitness> {
  try {
    return new SyncWitness(realFiles, directory, realScheduler);
  } catch (error) {
    await engine.close();
    throw openError(directory, error as Error);
  }
}

/** Opening writes what the log holds into a table: on a full disk it lives on the reserve, and ends with it. */
async function firstOpening(open: () => Promise<RocksEngine>, options: RocksOptions): Promise<RocksEngine> {
  for (;;) {
    try {
      return await open();
    } catch (error) {
      if (!isOutOfSpace(error as Error) || !(await options.makeRoom?.())) throw error;
    }
  }
}

/** RocksDB below an `EngineStore`. */
class RocksEngine implements KvEngine {
  readonly synced: number;
  readonly #db: RocksDatabase;
  /** A range could not be read: the binding never ends such an iterator, nor closes a database that has one. */
  #cannotClose = false;
  #witnessed: boolean;

  constructor(
    readonly folder: string,
    { db, synced, witnessed }: OpenedDatabase,
  ) {
    this.#db = db;
    this.synced = synced;
    this.#witnessed = witnessed;
  }

  get(key: Uint8Array): Promise<Uint8Array | null> {
    return readKey(this.#db, this.folder, asBuffer(key));
  }

  iterate(from: Buffer, to: Buffer, onEnd: (ended: EngineIterator) => void): EngineIterator {
    const view = this.#db.iterator({ gte: from, lt: to, highWaterMark: 256 * 1024 });
    return rocksIterator(view, onEnd, (error) => {
      this.#cannotClose = true;
      return openError(this.folder, error);
    });
  }

  write(ops: readonly WriteOp[], syncNumber: number, done: (error: Error | null) => void): void {
    const batch = this.#db.batch();
    for (const op of ops)
      if (op.type === "put") batch.put(asBuffer(op.key), asBuffer(op.value));
      else batch.del(asBuffer(op.key));
    if (!this.#witnessed) batch.put(WITNESSED_KEY, Buffer.from([1]));
    this.#witnessed = true;
    // An empty synced batch would reach neither the log nor the disk; the store's own key makes it a real one.
    if (syncNumber > 0) batch.put(SYNC_KEY, encoded(syncNumber));
    batch.write({ sync: syncNumber > 0 }, (error) => done(error ?? null));
  }

  async close(): Promise<void> {
    // What was written is in the log; the caller that met the error ends the process.
    if (!this.#cannotClose) await closeDatabase(this.#db);
  }
}

function encoded(syncNumber: number): Buffer {
  const value = Buffer.allocUnsafe(8);
  writeU64(value, syncNumber, 0);
  return value;
}

type Pair = readonly [key: Uint8Array, value: Uint8Array];

/**
 * A forward view of the database as it was when the iterator was made. `onError` is told when reading fails, and answers what
 * the reader is told.
 */
function rocksIterator(
  iterator: RocksIterator,
  onEnd: (ended: EngineIterator) => void,
  onError: (error: Error) => Error,
): EngineIterator {
  let exhausted = false;
  let failed = false;
  const view = viewIterator(read, async () => {
    // After an error the binding would never call back.
    if (!failed) await new Promise<void>((resolve) => iterator.end(() => resolve()));
    onEnd(view);
  });
  return view;

  async function read(countMax: number, bytesMax: number): Promise<Pair[]> {
    const pairs: Pair[] = [];
    let bytes = 0;
    while (!exhausted && pairs.length < countMax && bytes < bytesMax) {
      const pair = await nextPair();
      if (pair === null) {
        exhausted = true;
        break;
      }
      pairs.push(pair);
      bytes += pair[0].length + pair[1].length;
      // The binding has fetched more than it handed out; taking it here saves a tick and a callback an entry.
      const cache = iterator.cache;
      while (cache && cache.length > 1 && pairs.length < countMax && bytes < bytesMax) {
        const key = cache.pop() as Buffer;
        const value = cache.pop() as Buffer;
        pairs.push([key, value]);
        bytes += key.length + value.length;
      }
      // Where what was fetched is used up, the next read begins with a fetch, which a thread does while the caller works.
      if (pairs.length > countMax / 2) break;
    }
    return pairs;
  }

  function nextPair(): Promise<Pair | null> {
    return new Promise((resolve, reject) => {
      iterator.next((error, key, value) => {
        if (error) {
          failed = true;
          reject(onError(error));
        } else resolve(key === undefined || value === undefined ? null : [key, value]);
      });
    });
  }
}
