/** Entries that are added before the map is made again, beyond those that it holds. */
const RENEW_AFTER = 1_024;

/**
 * A map for what comes and goes by the thousand, like calls in progress. A plain Map that has once grown old leaves its outgrown tables in
 * the engine's old generation, where they keep every entry alive until the next full collection: all calls would be copied there, and the
 * pauses for that are what clients see as their slowest answers. This one stays young, because it is made again now and then.
 */
export class BusyMap<K, V> {
  #map = new Map<K, V>();
  #added = 0;

  get size(): number {
    return this.#map.size;
  }

  has(key: K): boolean {
    return this.#map.has(key);
  }

  get(key: K): V | undefined {
    return this.#map.get(key);
  }

  set(key: K, value: V): void {
    if (++this.#added > RENEW_AFTER + this.#map.size) {
      this.#map = new Map(this.#map);
      this.#added = 0;
    }
    this.#map.set(key, value);
  }

  delete(key: K): boolean {
    return this.#map.delete(key);
  }

  clear(): void {
    this.#map.clear();
  }

  /** Oldest first. A copy: the map may change while it is gone through. */
  values(): V[] {
    return [...this.#map.values()];
  }
}
