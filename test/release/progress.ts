import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";

/** The last attempt at a step of a release, or at a job of its soak. */
export interface Attempt {
  readonly build: string;
  readonly passed: boolean;
  /** The seed of a job, or the commit of the fixtures. */
  readonly input?: string | undefined;
}

/**
 * What a release has done so far. The release and the test runner take turns at one file, so each call reads it again. The file is
 * replaced by a rename, so an interruption leaves it whole.
 */
export class Progress {
  constructor(readonly file: string) {}

  attempts(): Readonly<Record<string, Attempt>> {
    return existsSync(this.file)
      ? (JSON.parse(readFileSync(this.file, "utf8")) as Record<string, Attempt>)
      : {};
  }

  record(name: string, attempt: Attempt): void {
    const text = JSON.stringify({ ...this.attempts(), [name]: attempt }, null, 2);
    mkdirSync(dirname(this.file), { recursive: true });
    writeFileSync(`${this.file}.tmp`, `${text}\n`, { flush: true });
    renameSync(`${this.file}.tmp`, this.file);
  }
}
