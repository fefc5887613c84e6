import { isUtf8 } from "node:buffer";
import { isRemoved } from "../wire/paths.js";
import type { ListOptions } from "./api.js";
import type { Entry } from "./directory-entries.js";
import { RESERVED_PREFIX } from "./paths.js";
import { PART_NAMES } from "./sorted-parts.js";

/** The names in a directory that clients can ask for, in parts. */
export async function* servedNames(
  entries: AsyncIterable<Entry>,
  withLinks = false,
  { posix, withRemoved }: ListOptions = {},
): AsyncGenerator<readonly string[]> {
  let found: string[] = [];
  for await (const entry of entries) {
    const name = servedName(entry, withLinks, posix);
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

/** Null for what is not listed. A name that is not UTF-8 cannot be asked for. */
export function servedName(entry: Entry, withLinks = false, posix = false): string | null {
  return (isServed(entry, posix) || (withLinks && entry.isSymbolicLink())) && isUtf8(entry.name)
    ? entry.name.toString()
    : null;
}

/** Files and directories are served to all sessions, and devices to none. */
export function isServed(type: Omit<Entry, "name">, posix = false): boolean {
  if (type.isFile() || type.isDirectory()) return true;
  return posix && (type.isSymbolicLink() || type.isFIFO() || type.isSocket());
}
