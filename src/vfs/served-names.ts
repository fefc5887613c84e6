import { isUtf8 } from "node:buffer";
import type { Dirent } from "node:fs";
import { RESERVED_PREFIX } from "./paths.js";
import { PART_NAMES } from "./sorted-parts.js";

/** The names in a directory that clients can ask for, in parts. */
export async function* servedNames(
  entries: AsyncIterable<Dirent<Buffer>>,
  withLinks = false,
): AsyncGenerator<readonly string[]> {
  let found: string[] = [];
  for await (const entry of entries) {
    const name = servedName(entry, withLinks);
    if (name === null || name.startsWith(RESERVED_PREFIX)) continue;
    found.push(name);
    if (found.length < PART_NAMES) continue;
    yield found;
    found = [];
  }
  yield found;
}

/** Null for what is not listed: names that are not UTF-8 cannot be asked for, links and special files cannot be opened. */
export function servedName(entry: Dirent<Buffer>, withLinks = false): string | null {
  return (isFile(entry) || (withLinks && entry.isSymbolicLink())) && isUtf8(entry.name)
    ? entry.name.toString()
    : null;
}

export function isFile(entry: Dirent<Buffer>): boolean {
  if (entry.isSymbolicLink() || entry.isFIFO() || entry.isSocket()) return false;
  return !entry.isBlockDevice() && !entry.isCharacterDevice();
}
