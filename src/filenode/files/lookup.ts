/** The steps of `resolve()` that turn a client's text into a file: syntax, case and symbolic links. They authorize nothing. */
import type { OpenDirectory, ShareFeatures, StatOptions, Vfs } from "../../vfs/api.js";
import { openDirectory } from "../../vfs/directory.js";
import { clientName, clientPath } from "../../vfs/paths.js";
import { LINKS_MAX } from "../../vfs/symlinks.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { baseName, fileOfStream, isInSnapshot, parentOf, SNAPSHOTS } from "../../wire/paths.js";
import type { Found } from "./case-index.js";

/** A valid path. */
export interface ParsedPath {
  readonly file: string;
  /** The name of one of the file's named streams. */
  readonly stream: string | null;
}

/** Throws OBJECT_NAME_INVALID. The paths of streams and snapshots (wire/paths.ts) are valid only where `features` has them. */
export function parsePath(text: string, features: ShareFeatures, allowsRoot: boolean): ParsedPath {
  const ofStream = features.streams ? fileOfStream(text) : null;
  const file = ofStream ?? text;
  const stream = ofStream === null ? null : clientName(baseName(text)).join("");
  // The root has no streams: they are stored below it.
  const check = allowsRoot && stream === null ? clientPath : clientName;
  if (features.snapshots === undefined || !isInSnapshot(file)) check(file);
  else {
    const inSnapshots = clientPath(file === SNAPSHOTS ? "" : file.slice(SNAPSHOTS.length + 1) || "/");
    check(inSnapshots.slice(1).join("/"));
  }
  return { file, stream };
}

/** Finds a path as it is, or in any case. The caller closes the parent. */
export type Find = (path: string) => Promise<Found>;

export function findingExactly(vfs: Vfs, options?: StatOptions): Find {
  return async (path) => {
    const parent: OpenDirectory = await openDirectory(vfs, parentOf(path));
    try {
      return { path, stat: await parent.vfs.stat(path, options), parent };
    } catch (error) {
      parent.close();
      throw error;
    }
  };
}

export interface Followed extends Found {
  /** The path of the symbolic link that the caller named, if this is what it leads to. */
  readonly link?: string | undefined;
  /** The uids that own the links that were followed. */
  readonly linkOwners?: readonly number[];
}

/** Replaces symbolic links with their targets; one at the end of the path only if `followsLast`. */
export async function followLinks(find: Find, asked: string, followsLast: boolean): Promise<Followed> {
  let path = asked;
  let link: string | undefined;
  const linkOwners: number[] = [];
  for (let links = 0; links <= LINKS_MAX; links++) {
    let found: Found;
    try {
      found = await find(path);
    } catch (error) {
      const isDenied = error instanceof HoldfastError && error.code === ErrorCode.ACCESS_DENIED;
      const further = isDenied ? await pastFirstLink(find, path) : null;
      if (further === null) throw error;
      path = further.path;
      linkOwners.push(...further.owners);
      continue;
    }
    const leadsTo = found.stat?.link;
    if (leadsTo === undefined || (leadsTo !== null && !followsLast)) return { ...found, link, linkOwners };
    found.parent.close();
    if (leadsTo === null)
      throw notFollowed(asked, "leads out of the share, or to nothing that may be reached through it");
    link ??= found.path;
    path = leadsTo.target;
    linkOwners.push(...(leadsTo.owners ?? []));
  }
  throw notFollowed(asked, `leads through more than ${LINKS_MAX} others`);
}

/** Null if no directory on the way is a link that may be followed. */
async function pastFirstLink(
  find: Find,
  path: string,
): Promise<{ path: string; owners: readonly number[] } | null> {
  const components = path.split("/");
  for (let count = 1; count < components.length; count++) {
    const { stat, parent } = await find(components.slice(0, count).join("/"));
    parent.close();
    if (stat?.link === null) return null;
    if (!stat?.link) continue;
    const { target, owners = [] } = stat.link;
    return { path: [target, ...components.slice(count)].filter(Boolean).join("/"), owners };
  }
  return null;
}

function notFollowed(path: string, why: string): HoldfastError {
  return new HoldfastError(ErrorCode.ACCESS_DENIED, `${path}: the symbolic link ${why}`);
}
