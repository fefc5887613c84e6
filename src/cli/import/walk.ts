/** The files of a share, by descriptors: whatever is renamed or replaced meanwhile, no link is followed and no mount entered. */
import { isUtf8 } from "node:buffer";
import {
  type BigIntStats,
  closeSync,
  constants,
  fstatSync,
  openSync,
  readdirSync,
  readlinkSync,
  statfsSync,
} from "node:fs";
import { dirname } from "node:path";
import { O_PATH } from "../../vfs/posix-calls.js";
import { errnoOf } from "../../wire/errno.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { RESERVED_PREFIX } from "../../vfs/paths.js";
import { mountIdOf, type ShareDirectory } from "./share-directory.js";

export type EntryKind =
  | "file"
  | "directory"
  | "link"
  | "special"
  | "reserved"
  | "snapshots"
  | "volume"
  | "bind mount";

/** An entry that is held open. */
export interface Entry {
  /** Leads system calls to it, wherever it is by now. */
  readonly name: string;
  /** Its name below the descriptor of its directory, in Latin-1. */
  readonly inDirectory: string;
  /** In Latin-1, one character a byte: names need not be UTF-8. */
  readonly path: string;
  readonly stats: BigIntStats;
  readonly kind: EntryKind;
  /** Visits what a directory holds now. */
  eachChild(visit: Visit): Promise<void>;
  /** False once it, or a directory above it, has been renamed or deleted. */
  isInPlace(): boolean;
}

type Visit = (entry: Entry) => Promise<void>;

export const FUSE_MAGIC = 0x65735546;

/** Where ZFS and GlusterFS can be set to list their snapshots, with the type that statfs(2) gives them. CephFS never lists its own. */
const SNAPSHOT_NAMES: ReadonlyMap<string, number> = new Map([
  [".zfs", 0x2fc12fc1],
  [".snaps", FUSE_MAGIC],
]);

/** Visits the share's root. */
export function walk(
  { root, snapshots }: Pick<ShareDirectory, "root" | "snapshots">,
  visitRoot: Visit,
): Promise<void> {
  const snapshotsPath = snapshots === null ? null : bytesOf(`${root}/${snapshots}`);
  let home: { readonly device: bigint; readonly mount: string } | undefined;
  const kindOf = (fd: number, path: string, stats: BigIntStats): EntryKind => {
    const name = path.slice(path.lastIndexOf("/") + 1);
    const isRoot = home === undefined;
    home ??= { device: stats.dev, mount: mountIdOf(fd) };
    if (!isRoot && name.startsWith(RESERVED_PREFIX)) return "reserved";
    if (stats.isSymbolicLink()) return "link";
    if (!stats.isFile() && !stats.isDirectory()) return mountIdOf(fd) === home.mount ? "special" : "volume";
    const isOfStorage =
      SNAPSHOT_NAMES.has(name) && SNAPSHOT_NAMES.get(name) === statfsSync(`/proc/self/fd/${fd}`).type;
    if (path === snapshotsPath || isOfStorage) return "snapshots";
    if (stats.dev !== home.device) return "volume";
    if (mountIdOf(fd) !== home.mount) return "bind mount";
    return stats.isFile() ? "file" : "directory";
  };
  const enter = (by: string, path: string, visit: Visit): Promise<void> =>
    naming(shown(path), async () => {
      // O_PATH opens no device and breaks no lease.
      const fd = unlessGone(() => openSync(Buffer.from(by, "latin1"), O_PATH | constants.O_NOFOLLOW));
      if (fd === null) return;
      try {
        const name = `/proc/self/fd/${fd}`;
        const stats = fstatSync(fd, { bigint: true });
        await visit({
          name,
          inDirectory: by,
          path,
          stats,
          kind: kindOf(fd, path, stats),
          async eachChild(visitChild) {
            for (const child of unlessGone(() => readdirSync(name, "latin1").sort()) ?? [])
              await enter(`${name}/${child}`, `${path}/${child}`, visitChild);
          },
          // The kernel tells no path that is longer.
          isInPlace: () => path.length >= PATH_MAX || readlinkSync(name, "latin1") === path,
        });
      } finally {
        closeSync(fd);
      }
    });
  return enter(bytesOf(root), bytesOf(root), visitRoot);
}

const PATH_MAX = 4096;
const bytesOf = (path: string) => Buffer.from(path).toString("latin1");

/** An entry's path as text. */
export const shown = (path: string): string => Buffer.from(path, "latin1").toString();

export function hasUtf8Name({ path }: Entry): boolean {
  return isUtf8(Buffer.from(path.slice(path.lastIndexOf("/")), "latin1"));
}

/** The highest comes first. */
export function directoriesAbove(path: string): string[] {
  return path === "/" ? [] : [...directoriesAbove(dirname(path)), dirname(path)];
}

function unlessGone<T>(call: () => T): T | null {
  try {
    return call();
  } catch (error) {
    if (errnoOf(error) === "ENOENT") return null;
    throw error;
  }
}

/** Gives a failed system call the name of its file. */
export async function naming<T>(path: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof Error && "errno" in error)) throw error;
    throw new HoldfastError(ErrorCode.STORAGE_FAILED, `${path}: ${error.message.replace(/, \w+ '.*/s, "")}`, {
      next: "run it again as root, without root_squash, on storage that keeps extended attributes; it continues where it stopped",
    });
  }
}
