import { basename } from "node:path";
import { packsOf } from "../../wire/packs.js";
import { type Entry, directoryOf } from "./entries.js";

/** Files up to this size go together, and are read in one go. */
export const SMALL = 64 * 1024;

/** The small ones, by the path of their directory. */
export function smallByDirectory(files: readonly Entry[]): Map<string, Entry[]> {
  const directories = new Map<string, Entry[]>();
  for (const file of files) {
    if (file.bytes > SMALL) continue;
    const directory = directoryOf(file);
    const there = directories.get(directory);
    if (there === undefined) directories.set(directory, [file]);
    else there.push(file);
  }
  return directories;
}

/** Small files of one directory that go together. */
export interface Pack {
  readonly path: string;
  readonly files: readonly Entry[];
  readonly bytes: number;
}

const PACK_BYTES = 1024 * 1024;

/** All of them together. */
export function pack(path: string, files: readonly Entry[]): Pack {
  return { path, files, bytes: files.reduce((sum, { bytes }) => sum + bytes, 0) };
}

/** As much together as one message carries. */
export function packs(directories: ReadonlyMap<string, readonly Entry[]>): Pack[] {
  return [...directories].flatMap(([path, entries]) =>
    [...packsOf(entries, ({ bytes }) => bytes, PACK_BYTES)].map((files) => pack(path, files)),
  );
}

/** Within its directory. */
export function nameOf({ path }: Entry): string {
  return basename(path);
}
