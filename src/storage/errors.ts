import type { WriteOp } from "../runtime/api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";

/**
 * What kind of failure it is. `damaged`: what is stored is not what was written. `inUse`: another process has the directory.
 * `unusable`: sound, but a person has to change something: rights, space, limits. `short`: the machine lacks something that
 * may come back by itself. `failed`: anything else that disk and system reject.
 */
export type StorageTrouble = "damaged" | "inUse" | "unusable" | "short" | "failed";

/** A failure of the node's own disk. */
export class StorageError extends HoldfastError {
  constructor(
    readonly trouble: StorageTrouble,
    message: string,
    next: string,
    cause?: unknown,
  ) {
    super(ErrorCode.STORAGE_FAILED, message, { next, ...(cause === undefined ? {} : { cause }) });
  }
}

/** A failure of the node's own disk. `next` is what the operator should do. */
export function storageFailed(message: string, next: string, cause?: unknown): StorageError {
  return new StorageError(next === REBUILD_FROM_PEERS ? "damaged" : "failed", message, next, cause);
}

/** What an operator does about a disk whose contents cannot be trusted any more. */
export const REBUILD_FROM_PEERS =
  "move the directory away, holdfast members replace NAME, then start it again; it is rebuilt from its peers";

/**
 * Whether an error says that what is stored is not what was written: then the directory is of no use any more, and the node
 * may not go on with it. A disk that is full, or whose writes fail, may be mended.
 */
export function isDamage(error: unknown): boolean {
  return error instanceof StorageError && error.trouble === "damaged";
}

/**
 * Why a database may not be opened that ends with synced batch `synced` where `acknowledged` were acknowledged; null when
 * it may. A log that is damaged in the middle ends there for RocksDB, which says nothing about it.
 */
export function lostWrites(directory: string, acknowledged: number, synced: number): HoldfastError | null {
  if (synced >= acknowledged) return null;
  return storageFailed(
    `data directory ${directory} has lost acknowledged writes: it acknowledged ${acknowledged} synced batches and holds ${synced}`,
    REBUILD_FROM_PEERS,
  );
}

/** Whatever is asked of a store that was closed. */
export function closedError(): StorageError {
  return storageFailed("the store is closed", "this is a bug: report it");
}

/** Why a batch is not written; null when it may be. */
export function rejectionOf(ops: readonly WriteOp[]): RangeError | null {
  const isOurs = ops.some(({ key }) => key.length === 0 || key[0] === 0);
  return isOurs ? new RangeError("keys that are empty or begin with 0 belong to the store") : null;
}

/** A broken invariant of the storage: a bug, not an operating error. */
export function invariant(holds: boolean, what: string): asserts holds {
  if (!holds) throw new Error(`storage invariant broken: ${what}`);
}
