/** A map that is iterated in the order of its keys. It sorts them at the first iteration, and keeps them sorted from then on. */
export class SortedMap<Value> {
  readonly #values: Map<string, Value>;
  #sorted: string[] | null = null;

  constructor(entries?: Iterable<readonly [string, Value]>) {
    this.#values = new Map(entries);
  }

  get size(): number {
    return this.#values.size;
  }

  get(key: string): Value | undefined {
    return this.#values.get(key);
  }

  set(key: string, value: Value): void {
    if (this.#sorted !== null && !this.#values.has(key)) this.#sorted.splice(this.#placeOf(key), 0, key);
    this.#values.set(key, value);
  }

  delete(key: string): void {
    if (this.#values.delete(key)) this.#sorted?.splice(this.#placeOf(key), 1);
  }

  /** In no particular order, and without the cost of sorting. */
  unordered(): IterableIterator<[string, Value]> {
    return this.#values.entries();
  }

  /** The entries from this key on. The map may change meanwhile, as a `Map` may. */
  *from(first: string): Generator<[string, Value], undefined> {
    const sorted = (this.#sorted ??= [...this.#values.keys()].sort());
    for (let at = this.#placeOf(first), key = sorted[at]; key !== undefined; key = sorted[at]) {
      yield [key, this.#values.get(key) as Value];
      if (sorted[at] !== key) at = this.#placeOf(key);
      if (sorted[at] === key) at++;
    }
  }

  /** The index of the first key that is not less than this one. */
  #placeOf(key: string): number {
    const sorted = this.#sorted ?? [];
    let [low, high] = [0, sorted.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((sorted[middle] as string) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
