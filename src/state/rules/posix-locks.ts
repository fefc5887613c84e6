import { fromBigInt, toBigInt, type v1 } from "../../wire/index.js";
import type { Id } from "../ids.js";
import { END, endOf, type HeldLock, heldLock } from "./lock-conflict.js";

/** A lock as a POSIX client asks for it: length zero reaches to the highest offset. */
export function posixLock(asked: v1.ILockRecord | v1.ILockElement, owner: Id): HeldLock {
  const lock = { ...heldLock(asked), owner };
  return lock.length === 0 ? between(lock, lock.offset, END) : lock;
}

/** The same kind of lock over other bytes. */
function between({ exclusive, owner = "" }: HeldLock, from: number | bigint, to: number | bigint): HeldLock {
  const length = toBigInt(to) - toBigInt(from);
  const offset = fromBigInt(toBigInt(from));
  return { offset, length: length === END ? END : fromBigInt(length), exclusive, owner };
}

/** What is left of a lock beside a range that overlaps it: nothing, one piece or two. */
export function remainder(held: HeldLock, cut: HeldLock): HeldLock[] {
  const pieces: HeldLock[] = [];
  if (held.offset < cut.offset) pieces.push(between(held, held.offset, cut.offset));
  if (endOf(held) > endOf(cut)) pieces.push(between(held, endOf(cut), endOf(held)));
  return pieces;
}

/** One lock for two that overlap or touch. */
export function merged(a: HeldLock, b: HeldLock): HeldLock {
  const [aEnd, bEnd] = [endOf(a), endOf(b)];
  return between(a, a.offset < b.offset ? a.offset : b.offset, aEnd > bEnd ? aEnd : bEnd);
}
