/**
 * The storage's snapshots, read-only, as `.holdfast-snapshots/@GMT-YYYY.MM.DD-HH.MM.SS`. Holdfast makes none. A snapshot is open only
 * while calls use it, so that the storage can destroy it.
 */
import { hash } from "node:crypto";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { idInSnapshot } from "../wire/file-ids.js";
import { isInSnapshot, SNAPSHOTS } from "../wire/paths.js";
import type { ListOptions, OpenOptions, StatOptions, Vfs, VfsFile, VfsStat } from "./api.js";
import type { CallKind, Use } from "./forwarding.js";
import { page } from "./sorted-parts.js";
import { RoutedVfs } from "./routed-vfs.js";
import type { Snapshots } from "./snapshot-list.js";
import { readDescriptor } from "./directory.js";

type Opened = Vfs & { close(): Promise<void> };

/** Opens the share's root in one snapshot. */
type OpenSnapshot = (root: string) => Promise<Opened>;

const CALLS_PER_OPEN_MAX = 256;

/** A descriptor that cannot be read grants nothing, but to administrators. */
const UNREADABLE = Uint8Array.of(0);

export function withSnapshots(vfs: Vfs, snapshots: Snapshots, openSnapshot: OpenSnapshot): Vfs {
  return new SnapshotsVfs(vfs, snapshots, new OpenSnapshots(snapshots, openSnapshot));
}

/** Calls that overlap share one open snapshot, since opening it costs more than most calls. */
class OpenSnapshots {
  private readonly open = new Map<
    string,
    { snapshot: Promise<Opened | null>; calls: number; users: number }
  >();

  constructor(
    private readonly snapshots: Snapshots,
    private readonly openSnapshot: OpenSnapshot,
  ) {}

  /** `use` gets null if there is no such snapshot. */
  async with<T>(token: string, use: (snapshot: Vfs | null) => Promise<T>): Promise<T> {
    const shared = this.open.get(token) ?? { snapshot: this.opened(token), calls: 0, users: 0 };
    // A steady load must not keep a snapshot open for ever, nor one in use that was replaced under its name.
    if (++shared.users < CALLS_PER_OPEN_MAX) this.open.set(token, shared);
    else this.open.delete(token);
    shared.calls += 1;
    let snapshot: Opened | null = null;
    try {
      snapshot = await shared.snapshot;
      return await use(snapshot);
    } finally {
      if (--shared.calls === 0) {
        if (this.open.get(token) === shared) this.open.delete(token);
        await snapshot?.close();
      }
    }
  }

  private async opened(token: string): Promise<Opened | null> {
    const root = await this.snapshots.rootOf(token);
    return root === null ? null : this.openSnapshot(root);
  }
}

class SnapshotsVfs extends RoutedVfs {
  constructor(
    inner: Vfs,
    private readonly snapshots: Snapshots,
    private readonly opened: OpenSnapshots,
  ) {
    super(inner);
  }

  protected isRouted(path: string): boolean {
    return isInSnapshot(path);
  }

  protected async route<T>(path: string, kind: CallKind, use: Use<T>): Promise<T> {
    if (kind === "change") throw writeProtected(path);
    const [, token, ...rest] = path.split("/");
    return this.opened.with(token ?? "", (snapshot) => {
      if (snapshot !== null) return use(snapshot, rest.join("/"));
      const code = rest.length === 0 ? ErrorCode.OBJECT_NAME_NOT_FOUND : ErrorCode.OBJECT_PATH_NOT_FOUND;
      throw new HoldfastError(code, `${path}: there is no such snapshot`);
    });
  }

  protected around(directory: Vfs): Vfs {
    return new SnapshotsVfs(directory, this.snapshots, this.opened);
  }

  override stat(path: string, options?: StatOptions): Promise<VfsStat | null> {
    return isInSnapshot(path) ? this.statInSnapshot(path, options) : this.inner.stat(path, options);
  }

  private async statInSnapshot(path: string, options?: StatOptions): Promise<VfsStat | null> {
    const isRoot = path.split("/").length === 2;
    if (isRoot && (await this.snapshots.rootOf(path.slice(SNAPSHOTS.length + 1))) === null) return null;
    // Without the descriptor, which has to pass `predatesAcls`.
    const asked = { posix: !!options?.posix };
    return inSnapshot(
      path,
      await (path === SNAPSHOTS ? this.inner.stat("", asked) : super.stat(path, asked)),
    );
  }

  /** Its files would inherit from the share's root, and what was private then would be open. */
  private async predatesAcls(root: string): Promise<boolean> {
    return (await super.descriptor(root)) === null && (await readDescriptor(this.inner, "")) !== null;
  }

  override async *names(path: string, options?: ListOptions): AsyncIterable<readonly string[]> {
    if (path === SNAPSHOTS) yield await this.snapshots.list();
    else yield* super.names(path, options);
  }

  override async descriptor(path: string): Promise<Uint8Array | null> {
    if (path === SNAPSHOTS) return readDescriptor(this.inner, "");
    if (isInSnapshot(path) && (await this.predatesAcls(path.split("/", 2).join("/")))) return UNREADABLE;
    return super.descriptor(path);
  }

  override list(path: string, after: string, limit: number, options?: ListOptions) {
    return path === SNAPSHOTS
      ? page(this.names(path), after, limit)
      : super.list(path, after, limit, options);
  }

  override async statAll(path: string, entries: readonly string[], options?: ListOptions) {
    if (!isInSnapshot(path)) return this.inner.statAll(path, entries, options);
    if (path !== SNAPSHOTS)
      return (await super.statAll(path, entries, options)).map((each) => inSnapshot(path, each));
    const stats = [];
    for (const token of entries) {
      const root = await this.stat(`${path}/${token}`, options);
      stats.push(root && { ...root, snapshotName: this.snapshots.nameOf(token) });
    }
    return stats;
  }

  override open(path: string, options: OpenOptions): Promise<VfsFile> {
    if (!isInSnapshot(path)) return this.inner.open(path, options);
    return super.open(path, { ...options, write: false }).then((file) => readOnlyFile(path, file));
  }
}

export function writeProtected(path: string): HoldfastError {
  return new HoldfastError(ErrorCode.MEDIA_WRITE_PROTECTED, `${path}: a snapshot cannot be changed`, {
    next: "copy the file out of it",
  });
}

/**
 * Gives a file in a snapshot an identity of its own. With the live file's id it would share its locks, leases and share modes. With
 * its inode number, `cp` would refuse to copy one over the other, and `diff` would take them for equal.
 */
function inSnapshot<S extends VfsStat | null>(path: string, stat: S): S {
  const [, token = ""] = path.split("/", 2);
  const link = stat?.link && {
    ...stat.link,
    target: [SNAPSHOTS, token, stat.link.target].filter(Boolean).join("/"),
  };
  const posix = stat?.posix && {
    ...stat.posix,
    inode: stat.posix.inode ^ hash("sha256", token, "buffer").readBigUInt64BE(),
  };
  return (
    stat && {
      ...stat,
      fileId: idInSnapshot(stat.fileId, token),
      ...(posix && { posix }),
      ...(link && { link }),
    }
  );
}

function readOnlyFile(path: string, file: VfsFile): VfsFile {
  const reject = () => Promise.reject(writeProtected(path));
  const { sparse } = file;
  return {
    read: (offset, length) => file.read(offset, length),
    sparse: sparse && { dataRanges: (within, limit) => sparse.dataRanges(within, limit), punchHole: reject },
    write: reject,
    truncate: reject,
    setAttributes: reject,
    sync: () => Promise.resolve(),
    stat: async (options) => inSnapshot(path, await file.stat(options)),
    close: () => file.close(),
  };
}
