/**
 * One directory is served once. Locks, share modes and permissions belong to a share, so a second way to the same files would
 * bypass them. Every entrance asks here: configuration, `shares add`, `up`, `serve`, `init` and the import.
 */
import { readFile } from "node:fs/promises";
import { join, relative } from "node:path";
import { isWithin } from "../../runtime/is-within.js";
import { realPathOf } from "../../runtime/real-path.js";
import { pathInFileSystem } from "../../vfs/shares/mounts.js";
import { matchesName, type SnapshotPattern, snapshotPattern, subjectOf } from "../../vfs/snapshot-pattern.js";

/** A share, as far as it says which directories are served. `path` is absolute. */
export interface Placed {
  readonly name: string;
  readonly path: string;
  readonly snapshots?: string | undefined;
  readonly acceptOverlap?: boolean | undefined;
}

/** Other spellings of directories, by their paths as configured. */
export type Aliases = ReadonlyMap<string, readonly string[]>;

/**
 * How a share overlaps the first of the `others` that it does, in words that follow its name; null if it overlaps none. It is
 * enough if one of two has `acceptOverlap`. Without `aliases` it goes by the paths as they are written, and asks no storage.
 */
export function overlapOf(
  share: Placed,
  others: readonly Placed[],
  aliases: Aliases = new Map(),
): string | null {
  if (share.acceptOverlap) return null;
  const spellings = (path: string) => [path, ...(aliases.get(path) ?? [])];
  const contains = (outer: string, inner: string) =>
    spellings(outer).some((a) => spellings(inner).some((b) => isWithin(a, b)));
  const meets = (a: string, b: string) => contains(a, b) || contains(b, a);
  /** Whether the snapshots of `owner` and the files of `other` have something in common. */
  const snapshotsMeet = (owner: Placed, { path }: Placed): boolean => {
    const pattern = patternOf(owner);
    if (pattern === null) return false;
    const subject = subjectOf(pattern);
    if (contains(path, pattern.directory) || (subject !== null && meets(subject, path))) return true;
    return isInSnapshotOf(owner, spellings(path), aliases);
  };
  /** Whether both would show the same directory as a previous version. */
  const haveSameSnapshots = (a: SnapshotPattern | null, b: SnapshotPattern | null): boolean =>
    a !== null &&
    b !== null &&
    contains(a.directory, b.directory) &&
    contains(b.directory, a.directory) &&
    isNamedAlike(a, b) &&
    meets(join("/", a.below), join("/", b.below));
  for (const other of others) {
    if (other.acceptOverlap) continue;
    const that = `share ${other.name} (${other.path})`;
    if (meets(share.path, other.path)) return `overlaps ${that}`;
    if (snapshotsMeet(other, share)) return `overlaps the snapshots of ${that}`;
    if (snapshotsMeet(share, other)) return `has snapshots that overlap ${that}`;
    if (haveSameSnapshots(patternOf(share), patternOf(other))) return `has the same snapshots as ${that}`;
  }
  return null;
}

/** Whether a directory, by one of its spellings, is a snapshot of the share or lies in one. */
export function isInSnapshotOf(share: Placed, spellings: readonly string[], aliases?: Aliases): boolean {
  const pattern = patternOf(share);
  if (pattern === null) return false;
  return [pattern.directory, ...(aliases?.get(pattern.directory) ?? [])].some((directory) =>
    spellings.some(
      (each) =>
        isWithin(directory, each) && matchesName(pattern, relative(directory, each).split("/")[0] ?? ""),
    ),
  );
}

/** A share that is not served because of an overlap. */
export interface Withheld<Share> {
  readonly share: Share;
  /** For an operator. */
  readonly why: string;
}

/** For shares that are defined already, and must not keep a node from its start: of two that overlap, the second is withheld. */
export function withoutOverlaps<Share extends Placed>(
  shares: readonly Share[],
  aliases?: Aliases,
): { readonly served: Share[]; readonly withheld: Withheld<Share>[] } {
  const served: Share[] = [];
  const withheld: Withheld<Share>[] = [];
  for (const share of shares) {
    const overlap = overlapOf(share, served, aliases);
    if (overlap === null) served.push(share);
    else {
      const next =
        "acceptOverlap: true serves it all the same, although locks and permissions of one do not hold in the other";
      withheld.push({ share, why: `share ${share.name} is withheld: it ${overlap}. ${next}` });
    }
  }
  return { served, withheld };
}

/** Asks this host's storage where symbolic links and bind mounts lead. A directory need not exist. */
export async function aliasesOf(shares: readonly Placed[]): Promise<Aliases> {
  const mountinfo = await readFile("/proc/self/mountinfo", "utf8").catch(() => "");
  const aliases = new Map<string, readonly string[]>();
  for (const share of shares) {
    const pattern = patternOf(share);
    for (const path of [share.path, pattern?.directory, pattern && subjectOf(pattern)]) {
      if (!path) continue;
      const real = await realPathOf(path);
      aliases.set(path, [real, pathInFileSystem(mountinfo, real) ?? real]);
    }
  }
  return aliases;
}

function patternOf({ path, snapshots }: Placed): SnapshotPattern | null {
  return snapshots === undefined ? null : snapshotPattern(path, snapshots);
}

/** `photos_*` and `photos_old_*` count as different: a share's list leaves out what is named after its neighbours. */
function isNamedAlike(a: SnapshotPattern, b: SnapshotPattern): boolean {
  const [first, second] = [a, b].map(({ prefix, suffix }) => `${prefix}*${suffix}`);
  return first === second || first === "*" || second === "*";
}
