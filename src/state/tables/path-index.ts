import { isBelow, parentOf } from "../../wire/paths.js";
import { LargeMap } from "./large-map.js";
import { addTo, listOf, removeFrom } from "./row-index.js";

interface ShareEntry<T> {
  readonly at: LargeMap<T | T[]>;
  /** How many rows lie below a directory: "is anything open below?" without a scan. */
  readonly below: LargeMap<number>;
}

/**
 * Rows by share and path, with the number of rows below each directory. Rows at one path keep the order in which they
 * came; after a load that order may differ, so a reader that depends on it sorts.
 */
export class PathIndex<T> {
  readonly #shares = new Map<string, ShareEntry<T>>();

  add(share: string, path: string, row: T): void {
    let entry = this.#shares.get(share);
    if (entry === undefined) this.#shares.set(share, (entry = { at: new LargeMap(), below: new LargeMap() }));
    addTo(entry.at, path, row);
    this.#count(entry, path, 1);
  }

  remove(share: string, path: string, row: T): void {
    const entry = this.#shares.get(share);
    if (entry === undefined || !removeFrom(entry.at, path, row)) return;
    this.#count(entry, path, -1);
    if (entry.at.size === 0) this.#shares.delete(share);
  }

  at(share: string, path: string): readonly T[] {
    return listOf(this.#shares.get(share)?.at.get(path));
  }

  hasBelow(share: string, directory: string): boolean {
    return (this.#shares.get(share)?.below.get(directory) ?? 0) > 0;
  }

  /** The rows below a directory. Scans the share, but only when there are any. */
  below(share: string, directory: string): T[] {
    const rows: T[] = [];
    const entry = this.#shares.get(share);
    if (entry === undefined || !entry.below.get(directory)) return rows;
    for (const [path, there] of entry.at.entries()) if (isBelow(path, directory)) rows.push(...listOf(there));
    return rows;
  }

  #count(entry: ShareEntry<T>, path: string, by: number): void {
    let directory = path;
    while (directory !== "") {
      directory = parentOf(directory);
      const next = (entry.below.get(directory) ?? 0) + by;
      if (next === 0) entry.below.delete(directory);
      else entry.below.set(directory, next);
    }
  }
}
