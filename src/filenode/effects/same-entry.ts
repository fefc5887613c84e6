import type { Vfs } from "../../vfs/api.js";
import { baseName, parentOf } from "../../vfs/paths.js";

/**
 * True when two names find one and the same entry of a directory, as on storage that is case-insensitive. Two
 * links to one file are two entries. Both names must find the same file.
 */
export async function sameEntry(vfs: Vfs, one: string, other: string): Promise<boolean> {
  if (one === other) return true;
  if (parentOf(one) !== parentOf(other) || folded(one) !== folded(other)) return false;
  const stat = await vfs.stat(one);
  if (stat === null || stat.directory || stat.linkCount === 1) return true;
  // Links elsewhere raise the count too: only the directory can tell.
  return !((await isListed(vfs, one)) && (await isListed(vfs, other)));
}

/** Wider than what any storage holds for equal: what is different here is different everywhere. */
function folded(path: string): string {
  return path.normalize("NFKD").toUpperCase().toLowerCase();
}

async function isListed(vfs: Vfs, path: string): Promise<boolean> {
  const name = baseName(path);
  const { names } = await vfs.list(parentOf(path), before(name), 1);
  return names[0] === name;
}

/** A text that sorts right before a name: nothing lies between them that a name can be. */
function before(name: string): string {
  const last = name.charCodeAt(name.length - 1);
  return `${name.slice(0, -1)}${String.fromCharCode(last - 1)}\uffff`;
}
