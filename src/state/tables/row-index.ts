import { LargeMap } from "./large-map.js";

const NONE: readonly never[] = [];
const NO_ROWS: ReadonlySet<never> = new Set();

/** Entries up to this length are searched. */
const SHORT = 64;
/** Where each row stands in a longer entry, from the first removal on. */
const positions = new WeakMap<unknown[], Map<unknown, number>>();

type RowIndex<T> = Map<string, T | T[]> | LargeMap<T | T[]>;

/** Adds to an index whose entries are mostly alone: a lone row stands without an array around it. */
export function addTo<T>(index: RowIndex<T>, key: string, row: T): void {
  const map = index instanceof LargeMap ? index.at(key) : index;
  const there = map.get(key);
  if (there === undefined) map.set(key, row);
  else if (!Array.isArray(there)) map.set(key, [there, row]);
  else {
    if (there.length >= SHORT) positions.get(there)?.set(row, there.length);
    there.push(row);
  }
}

/** The reverse of `addTo`. The order of the others may change. False: the row was not there. */
export function removeFrom<T>(index: RowIndex<T>, key: string, row: T): boolean {
  const there = index.get(key);
  if (!Array.isArray(there)) return there === row && index.delete(key);
  if (there.length > SHORT) return removeFromLong(there, row);
  positions.delete(there);
  const at = there.indexOf(row);
  if (at >= 0) there.splice(at, 1);
  if (there.length === 1) index.set(key, there[0] as T);
  return at >= 0;
}

/** The last row takes the place of the removed one. */
function removeFromLong<T>(rows: T[], row: T): boolean {
  let known = positions.get(rows);
  if (known === undefined) positions.set(rows, (known = new Map(rows.map((each, at) => [each, at]))));
  const at = known.get(row);
  if (at === undefined) return false;
  const last = rows.at(-1) as T;
  rows[at] = last;
  known.set(last, at);
  rows.pop();
  known.delete(row);
  return true;
}

/** The rows of an entry. */
export function listOf<T>(entry: T | T[] | undefined): readonly T[] {
  if (entry === undefined) return NONE;
  return Array.isArray(entry) ? entry : [entry];
}

/** An index with many rows to a key, in the order in which they came. */
export class SetIndex<K, T> {
  readonly #sets = new Map<K, Set<T>>();

  add(key: K, row: T): void {
    let set = this.#sets.get(key);
    if (set === undefined) this.#sets.set(key, (set = new Set()));
    set.add(row);
  }

  remove(key: K, row: T): void {
    const set = this.#sets.get(key);
    set?.delete(row);
    if (set?.size === 0) this.#sets.delete(key);
  }

  get(key: K): ReadonlySet<T> {
    return this.#sets.get(key) ?? NO_ROWS;
  }
}
