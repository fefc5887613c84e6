import { fromBigInt, toBigInt, U64_MAX, type v1 } from "../../wire/index.js";
import { bytesOf, type Id, idOf } from "../ids.js";

/** A range in bytes. */
export interface Range {
  readonly offset: number | bigint;
  readonly length: number | bigint;
}

/** A byte-range lock. Numbers as far as they are exact, bigint above 2^53-1, as on the wire. */
export interface HeldLock extends Range {
  readonly exclusive: boolean;
  /** Of a POSIX lock. */
  readonly owner?: Id;
}

/** The position after the highest offset. */
export const END = U64_MAX + 1n;

/** A lock as it is kept, from its wire form. */
export function heldLock(lock: v1.ILockRecord | v1.ILockElement): HeldLock {
  return { offset: lock.offset ?? 0, length: lock.length ?? 0, exclusive: lock.exclusive ?? false };
}

/** The same from its record, which may be of a POSIX lock. */
export function storedLock(record: v1.ILockRecord): HeldLock {
  const lock = heldLock(record);
  if (!record.owner?.length) return lock;
  return { ...lock, length: record.whole ? END : lock.length, owner: idOf(record.owner) };
}

/** The reverse. */
export function lockRecord({ offset, length, exclusive, owner }: HeldLock): v1.ILockRecord {
  const record: v1.ILockRecord = { offset: offset as number, length: length as number, exclusive };
  if (owner) record.owner = bytesOf(owner);
  return length === END ? { ...record, length: fromBigInt(U64_MAX), whole: true } : record;
}

/** The position after the last byte. */
export function endOf(range: Range): number | bigint {
  return isSmall(range) ? range.offset + range.length : toBigInt(range.offset) + toBigInt(range.length);
}

/** False when the last byte would lie beyond 2^64-1. */
export function isValidRange(range: Range): boolean {
  if (typeof range.offset === "number" && typeof range.length === "number") return true;
  const length = toBigInt(range.length);
  return length === 0n || toBigInt(range.offset) + length - 1n <= U64_MAX;
}

/**
 * True when the ranges meet. An empty range is a point between two bytes: it meets a range that strictly spans it, and
 * the point zero meets nothing.
 */
export function rangesMeet(a: Range, b: Range): boolean {
  if (isSmall(a) && isSmall(b)) return meetNumbers(a.offset, a.length, b.offset, b.length);
  return meetBig(toBigInt(a.offset), toBigInt(a.length), toBigInt(b.offset), toBigInt(b.length));
}

function isSmall(range: Range): range is { offset: number; length: number } {
  return (
    typeof range.offset === "number" &&
    typeof range.length === "number" &&
    range.offset + range.length <= Number.MAX_SAFE_INTEGER
  );
}

function meetNumbers(aOffset: number, aLength: number, bOffset: number, bLength: number): boolean {
  if (aLength === 0 && bLength === 0) return false;
  if (aLength === 0) return bOffset < aOffset && aOffset < bOffset + bLength;
  if (bLength === 0) return aOffset < bOffset && bOffset < aOffset + aLength;
  return aOffset < bOffset + bLength && bOffset < aOffset + aLength;
}

function meetBig(aOffset: bigint, aLength: bigint, bOffset: bigint, bLength: bigint): boolean {
  if (aLength === 0n && bLength === 0n) return false;
  if (aLength === 0n) return bOffset < aOffset && aOffset < bOffset + bLength;
  if (bLength === 0n) return aOffset < bOffset && bOffset < aOffset + aLength;
  return aOffset < bOffset + bLength && bOffset < aOffset + aLength;
}

/**
 * True when a lock that is held keeps out another one (semantics.md F2): an exclusive one every lock of other opens, and
 * exclusive ones of its own; a shared one every exclusive lock.
 */
export function keepsOut(held: HeldLock, sameOpen: boolean, wanted: HeldLock): boolean {
  if (!wanted.exclusive && (sameOpen || !held.exclusive)) return false;
  return rangesMeet(held, wanted);
}

/**
 * True when a lock forbids I/O in its range (semantics.md F2): a read is blocked by an exclusive lock of another open, a write
 * by any lock of another and by an own shared one.
 */
export function blocksIo(held: HeldLock, sameOpen: boolean, write: boolean): boolean {
  return sameOpen ? write && !held.exclusive : write || held.exclusive;
}
