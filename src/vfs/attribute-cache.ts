import type { BigIntStats } from "node:fs";
import type { Clock } from "../runtime/api.js";
import { BoundedMap } from "../runtime/bounded-map.js";
import { nsOf, settlesAt } from "./posix-stat.js";

const ENTRIES_MAX = 8192;
/** It limits the harm where a clock is further off than `settlesAt` allows. */
export const CACHED_MS_MAX = 5_000;

type Version = Pick<BigIntStats, "ino" | "birthtimeNs" | "ctimeNs">;

interface Entry<T> extends Version {
  readonly value: T;
  readonly untilMs: number;
}

/**
 * What was read from the extended attributes of files, by path. Each use takes a new stat with the same inode and ctime. An entry is
 * made only if that ctime had settled before the read, so that any later change has to raise it.
 */
export class AttributeCache<T> {
  private readonly entries = new BoundedMap<string, Entry<T>>(ENTRIES_MAX);

  constructor(private readonly clock: Clock) {}

  has(path: string): boolean {
    return (this.entries.get(path)?.untilMs ?? -Infinity) > this.clock.monotonicMs();
  }

  get(path: string, { ino, birthtimeNs, ctimeNs }: Version): T | undefined {
    const entry = this.entries.get(path);
    if (
      entry?.ino === ino &&
      entry.birthtimeNs === birthtimeNs &&
      entry.ctimeNs === ctimeNs &&
      this.has(path)
    )
      return entry.value;
    this.entries.delete(path);
    return undefined;
  }

  /** Call it between the stat and the read. Returns what stores the result; null: the file has changed too recently. */
  prepare(path: string, { ino, birthtimeNs, ctimeNs }: Version): ((value: T) => void) | null {
    if (settlesAt(ctimeNs) > nsOf(Math.floor(this.clock.wallMs()))) return null;
    const untilMs = this.clock.monotonicMs() + CACHED_MS_MAX;
    return (value) => {
      this.entries.set(path, { ino, birthtimeNs, ctimeNs, value, untilMs });
    };
  }
}
