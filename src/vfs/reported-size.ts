import type { Runtime } from "../runtime/api.js";
import { within } from "../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { Vfs, VfsSpace } from "./api.js";

/** A count is used for at least this long. */
export const COUNT_VALID_MS = 30_000;
/** A large share is walked for at most a twentieth of the time. */
const PAUSE_FACTOR = 20;
/** A request waits this long for a walk, and then uses the previous count. */
const WAIT_MS = 1_000;

/**
 * Makes a share look like a disk of `sizeBytes`, whose used space is the total length of the share's files. Time Machine deletes old
 * backups only when the free space runs out, so capping the storage's figures would not be enough. Nothing is enforced.
 */
export class ReportedSize {
  private usedBytes = 0;
  private validUntilMs = -Infinity;
  private counting: Promise<void> | null = null;

  constructor(
    private readonly sizeBytes: number,
    private readonly runtime: Pick<Runtime, "clock" | "scheduler" | "log">,
  ) {}

  async spaceOf(vfs: Vfs, directory = ""): Promise<VfsSpace> {
    const { clock, scheduler } = this.runtime;
    if (this.counting === null && clock.monotonicMs() >= this.validUntilMs) {
      this.counting = this.count(vfs).finally(() => (this.counting = null));
      await within(scheduler, WAIT_MS, this.counting);
    }
    const storage = await vfs.space(directory);
    const left = Math.max(0, this.sizeBytes - this.usedBytes);
    return {
      ...storage,
      totalBytes: Math.min(storage.totalBytes, this.sizeBytes),
      freeBytes: Math.min(storage.freeBytes, left),
      availableBytes: Math.min(storage.availableBytes, left),
    };
  }

  private async count(vfs: Vfs): Promise<void> {
    const { clock, log } = this.runtime;
    const startMs = clock.monotonicMs();
    try {
      this.usedBytes = await bytesIn(vfs);
    } catch (error) {
      log.warn(
        { error: String(error) },
        "cannot count the files of a share for sizeBytes; reporting the previous count",
      );
    }
    const nowMs = clock.monotonicMs();
    this.validUntilMs = nowMs + Math.max(COUNT_VALID_MS, PAUSE_FACTOR * (nowMs - startMs));
  }
}

/** The directory was removed during the walk, or the node may not read it. */
const SKIPPED: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
  ErrorCode.NOT_A_DIRECTORY,
  ErrorCode.ACCESS_DENIED,
]);

async function bytesIn(vfs: Vfs): Promise<number> {
  let total = 0;
  // Links lead to a file or directory more than once.
  const seen = new Set([(await vfs.stat(""))?.fileId]);
  const directories = [""];
  for (let directory = directories.pop(); directory !== undefined; directory = directories.pop()) {
    try {
      for await (const names of vfs.names(directory))
        for (const [i, stat] of (await vfs.statAll(directory, names)).entries()) {
          if (stat === null || seen.has(stat.fileId)) continue;
          if (stat.directory || stat.linkCount > 1) seen.add(stat.fileId);
          if (stat.directory) directories.push(directory === "" ? `${names[i]}` : `${directory}/${names[i]}`);
          else total += stat.size;
        }
    } catch (error) {
      if (!SKIPPED.has(HoldfastError.from(error).code)) throw error;
    }
  }
  return total;
}
