import { SECTOR } from "../../storage/journal/record.js";
import type { Prng } from "./prng.js";

/** One file: what the page cache shows, what the disk has for certain, and the sectors in which they may differ. */
export class SimFile {
  private cache: Buffer = Buffer.alloc(0);
  private disk: Buffer = Buffer.alloc(0);
  private dirty = new Set<number>();
  private diskSize = 0;
  size = 0;

  /** A file that is on the disk as it stands. */
  static of(bytes: Uint8Array): SimFile {
    const file = new SimFile();
    file.write(bytes, 0);
    file.sync();
    return file;
  }

  /** What a read sees. */
  get bytes(): Buffer {
    return this.cache.subarray(0, this.size);
  }

  write(bytes: Uint8Array, at: number): void {
    this.size = Math.max(this.size, at + bytes.length);
    if (this.size > this.cache.length) {
      const space = Math.ceil((this.size * 2) / SECTOR) * SECTOR;
      this.cache = Buffer.concat([this.cache], space);
      this.disk = Buffer.concat([this.disk], space);
    }
    this.cache.set(bytes, at);
    for (let sector = at - (at % SECTOR); sector < at + bytes.length; sector += SECTOR)
      this.dirty.add(sector);
  }

  sync(): void {
    for (const at of this.dirty) this.cache.copy(this.disk, at, at, at + SECTOR);
    this.dirty.clear();
    this.diskSize = this.size;
  }

  /** As on Linux: some sectors arrive, and the others stay in the cache and count as clean. The next sync skips them. */
  failSync(prng: Prng): void {
    this.dirty = new Set([...this.dirty].filter(() => prng.chance(0.5)));
    this.sync();
  }

  /** What a power failure leaves: of the sectors that were not synced any, and any length since the last sync. */
  afterPowerLoss(prng: Prng): SimFile {
    const left = Buffer.from(this.disk);
    const arrives = this.dirty.size === 0 ? 0 : prng.pick([0, 0.5, 0.5, 1]);
    for (const at of this.dirty) if (prng.chance(arrives)) this.cache.copy(left, at, at, at + SECTOR);
    const grown = this.size - this.diskSize;
    return SimFile.of(
      left.subarray(0, this.diskSize + (grown > 0 ? prng.pick([0, grown, prng.below(grown)]) : 0)),
    );
  }

  /** What a kill leaves: everything, as durable as it was. */
  afterKill(): SimFile {
    const copy = new SimFile();
    copy.cache = Buffer.from(this.cache);
    copy.disk = Buffer.from(this.disk);
    copy.dirty = new Set(this.dirty);
    copy.diskSize = this.diskSize;
    copy.size = this.size;
    return copy;
  }
}
