import { limits } from "../../wire/limits.js";
import { digestOf } from "./ids.js";

/** Those below are reserved (RFC 8881, 18.23.3). */
export const FIRST_COOKIE = 3;
export const COOKIE_END = 2 ** 52;
const BUCKETS = 1024;
const BUCKET_WIDTH = COOKIE_END / BUCKETS;

export interface Listed {
  readonly cookie: number;
  readonly name: string;
}

/**
 * The names of a directory in the order of their cookies. A cookie is a hash of the name: equal at all nodes, and unmoved by other
 * names. The buckets are sorted one by one, since a sort of all would hold up the node.
 */
export class Listing {
  size = 0;
  private readonly buckets: (Listed[] | undefined)[] = [];
  private readonly sorted = new Set<readonly Listed[]>();

  add(name: string): void {
    const cookie = Math.max(FIRST_COOKIE, Number(digestOf(8, name).readBigUInt64BE() >> 12n));
    (this.buckets[Math.floor(cookie / BUCKET_WIDTH)] ??= []).push({ cookie, name });
    this.size += 1;
  }

  /** The next `count` names, and further ones with the cookie of the last. */
  after(cookie: number, count: number): Listed[] {
    const page: Listed[] = [];
    for (let i = Math.floor(cookie / BUCKET_WIDTH); i < this.buckets.length && page.length < count; i++) {
      const bucket = this.buckets[i];
      if (bucket === undefined) continue;
      if (!this.sorted.has(bucket)) this.sorted.add(bucket.sort((a, b) => a.cookie - b.cookie));
      for (const each of bucket)
        if (each.cookie > cookie && (page.length < count || each.cookie === page.at(-1)?.cookie))
          page.push(each);
    }
    return page;
  }
}

const KEPT_MAX = 256;

/** The listings that clients are in the middle of, so that a directory is read once for all its pages. */
export class Listings {
  private readonly kept = new Map<string, { readonly listing: Promise<Listing>; size: number }>();

  /** `key` names client and directory. A listing from its start is always read again. */
  of(key: string, isStart: boolean, read: () => Promise<Listing>): Promise<Listing> {
    const known = isStart ? undefined : this.kept.get(key);
    const entry = known ?? { listing: read(), size: 0 };
    this.kept.delete(key);
    this.kept.set(key, entry);
    if (known === undefined)
      entry.listing.then(
        ({ size }) => {
          entry.size = size;
          this.trim();
        },
        () => this.end(key),
      );
    return entry.listing;
  }

  end(key: string): void {
    this.kept.delete(key);
  }

  private trim(): void {
    let names = [...this.kept.values()].reduce((sum, { size }) => sum + size, 0);
    for (const [key, { size }] of this.kept) {
      if (names <= limits.nfsListedNamesMax && this.kept.size <= KEPT_MAX) return;
      this.kept.delete(key);
      names -= size;
    }
  }
}
