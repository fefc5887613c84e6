/** Most files are small and have nothing but content, permissions and times. Many of them are read in one call, and each is made in one. */
import { Attribute, KEPT_ATTRIBUTES } from "../../wire/attributes.js";
import { limits } from "../../wire/limits.js";
import { packsOf } from "../../wire/packs.js";
import { baseName } from "../../wire/paths.js";
import { creationOf, encodedForCreate, isSpecial, timesOf } from "./copy.js";
import type { Permissions } from "./restore-rule.js";
import { type Found, idOf, type OperatorTree, placeIn, placeOf } from "./tree.js";

export interface SmallFile {
  readonly source: Found;
  readonly content: Uint8Array;
  /** With all its parts. Empty on a share without ACLs. */
  readonly descriptor: Uint8Array;
}

/** The read-only attribute comes with the mode. */
const OWN_ATTRIBUTES = (KEPT_ATTRIBUTES | Attribute.SPARSE_FILE) & ~Attribute.READ_ONLY;
/** The rest of a response is left to the descriptors. */
const PACK_BYTES = limits.pieceBytesMax / 2;

function isPlain(entry: Found): boolean {
  const { directory, size, linkCount, attributes } = entry.info;
  if (directory || isSpecial(entry) || linkCount !== 1 || (attributes ?? 0) & OWN_ATTRIBUTES) return false;
  return (size ?? 0) <= limits.chunkBytesMax;
}

/** Reads those `entries` of a directory that `putSmallFile` can restore. */
export async function fetchSmallFiles(
  tree: OperatorTree,
  directory: Found,
  entries: readonly Found[],
): Promise<Map<Found, SmallFile>> {
  const found = new Map<Found, SmallFile>();
  for (const pack of packsOf(entries.filter(isPlain), ({ info }) => info.size ?? 0, PACK_BYTES)) {
    const names = pack.map(({ path }) => baseName(path));
    const { fetched } = await tree.ask({ fetch: { ...placeOf(directory), names, forRestore: true } });
    for (const [i, source] of pack.entries()) {
      const { info, content, metadata } = fetched?.files?.[i] ?? {};
      if (!metadata || metadata.hasStreams || info?.fileId !== source.info.fileId) continue;
      const none = new Uint8Array(0);
      found.set(source, { source, content: content ?? none, descriptor: metadata.descriptor ?? none });
    }
  }
  return found;
}

/** The file gets its name when it is whole, and replaces none. */
export async function putSmallFile(
  tree: OperatorTree,
  { source, content }: SmallFile,
  directory: Found,
  name: string,
  { labels, descriptor }: Permissions,
): Promise<void> {
  const { modified = null, accessed = null } = timesOf(source);
  const restored = {
    posix: { ...labels, created: creationOf(source) },
    modified,
    accessed,
    descriptor: descriptor && encodedForCreate(descriptor),
  };
  await tree.change({
    put: { ...placeIn(directory, name), onlyNew: true, size: content.length, content, restored },
    expected: { directoryId: idOf(directory) },
  });
  tree.advance({ bytes: content.length });
}
