import { closeSync, existsSync, mkdirSync, openSync, readdirSync, readSync, rmSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { usageError } from "../usage-error.js";

const MARK = "holdfast snapshot ";

/**
 * Where a snapshot goes. A directory gets one file a snapshot, named by its moment, so that they sort by age. `several` are for a directory
 * alone, which is made where it is not there yet.
 */
export function targetOf(
  path: string,
  now: Date,
  several: boolean,
): { readonly file: string; readonly folder: string | null } {
  if (several && !existsSync(path)) mkdirSync(path, { recursive: true, mode: 0o700 });
  if (!existsSync(path) || !statSync(path).isDirectory()) {
    if (several) throw usageError(`${path} is a file, and --keep requires a directory`, "give a directory");
    if (existsSync(path) && !isSnapshot(path))
      throw usageError(`${path} exists and is not a snapshot`, "give another name, or a directory");
    return { file: resolve(path), folder: null };
  }
  const moment = now.toISOString().replace(/\.\d+/, "").replaceAll(":", "");
  return { file: resolve(path, `holdfast-${moment}.snapshot`), folder: resolve(path) };
}

/** Leaves the latest `keep` of those that were made in this directory; answers what went. */
export function dropOldest(directory: string, keep: number): string[] {
  const made = readdirSync(directory).filter((name) =>
    /^holdfast-\d{4}-\d\d-\d\dT\d{6}Z\.snapshot$/.test(name),
  );
  const old = made.sort().slice(0, -keep);
  for (const name of old) rmSync(join(directory, name));
  return old;
}

function isSnapshot(file: string): boolean {
  const descriptor = openSync(file, "r");
  try {
    const first = Buffer.alloc(MARK.length);
    readSync(descriptor, first);
    return first.toString("latin1") === MARK;
  } finally {
    closeSync(descriptor);
  }
}
