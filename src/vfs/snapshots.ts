/** Snapshots hold deleted files and former permissions, and a mkdir or rmdir there takes or destroys one. So no path leads there. */
import { relative } from "node:path";
import { isWithin } from "../runtime/is-within.js";
import { realPathOf } from "../runtime/real-path.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { folded } from "../wire/folded.js";
import type { Mount } from "./shares/mounts.js";
import { hasBareName, matchesName, type SnapshotPattern, timeInName } from "./snapshot-pattern.js";

/** The name under which the directories of this mount show their snapshots; null on storage other than CephFS and ZFS. */
export function snapshotName(mount: Mount | null): string | null {
  if (mount?.type === "zfs") return ".zfs";
  if (mount?.type !== "ceph" && mount?.type !== "fuse.ceph-fuse") return null;
  const option = "snapdirname=";
  return mount.options.find((each) => each.startsWith(option))?.slice(option.length) ?? ".snap";
}

/** Where a share's snapshots are inside it, by the path as configured and by its real path. Each `directory` is relative. */
export async function snapshotsInside(
  root: string,
  pattern: SnapshotPattern,
  realDirectory: string,
): Promise<SnapshotPattern[]> {
  const real = [await realPathOf(root), realDirectory] as const;
  const inside = [[root, pattern.directory] as const, real].filter(([outer, inner]) =>
    isWithin(outer, inner),
  );
  const directories = new Set(inside.map(([outer, inner]) => relative(outer, inner)));
  return [...directories].map((directory) => ({ ...pattern, directory }));
}

/** Keeps the paths of a share out of its snapshots. */
export class SnapshotGuard {
  /** Folded: the storage may ignore case. */
  private readonly inside: readonly SnapshotPattern[];

  /** `name` is rejected in every directory. `inside` is from `snapshotsInside`. */
  constructor(
    private readonly name: string | null,
    inside: readonly SnapshotPattern[] = [],
  ) {
    this.inside = inside.map(({ directory, prefix, suffix, below }) => ({
      directory: folded(directory),
      prefix: folded(prefix),
      suffix: folded(suffix),
      below,
    }));
  }

  /** Throws ACCESS_DENIED for a path in the snapshots. */
  check(path: string, what: string): void {
    const { name } = this;
    if (name !== null && path.includes(name) && path.split("/").includes(name))
      throw denied(`${what}: "${name}" holds the storage's snapshots, which a share does not serve`);
    if (this.isInside(path)) throw denied(`${what}: snapshots are served only as previous versions`);
  }

  /** The same for a directory above them. A link there would lead the node, and the job that takes them, elsewhere. */
  checkNotAbove(path: string, what: string): void {
    for (const { directory } of this.inside)
      if (`${directory}/`.startsWith(`${folded(path)}/`))
        throw denied(`${what}: the share's snapshots are below it`);
  }

  /** A rename must not carry the snapshots away, or put others in their place. */
  checkRename(from: string, to: string, what: string): void {
    for (const path of [from, to]) this.checkNotAbove(path, what);
  }

  /** Those names of a directory that are listed. */
  listed(directory: string, names: readonly string[]): readonly string[] {
    if (this.name === null && this.inside.length === 0) return names;
    const start = directory === "" ? "" : `${directory}/`;
    return names.filter((name) => name !== this.name && !this.isInside(start + name));
  }

  private isInside(path: string): boolean {
    if (this.inside.length === 0) return false;
    const key = `${folded(path)}/`;
    return this.inside.some((pattern) => {
      const start = pattern.directory === "" ? "" : `${pattern.directory}/`;
      if (!key.startsWith(start)) return false;
      // The directory is theirs alone, unless it is the root or only some names in it are snapshots.
      if (start !== "" && hasBareName(pattern)) return true;
      const [name = ""] = key.slice(start.length).split("/", 1);
      return matchesName(pattern, name) && (!hasBareName(pattern) || !Number.isNaN(timeInName(name)));
    });
  }
}

function denied(text: string): HoldfastError {
  return new HoldfastError(ErrorCode.ACCESS_DENIED, text);
}
