import { createRequire } from "node:module";
import { errnoOf } from "../../wire/errno.js";
import { StorageError } from "../errors.js";

/** The part of the npm package `@salto-io/rocksdb` that we use; its published types describe an older interface. */
export interface RocksDatabase {
  open(options: DatabaseOptions, done: (error?: Error | null) => void): void;
  close(done: (error?: Error | null) => void): void;
  get(key: Buffer, done: (error: Error | null | undefined, value?: Buffer) => void): void;
  batch(): RocksBatch;
  iterator(options: {
    readonly gte: Buffer;
    readonly lt: Buffer;
    readonly highWaterMark: number;
  }): RocksIterator;
}

/** Collects operations for one atomic write: half the cost of handing over an array of objects. Used once. */
export interface RocksBatch {
  put(key: Buffer, value: Buffer): void;
  del(key: Buffer): void;
  write(options: { readonly sync: boolean }, done: (error?: Error | null) => void): void;
}

/** Options of opening a database that are used here. */
export interface DatabaseOptions {
  readonly createIfMissing: boolean;
  readonly errorIfExists: boolean;
  readonly compression?: boolean;
  readonly cacheSize?: number;
  readonly writeBufferSize?: number;
  readonly maxOpenFiles?: number;
}

/** Reads forward. `cache` holds what the last `next` fetched beyond its own entry, reversed: value, key, value, key. */
export interface RocksIterator {
  next(done: (error: Error | null | undefined, key?: Buffer, value?: Buffer) => void): void;
  end(done: (error?: Error | null) => void): void;
  cache: Buffer[] | null | undefined;
}

const load = createRequire(import.meta.url);
const PACKAGE = "@salto-io/rocksdb";

/** Why RocksDB cannot be used here, and what to do; null when it can. Loads the package. */
export function rocksProblem(): { readonly why: string; readonly next: string } | null {
  try {
    load(PACKAGE);
    return null;
  } catch (error) {
    if (errnoOf(error) === "MODULE_NOT_FOUND")
      return { why: `the package ${PACKAGE} is not installed`, next: "npm install --include=optional" };
    return {
      why: `the database does not run here: ${(error as Error).message.split("\n")[0]}`,
      next: "run it on Linux x64 with glibc (not Alpine) or on a Mac; a container with --platform linux/amd64",
    };
  }
}

/** Makes a database object; nothing touches the disk before `open`. Throws where there is no binding for this platform. */
export function newRocksDatabase(directory: string): RocksDatabase {
  const problem = rocksProblem();
  if (problem === null) return (load(PACKAGE) as (directory: string) => RocksDatabase)(directory);
  throw new StorageError(
    "unusable",
    `data directory ${directory} cannot be opened, ${problem.why}`,
    problem.next,
  );
}
