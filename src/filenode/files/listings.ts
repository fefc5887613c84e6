import type { Runtime } from "../../runtime/api.js";
import { IdleCache } from "../../runtime/idle-cache.js";
import type { Vfs } from "../../vfs/api.js";
import { SortedParts } from "../../vfs/sorted-parts.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";

/**
 * Names cached for all listings together, about a hundred bytes each. The least recently used is evicted
 * first.
 */
const NAMES_MAX = 2_000_000;
/** A client that has not asked for so long has probably gone; if it comes, the directory is read once more. */
const IDLE_MS = 30_000;

interface Listing {
  readonly id: number;
  readonly place: string;
  readonly names: SortedParts;
}

/**
 * Directories that are being listed, as they were when their listing began: read once, however many pages a client asks for.
 * Nothing depends on them: at another node, or after a long pause, the directory is read again and listed from the same name on.
 */
export class Listings {
  private readonly byId: IdleCache<number, Listing>;

  constructor(private readonly runtime: Runtime) {
    this.byId = new IdleCache(runtime, { sizeMax: NAMES_MAX, idleMs: IDLE_MS });
  }

  /** The names of a directory under the number of an earlier response, or read now under a new one. */
  async open(id: number, vfs: Vfs, share: string, path: string, namesMax = Infinity): Promise<Listing> {
    const place = `${share}:${path}`;
    const known = this.byId.get(id);
    if (known?.place === place) return known;
    const names = new SortedParts();
    for await (const part of vfs.names(path)) {
      names.add(part);
      if (names.count > namesMax)
        throw new HoldfastError(ErrorCode.LIMIT_EXCEEDED, `${place} has more than ${namesMax} entries`, {
          errno: "EFBIG",
        });
    }
    const listing = { id: this.newId(), place, names };
    this.byId.set(listing.id, listing, names.count);
    return listing;
  }

  /** It was listed to its end. */
  close(id: number): void {
    this.byId.delete(id);
  }

  // Random: a number from another node, or from before a restart, must not match here.
  private newId(): number {
    return 2 + Buffer.from(this.runtime.random.bytes(6)).readUIntBE(0, 6);
  }
}
