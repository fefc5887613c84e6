import type { Clock } from "../../runtime/api.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import { limits } from "../../wire/limits.js";

/** A set of files that forgets each after a time, and the oldest when it has more than a client can have delegated. */
export class RecentFiles {
  private readonly addedMs = new BoundedMap<string, number>(limits.nfsDelegationsPerClientMax);

  constructor(
    private readonly clock: Clock,
    private readonly keptMs: number,
  ) {}

  add(share: string, fileId: string): void {
    this.addedMs.renew(`${share}/${fileId}`, this.clock.monotonicMs());
  }

  has(share: string, fileId: string): boolean {
    return this.clock.monotonicMs() - (this.addedMs.get(`${share}/${fileId}`) ?? -Infinity) < this.keptMs;
  }
}
