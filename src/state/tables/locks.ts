import { v1 } from "../../wire/index.js";
import { bytesOf, type Id } from "../ids.js";
import { Kind, numberKey } from "../keys.js";
import { Row } from "../row.js";
import { endOf, type HeldLock, lockRecord, type Range } from "../rules/lock-conflict.js";
import { fileKey } from "./trait-indexes.js";
import { type Interval, IntervalTree } from "./interval-tree.js";

/** A byte-range lock that a handle holds. It is a record only if `HandleLocks.areRecords` says so. */
export class LockRow extends Row implements HeldLock {
  readonly offset: number | bigint;
  readonly length: number | bigint;
  readonly end: number | bigint;
  readonly exclusive: boolean;
  /** Empty unless it is a POSIX lock. */
  readonly owner: Id;

  /** `number` orders the locks of a handle by their grants. */
  constructor(
    readonly handleId: Id,
    readonly number: number,
    lock: HeldLock,
  ) {
    super();
    this.offset = lock.offset;
    this.length = lock.length;
    this.end = endOf(lock);
    this.exclusive = lock.exclusive;
    this.owner = lock.owner ?? "";
  }

  diskKey(): Uint8Array {
    return numberKey(Kind.lock, this.number);
  }

  encode(): Uint8Array {
    const record = { number: this.number, handleId: bytesOf(this.handleId), lock: this.toRecord() };
    return v1.HeldLockRecord.encode(record).finish();
  }

  toRecord(): v1.ILockRecord {
    return lockRecord(this);
  }
}

/** The locks of a handle or of a file, searchable by range. They iterate in the order in which they were added. */
export class LockSet {
  readonly #all = new Set<LockRow>();
  // Apart, so that a reader does not visit the shared locks in its range.
  readonly #shared = new IntervalTree(byGrant);
  readonly #exclusive = new IntervalTree(byGrant);
  /** No lock in the set has a greater number. */
  lastNumber = 0;

  get size(): number {
    return this.#all.size;
  }

  get hasExclusive(): boolean {
    return !this.#exclusive.isEmpty;
  }

  [Symbol.iterator](): Iterator<LockRow> {
    return this.#all.values();
  }

  add(lock: LockRow): void {
    this.#all.add(lock);
    (lock.exclusive ? this.#exclusive : this.#shared).add(lock);
    this.lastNumber = Math.max(this.lastNumber, lock.number);
  }

  delete(lock: LockRow): void {
    this.#all.delete(lock);
    (lock.exclusive ? this.#exclusive : this.#shared).delete(lock);
  }

  /** A lock that passes the test, among those that meet `wanted` where at least one of the two is exclusive. */
  against(wanted: HeldLock, test: (lock: LockRow) => boolean): LockRow | undefined {
    const interval = intervalOf(wanted);
    const found = this.#exclusive.overlapping(interval, test);
    return found ?? (wanted.exclusive ? this.#shared.overlapping(interval, test) : undefined);
  }

  /** The locks that pass the test, among those that overlap or touch the range, in the order of their grants. */
  around(range: Range, test: (lock: LockRow) => boolean): LockRow[] {
    const interval = { offset: BigInt(range.offset) - 1n, end: BigInt(endOf(range)) + 1n };
    const found: LockRow[] = [];
    const collect = (lock: LockRow): boolean => {
      if (test(lock)) found.push(lock);
      return false;
    };
    this.#exclusive.overlapping(interval, collect);
    this.#shared.overlapping(interval, collect);
    return found.sort(byGrant);
  }

  /** The earliest lock of exactly this range. */
  exactly(range: Range): LockRow | undefined {
    const interval = intervalOf(range);
    const [shared, exclusive] = [this.#shared.exactly(interval), this.#exclusive.exactly(interval)];
    if (shared === undefined || exclusive === undefined) return shared ?? exclusive;
    return shared.number < exclusive.number ? shared : exclusive;
  }
}

/** A set for searching. */
export type ReadonlyLockSet = Omit<LockSet, "add" | "delete">;

/** Shared by all handles and files without locks. */
export const NO_LOCKS: ReadonlyLockSet = new LockSet();

function intervalOf(range: Range): Interval {
  return { offset: range.offset, end: endOf(range) };
}

function byGrant(a: LockRow, b: LockRow): number {
  return a.number - b.number || (a.handleId < b.handleId ? -1 : a.handleId > b.handleId ? 1 : 0);
}

interface File {
  readonly share: string;
  readonly fileId: string;
}

/** The locks of all handles, by file. A handle whose file is not known shares no file with another. */
export class FileLockIndex {
  readonly #files = new Map<string, LockSet>();

  of({ share, fileId }: File): ReadonlyLockSet {
    return (this.#files.size > 0 && this.#files.get(fileKey(share, fileId))) || NO_LOCKS;
  }

  add({ share, fileId }: File, lock: LockRow): void {
    if (fileId === "") return;
    const key = fileKey(share, fileId);
    let locks = this.#files.get(key);
    if (locks === undefined) this.#files.set(key, (locks = new LockSet()));
    locks.add(lock);
  }

  delete({ share, fileId }: File, lock: LockRow): void {
    const key = fileKey(share, fileId);
    const locks = this.#files.get(key);
    locks?.delete(lock);
    if (locks?.size === 0) this.#files.delete(key);
  }

  /** `locks` are those of one handle of the file. */
  deleteAll(file: File, locks: ReadonlyLockSet): void {
    if (locks.size === 0) return;
    if (locks.size === this.of(file).size) this.#files.delete(fileKey(file.share, file.fileId));
    else for (const lock of locks) this.delete(file, lock);
  }
}
