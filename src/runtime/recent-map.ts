/** A Map finds its oldest entry by skipping all that were deleted before it, so this part of the bound is freed at once. */
const EVICTED_PART = 1 / 256;

interface Entry<V> {
  readonly value: V;
  readonly bytes: number;
  isUsed: boolean;
}

/** A cache that is bounded in bytes. It evicts the oldest entries, but gives those a second chance that were read since their last one. */
export class RecentMap<K, V> {
  readonly #entries = new Map<K, Entry<V>>();
  #bytes = 0;

  constructor(private readonly bytesMax: number) {}

  get(key: K): V | undefined {
    const entry = this.#entries.get(key);
    if (entry !== undefined) entry.isUsed = true;
    return entry?.value;
  }

  set(key: K, value: V, bytes: number): void {
    this.#bytes += bytes - (this.#entries.get(key)?.bytes ?? 0);
    const entry = { value, bytes, isUsed: this.#entries.has(key) };
    this.#entries.set(key, entry);
    if (this.#bytes > this.bytesMax) this.#evict(entry);
  }

  delete(key: K): void {
    this.#bytes -= this.#entries.get(key)?.bytes ?? 0;
    this.#entries.delete(key);
  }

  clear(): void {
    this.#entries.clear();
    this.#bytes = 0;
  }

  /** The newest entry stays, because its caller is about to use it. */
  #evict(newest: Entry<V>): void {
    for (const [key, entry] of this.#entries) {
      if (this.#bytes <= (1 - EVICTED_PART) * this.bytesMax) return;
      if (entry === newest) continue;
      this.#entries.delete(key);
      if (entry.isUsed) this.#entries.set(key, entry);
      else this.#bytes -= entry.bytes;
      entry.isUsed = false;
    }
  }
}
