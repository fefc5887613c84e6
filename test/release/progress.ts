import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";

/** The last attempt at a step of a release, or at a job of its soak. */
export interface Attempt {
  readonly build: string;
  readonly passed: boolean;
  /** The seed of a job, or the commit of the fixtures. */
  readonly input?: string | undefined;
  /** How long it took when it last passed. A failure can come at any moment, so it says nothing about that. */
  readonly seconds?: number | undefined;
}

type Attempts = Readonly<Record<string, Attempt>>;

const read = (file: string): Attempts =>
  existsSync(file) ? (JSON.parse(readFileSync(file, "utf8")) as Attempts) : {};

/**
 * What a release has done so far. The release and the test runner take turns at one file, so each call reads it again. The file is
 * replaced by a rename, so an interruption leaves it whole. It is committed, and lies beside those of earlier releases.
 */
export class Progress {
  constructor(readonly file: string) {}

  attempts(): Attempts {
    return read(this.file);
  }

  /** `ms`: how long the attempt took. */
  record(name: string, attempt: Omit<Attempt, "seconds">, ms?: number): void {
    const attempts = this.attempts();
    const seconds = attempt.passed && ms !== undefined ? Math.ceil(ms / 1000) : attempts[name]?.seconds;
    const text = JSON.stringify({ ...attempts, [name]: { ...attempt, seconds } }, null, 2);
    mkdirSync(dirname(this.file), { recursive: true });
    writeFileSync(`${this.file}.tmp`, `${text}\n`, { flush: true });
    renameSync(`${this.file}.tmp`, this.file);
  }

  /** The seconds of each step and job that has ever passed, from the newest release in which it did. */
  durations(): ReadonlyMap<string, number> {
    const directory = dirname(this.file);
    const earlier = (existsSync(directory) ? readdirSync(directory) : [])
      .filter((name) => name.endsWith(".json") && name !== basename(this.file))
      .sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
    const all = [...earlier.map((name) => read(join(directory, name))), this.attempts()];
    return new Map(
      all
        .flatMap((attempts) => Object.entries(attempts))
        .flatMap(([name, { seconds }]) => (seconds === undefined ? [] : [[name, seconds] as const])),
    );
  }
}
