import { LargeMap } from "./large-map.js";

const NONE: readonly never[] = [];
const NO_ROWS: ReadonlySet<never> = new Set();

type RowIndex<T> = Map<string, T | T[]> | LargeMap<T | T[]>;

/** Adds to an index whose entries are mostly alone: a lone row stands without an array around it. */
export function addTo<T>(index: RowIndex<T>, key: string, row: T): void {
  const map = index instanceof LargeMap ? index.at(key) : index;
  const there = map.get(key);
  if (there === undefined) map.set(key, row);
  else if (Array.isArray(there)) there.push(row);
  else map.set(key, [there, row]);
}

/** The reverse of `addTo`. Keeps the order of the others. False: the row was not there. */
export function removeFrom<T>(index: RowIndex<T>, key: string, row: T): boolean {
  const there = index.get(key);
  if (!Array.isArray(there)) return there === row && index.delete(key);
  const at = there.indexOf(row);
  if (at >= 0) there.splice(at, 1);
  if (there.length === 1) index.set(key, there[0] as T);
  return at >= 0;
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
