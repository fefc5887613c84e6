import { readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { type Condition, condition, type ReportsConditions } from "../wire/conditions.js";

/** In the data directory. holdfast-backup.service writes systemd's word for the result of each run there. */
export const BACKUP_RESULT = "backup-result";
const HOUR_MS = 3_600_000;
/** The timer runs each hour. */
const OVERDUE_MS = 3 * HOUR_MS;

/** What the backup timer on this host has last done. A host without the timer has no result, and no condition. */
export class BackupResult implements ReportsConditions {
  private known: Condition[] = [];
  private isReading = false;

  constructor(private readonly dataDirectory: string) {}

  /** Returns what the last read has found, and starts the next. */
  conditions(): Condition[] {
    if (!this.isReading) void this.read();
    return this.known;
  }

  private async read(): Promise<void> {
    this.isReading = true;
    this.known = await conditionsOf(join(this.dataDirectory, BACKUP_RESULT)).catch((error: unknown) => {
      const { code, message } = error as NodeJS.ErrnoException;
      return code === "ENOENT"
        ? []
        : [condition("BACKUP_FAILED", `the backup's result is unknown: ${message}`)];
    });
    this.isReading = false;
  }
}

async function conditionsOf(file: string): Promise<Condition[]> {
  const ageMs = Date.now() - (await stat(file)).mtimeMs;
  if (ageMs > OVERDUE_MS)
    return [condition("BACKUP_OVERDUE", `the backup has not run for ${Math.floor(ageMs / HOUR_MS)} hours`)];
  const result = (await readFile(file, "utf8")).trim();
  // The file is empty before the first run, and while it is being written.
  if (result === "success" || result === "") return [];
  return [condition("BACKUP_FAILED", `the last backup has failed (${result.slice(0, 40)})`)];
}
