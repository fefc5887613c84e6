import type { Descriptor } from "../acl/descriptor.js";
import type { VfsStat } from "../vfs/api.js";

/** A file or directory. */
export interface Entry {
  readonly path: string;
  readonly directory: boolean;
  /** Its security descriptor's attribute, if the caller has just read that. */
  readonly stored?: Uint8Array | null | undefined;
  /** What the caller has just seen at the path. */
  readonly stat?: VfsStat | undefined;
}

export function entryOf(path: string, stat: VfsStat): Entry {
  return { path, directory: stat.directory, stored: stat.descriptor, stat };
}

/** What one user may do with the files of a share: by ACLs (`acls.ts`), or by modes (`modes.ts`). Rights are access masks. */
export interface Permissions {
  /** It may lack rights that come from the directory and are not `wanted`. */
  rightsTo(entry: Entry, wanted?: number): Promise<number>;
  /** Returns the user's rights, with those that the user `holds` already; throws ACCESS_DENIED unless they include `wanted`. */
  check(entry: Entry, wanted: number, holds?: number): Promise<number>;
  /** The same for the named streams of a file. */
  checkStreamsOf(file: Entry, wanted: number, holds?: number): Promise<number>;
  /** Throws ACCESS_DENIED unless the user may add this entry to its directory. */
  checkAdding(entry: Entry): Promise<void>;
  /** The stats of a directory's entries, with null for those that the user may not see. */
  visible(
    path: string,
    names: readonly string[],
    stats: readonly (VfsStat | null)[],
    isAccessBased: boolean,
  ): Promise<(VfsStat | null)[]>;
  descriptorOf(entry: Entry): Promise<Descriptor>;
}
