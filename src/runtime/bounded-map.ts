/** A Map finds its oldest entry by skipping all that were deleted before it. So a large one evicts this part of its entries at once. */
const EVICTED_PART = 1 / 1024;

/**
 * A map of at most `max` entries, which evicts the oldest to make room. An entry is as old as its key: neither `get` nor another `set`
 * makes it younger, but `renew` does. Up to a `max` of 1,024, only one entry is evicted at a time.
 */
export class BoundedMap<K, V> extends Map<K, V> {
  constructor(private readonly max: number) {
    super();
  }

  override set(key: K, value: V): this {
    super.set(key, value);
    if (this.size > this.max) this.evict(Math.ceil(this.max * EVICTED_PART));
    return this;
  }

  /** Sets an entry, and makes it the last to be evicted. */
  renew(key: K, value: V): void {
    this.delete(key);
    this.set(key, value);
  }

  private evict(count: number): void {
    const kept = this.size - count;
    for (const oldest of this.keys()) {
      this.delete(oldest);
      if (this.size <= kept) return;
    }
  }
}
