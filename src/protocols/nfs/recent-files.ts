import type { Clock } from "../../runtime/api.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import { limits } from "../../wire/limits.js";

/**
 * A set of files that forgets each after a time. A file is found by its id, and by any other key under which it was added. There
 * is room for two keys of as many files as a client can have delegated.
 */
export class RecentFiles {
  private readonly files = new BoundedMap<string, { fileId: string; untilMs: number }>(
    2 * limits.nfsDelegationsPerClientMax,
  );

  constructor(
    private readonly clock: Clock,
    private readonly keptMs: number,
  ) {}

  add(share: string, fileId: string, key = fileId): void {
    const file = { fileId, untilMs: this.clock.monotonicMs() + this.keptMs };
    for (const each of [fileId, key]) this.files.renew(`${share}/${each}`, file);
  }

  /** Returns the file's id. */
  find(share: string, key: string): string | undefined {
    const file = this.files.get(`${share}/${key}`);
    return file && this.clock.monotonicMs() < file.untilMs ? file.fileId : undefined;
  }
}
