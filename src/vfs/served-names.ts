import { isUtf8 } from "node:buffer";
import { isRemoved } from "../wire/paths.js";
import type { Entry } from "./directory-entries.js";
import { RESERVED_PREFIX } from "./paths.js";
import { PART_NAMES } from "./sorted-parts.js";

/** The names in a directory that clients can ask for, in parts. */
export async function* servedNames(
  entries: AsyncIterable<Entry>,
  withLinks = false,
  withRemoved = false,
): AsyncGenerator<readonly string[]> {
  let found: string[] = [];
  for await (const entry of entries) {
    const name = servedName(entry, withLinks);
    if (name === null || isHiddenName(name, withRemoved)) continue;
    found.push(name);
    if (found.length < PART_NAMES) continue;
    yield found;
    found = [];
  }
  yield found;
}

export function isHiddenName(name: string, withRemoved = false): boolean {
  return name.startsWith(RESERVED_PREFIX) && !(withRemoved && isRemoved(name));
}

/** Null for what is not listed: names that are not UTF-8 cannot be asked for, links and special files cannot be opened. */
export function servedName(entry: Entry, withLinks = false): string | null {
  return (isFile(entry) || (withLinks && entry.isSymbolicLink())) && isUtf8(entry.name)
    ? entry.name.toString()
    : null;
}

export function isFile(entry: Entry): boolean {
  return entry.isFile() || entry.isDirectory();
}
