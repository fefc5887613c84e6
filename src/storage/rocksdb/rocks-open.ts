import { readU64 } from "../bytes.js";
import { lostWrites } from "../errors.js";
import { checkDatabase, holdsDatabase } from "./rocks-check.js";
import { openError } from "../directory-errors.js";
import { realFiles } from "../journal/files.js";
import { reported } from "../journal/reported.js";
import { readWitness, witnessLost, writeWitness } from "../sync-witness.js";
import { newRocksDatabase, type DatabaseOptions, type RocksDatabase } from "./rocks-binding.js";

/** What may be set apart from the defaults. */
export interface RocksOptions {
  /** Size of the table in memory; the log file that protects it ends with it. */
  readonly writeBufferBytes?: number;
  /**
   * Called when a write found no space: gives back a part of what was set aside for that and answers whether there was
   * any. The database is then opened again and the write repeated, for as long as it takes. Without it the first such
   * write is the last, as with any other error. A first opening without space is repeated while something is given back.
   */
  readonly makeRoom?: () => Promise<boolean>;
}

/** Own key of the store: the number of the synced batch that wrote it. Keys that begin with 0 belong to the store. */
export const SYNC_KEY = Buffer.from([0]);
/** Written once the witness is on the disk. Earlier releases do not write it, and may leave an empty witness. */
export const WITNESSED_KEY = Buffer.from([0, 1]);

/** A database and the number of the synced batch that it ends with. */
export interface OpenedDatabase {
  readonly db: RocksDatabase;
  readonly synced: number;
  /** It has `WITNESSED_KEY`. */
  readonly witnessed: boolean;
}

/**
 * Opens or makes the database; rejects with STORAGE_FAILED, also when it is damaged or ends before synced batch
 * `acknowledged`. Null at a start: the witness knows the number, and all tables are checked too, not only the log.
 */
export async function openDatabase(
  directory: string,
  options: RocksOptions,
  acknowledged: number | null,
): Promise<OpenedDatabase> {
  let count = acknowledged;
  if (await holdsDatabase(directory)) {
    await mustBeFree(directory);
    count ??= reporting(directory, () => readWitness(realFiles, directory));
    await checkDatabase(directory, count ?? 0, acknowledged === null);
  }
  const db = newRocksDatabase(directory);
  await openWith(db, {
    createIfMissing: true,
    errorIfExists: false,
    compression: false,
    cacheSize: 32 * 1024 * 1024,
    writeBufferSize: options.writeBufferBytes ?? 16 * 1024 * 1024,
    maxOpenFiles: 500,
  }).catch((error: Error) => {
    throw openError(directory, error);
  });
  try {
    const found = await readKey(db, directory, SYNC_KEY);
    const synced = found === null ? 0 : readU64(found, 0);
    const witnessed = (await readKey(db, directory, WITNESSED_KEY)) !== null;
    if (count === null && witnessed) throw reported(directory, witnessLost(directory));
    const lost = lostWrites(directory, count ?? 0, synced);
    if (lost !== null) throw lost;
    // What RocksDB found in its log it has written into a new table: it is durable, and no failed sync is repeated.
    if (acknowledged === null && (count !== synced || !witnessed))
      reporting(directory, () => writeWitness(realFiles, directory, synced));
    return { db, synced, witnessed };
  } catch (error) {
    await closeDatabase(db).catch(() => undefined);
    throw error;
  }
}

function reporting<T>(directory: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw reported(directory, error);
  }
}

/**
 * Rejects while another process has the database: its files may not be judged while they change. RocksDB takes the lock first
 * and then rejects what is there, as it is told.
 */
async function mustBeFree(directory: string): Promise<void> {
  const db = newRocksDatabase(directory);
  try {
    await openWith(db, { createIfMissing: false, errorIfExists: true });
  } catch (error) {
    if (/^Invalid argument: .*exists \(error_if_exists is true\)$/s.test((error as Error).message)) return;
    throw openError(directory, error as Error);
  }
  await closeDatabase(db);
}

function openWith(db: RocksDatabase, options: DatabaseOptions): Promise<void> {
  return new Promise((resolve, reject) => db.open(options, (error) => (error ? reject(error) : resolve())));
}

/** Closes a database whose iterators have ended. */
export function closeDatabase(db: RocksDatabase): Promise<void> {
  return new Promise((resolve, reject) => db.close((error) => (error ? reject(error) : resolve())));
}

/** The value of a key, null when there is none. Rejects with STORAGE_FAILED. */
export function readKey(db: RocksDatabase, directory: string, key: Buffer): Promise<Buffer | null> {
  return new Promise((resolve, reject) => {
    db.get(key, (error, value) => {
      if (!error) resolve(value ?? null);
      else if (/^NotFound/.test(error.message)) resolve(null);
      else reject(openError(directory, error));
    });
  });
}
