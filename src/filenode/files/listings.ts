import type { Runtime, Timer } from "../../runtime/api.js";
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
  usedMs: number;
}

/**
 * Directories that are being listed, as they were when their listing began: read once, however many pages a client asks for.
 * Nothing depends on them: at another node, or after a long pause, the directory is read again and listed from the same name on.
 */
export class Listings {
  private readonly byId = new Map<number, Listing>();
  private names = 0;
  private timer: Timer | null = null;

  constructor(private readonly runtime: Runtime) {}

  /** The names of a directory under the number of an earlier response, or read now under a new one. */
  async open(id: number, vfs: Vfs, share: string, path: string, namesMax = Infinity): Promise<Listing> {
    const place = `${share}:${path}`;
    const nowMs = this.runtime.clock.monotonicMs();
    const known = this.byId.get(id);
    if (known?.place === place) {
      // The last in order is the most recently used.
      this.byId.delete(id);
      this.byId.set(id, known);
      known.usedMs = nowMs;
      return known;
    }
    const names = new SortedParts();
    for await (const part of vfs.names(path)) {
      names.add(part);
      if (names.count > namesMax)
        throw new HoldfastError(ErrorCode.LIMIT_EXCEEDED, `${place} has more than ${namesMax} entries`, {
          errno: "EFBIG",
        });
    }
    const listing = { id: this.newId(), place, names, usedMs: this.runtime.clock.monotonicMs() };
    this.byId.set(listing.id, listing);
    this.names += names.count;
    for (const oldest of this.byId.values()) {
      if (this.names <= NAMES_MAX || oldest === listing) break;
      this.close(oldest.id);
    }
    this.arm();
    return listing;
  }

  /** It was listed to its end. */
  close(id: number): void {
    this.names -= this.byId.get(id)?.names.count ?? 0;
    this.byId.delete(id);
  }

  // Random: a number from another node, or from before a restart, must not match here.
  private newId(): number {
    return 2 + Buffer.from(this.runtime.random.bytes(6)).readUIntBE(0, 6);
  }

  private arm(): void {
    if (this.timer !== null || this.byId.size === 0) return;
    this.timer = this.runtime.scheduler.after(IDLE_MS, () => {
      this.timer = null;
      const idleSinceMs = this.runtime.clock.monotonicMs() - IDLE_MS;
      for (const listing of this.byId.values()) if (listing.usedMs <= idleSinceMs) this.close(listing.id);
      this.arm();
    });
  }
}
