/** A file with this many handles or leases has them grouped. Results do not depend on it; tests lower it. */
export const indexing = { rowsMin: 32 };

/**
 * The rows of one file, for searching, in no fixed order. A test gets rows, and the traits that a group of rows shares. It must
 * accept the traits of every row that it accepts.
 */
export interface Searchable<Row extends Traits, Traits> {
  some(test: (row: Traits) => boolean): boolean;
  find(test: (row: Traits) => boolean): Row | undefined;
  filter(test: (row: Traits) => boolean): Row[];
}

/** How rows of one kind are grouped. */
export interface Grouping<Row extends Traits, Traits> {
  /** A copy of the fields that searches test. */
  traitsOf(row: Row): Traits;
  /** Equal for equal traits. */
  keyOf(traits: Traits): string;
  joined?(row: Row): void;
  left?(row: Row): void;
}

interface Group<Row extends Traits, Traits> {
  readonly index: TraitIndex<Row, Traits>;
  readonly key: string;
  readonly traits: Traits;
  readonly rows: Set<Row>;
}

/** The rows of one file in groups of equal traits. A search skips each group whose traits it rejects. */
class TraitIndex<Row extends Traits, Traits> implements Searchable<Row, Traits> {
  readonly groups = new Map<string, Group<Row, Traits>>();

  constructor(readonly file: string) {}

  some(test: (row: Traits) => boolean): boolean {
    return this.find(test) !== undefined;
  }

  find(test: (row: Traits) => boolean): Row | undefined {
    for (const { traits, rows } of this.groups.values()) {
      if (!test(traits)) continue;
      for (const row of rows) if (test(row)) return row;
    }
    return undefined;
  }

  filter(test: (row: Traits) => boolean): Row[] {
    const found: Row[] = [];
    for (const { traits, rows } of this.groups.values()) {
      if (!test(traits)) continue;
      for (const row of rows) if (test(row)) found.push(row);
    }
    return found;
  }
}

/**
 * An index over the files that have many rows, so that one more open or close does not visit them all. It is built at the first
 * search and never stored. `Store.touch` regroups a row: a changed row must be touched before a search can be expected to find it.
 */
export class TraitIndexes<Row extends Traits, Traits> {
  readonly #traitIndexes = new Map<string, TraitIndex<Row, Traits>>();
  readonly #groups = new Map<Row, Group<Row, Traits>>();

  constructor(private readonly grouping: Grouping<Row, Traits>) {}

  /** `rows` are all rows of the file. */
  of(share: string, fileId: string, rows: readonly Row[]): Searchable<Row, Traits> {
    if (rows.length < indexing.rowsMin) return rows;
    const file = fileKey(share, fileId);
    let index = this.#traitIndexes.get(file);
    if (index === undefined) {
      this.#traitIndexes.set(file, (index = new TraitIndex(file)));
      for (const row of rows) this.#join(index, row);
    }
    return index;
  }

  add(share: string, fileId: string, row: Row): void {
    if (this.#traitIndexes.size === 0) return;
    const index = this.#traitIndexes.get(fileKey(share, fileId));
    if (index !== undefined) this.#join(index, row);
  }

  remove(row: Row): void {
    const group = this.#groups.get(row);
    if (group === undefined) return;
    this.#groups.delete(row);
    this.#leave(group, row);
    this.grouping.left?.(row);
  }

  regroup(row: Row): void {
    const group = this.#groups.get(row);
    if (group !== undefined && this.#join(group.index, row) !== group) this.#leave(group, row);
  }

  #join(index: TraitIndex<Row, Traits>, row: Row): Group<Row, Traits> {
    const key = this.grouping.keyOf(row);
    let group = index.groups.get(key);
    if (group === undefined) {
      group = { index, key, traits: this.grouping.traitsOf(row), rows: new Set() };
      index.groups.set(key, group);
    }
    group.rows.add(row);
    this.#groups.set(row, group);
    this.grouping.joined?.(row);
    return group;
  }

  #leave({ index, key, rows }: Group<Row, Traits>, row: Row): void {
    rows.delete(row);
    if (rows.size === 0) index.groups.delete(key);
    if (index.groups.size === 0) this.#traitIndexes.delete(index.file);
  }
}

/** One string for share and file id. Neither contains a NUL. */
export function fileKey(share: string, fileId: string): string {
  return `${share}\0${fileId}`;
}
