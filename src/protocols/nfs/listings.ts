import type { Runtime } from "../../runtime/api.js";
import { IdleCache } from "../../runtime/idle-cache.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { digestOf } from "./ids.js";
import { Unanswered } from "./model.js";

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

/** A directory, as the clients of one account see it. */
export interface Directory {
  /** Names the principal and the share. */
  readonly account: string;
  readonly fileId: string;
  /** Its change attribute at present. */
  readonly change: bigint;
  read(): Promise<Listing>;
}

interface Kept {
  readonly listing: Listing;
  /** From before the names were read. */
  readonly change: bigint;
  /** A program that removes files while it lists them must not have all names read for each page. */
  readonly rereadAfterMs: number;
}

/** Reads of one directory: one runs, and all requests that come meanwhile share the next. */
interface Reads {
  running: Promise<unknown>;
  next: Promise<Listing> | null;
}

const KEPT_MAX = 256;
/** A directory that keeps changing is read for at most this part of the time. */
const READING_SHARE = 0.1;

/** The listings that clients are in the middle of, so that a directory is read once for all pages of all clients of an account. */
export class Listings {
  private readonly kept: IdleCache<string, Kept>;
  private readonly reads = new Map<string, Reads>();
  /** By account: the ends of the reads that run. */
  private readonly running = new Map<string, Set<Promise<unknown>>>();

  constructor(private readonly runtime: Pick<Runtime, "clock" | "scheduler">) {
    this.kept = new IdleCache(runtime, {
      sizeMax: limits.nfsKeptNamesMax,
      entriesMax: KEPT_MAX,
      idleMs: limits.nfsListingIdleMs,
    });
  }

  /** The first page comes from a read that begins after the request, so it has all that was acknowledged before. */
  async of(directory: Directory, isStart: boolean): Promise<Listing> {
    const key = keyOf(directory);
    const kept = isStart ? undefined : this.kept.get(key);
    const nowMs = this.runtime.clock.monotonicMs();
    if (kept === undefined || (kept.change !== directory.change && nowMs >= kept.rereadAfterMs))
      return this.readNext(directory);
    return kept.listing;
  }

  /** It has fitted into one response, so no client comes back for more. */
  forget(directory: Directory): void {
    this.kept.delete(keyOf(directory));
  }

  private readNext(directory: Directory): Promise<Listing> {
    const key = keyOf(directory);
    const reads = this.reads.get(key) ?? { running: Promise.resolve(), next: null };
    if (reads.next !== null)
      return reads.next.catch((thrown: unknown) =>
        concernsOnlyReader(thrown) ? this.readNext(directory) : Promise.reject(thrown),
      );
    const read = reads.running.then(() =>
      this.whenAdmitted(directory.account, () => {
        reads.next = null;
        return this.read(directory);
      }),
    );
    const ended = Promise.allSettled([read]).then(() => {
      if (reads.running === ended) this.reads.delete(key);
    });
    reads.running = ended;
    reads.next = read;
    this.reads.set(key, reads);
    return read;
  }

  private async whenAdmitted(account: string, read: () => Promise<Listing>): Promise<Listing> {
    const running = this.running.get(account) ?? new Set();
    this.running.set(account, running);
    while (running.size >= limits.nfsListingsReadMax) await Promise.race(running);
    const listing = read();
    const ended: Promise<unknown> = Promise.allSettled([listing]).then(() => running.delete(ended));
    running.add(ended);
    return listing;
  }

  private async read(directory: Directory): Promise<Listing> {
    const { clock } = this.runtime;
    const fromMs = clock.monotonicMs();
    const listing = await directory.read();
    const rereadAfterMs = fromMs + (clock.monotonicMs() - fromMs) / READING_SHARE;
    this.kept.set(keyOf(directory), { listing, change: directory.change, rereadAfterMs }, listing.size);
    return listing;
  }
}

/** The client that reads for all may leave meanwhile, and its user may lose the right to list. */
function concernsOnlyReader(thrown: unknown): boolean {
  return (
    thrown instanceof Unanswered ||
    (thrown instanceof HoldfastError && thrown.code === ErrorCode.ACCESS_DENIED)
  );
}

function keyOf({ account, fileId }: Directory): string {
  return `${account}/${fileId}`;
}
