import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { withoutBirth } from "../wire/file-ids.js";
import type {
  OpenDirectory,
  OpenOptions,
  StatOptions,
  Vfs,
  VfsAttributes,
  VfsFile,
  VfsSpace,
  VfsStat,
} from "./api.js";
import { openDirectory, readDescriptor } from "./directory.js";

type Closable = Vfs & { close(): Promise<void> };

/** An opened root of the share. It is closed once it has been replaced and its last operation has ended. */
class Root {
  /** Being the current root counts as one. */
  private users = 1;

  constructor(readonly vfs: Closable) {}

  retain(): void {
    this.users += 1;
  }

  release(): void {
    this.users -= 1;
    if (this.users === 0) void this.vfs.close();
  }
}

/** Where an operation goes: to a root itself, or to a directory that is open in it. */
interface Target {
  readonly vfs: Vfs;
  readonly root: Root;
}

/** Forwards each operation to the target of that moment. */
class ForwardingVfs implements Vfs {
  constructor(
    private readonly target: () => Target,
    /** The current root, for directories that have been closed. */
    private readonly rootTarget: () => Target,
    /** True where a file is identified by its inode number alone. */
    private readonly numbersAlone: () => boolean,
  ) {}

  async stat(path: string, options?: StatOptions): Promise<VfsStat | null> {
    const stat = await this.on((vfs) => vfs.stat(path, options));
    return stat === null ? null : this.known(stat);
  }

  async open(path: string, options: OpenOptions): Promise<VfsFile> {
    return this.file(await this.on((vfs) => vfs.open(path, options)));
  }

  async create(path: string): Promise<VfsFile> {
    return this.file(await this.on((vfs) => vfs.create(path)));
  }

  link(from: string, to: string): Promise<void> {
    return this.on((vfs) => vfs.link(from, to));
  }

  rename(from: string, to: string): Promise<void> {
    return this.on((vfs) => vfs.rename(from, to));
  }

  renameNew(from: string, to: string): Promise<boolean> {
    return this.on(async (vfs) => (await vfs.renameNew?.(from, to)) ?? false);
  }

  unlink(path: string): Promise<void> {
    return this.on((vfs) => vfs.unlink(path));
  }

  makeDirectory(path: string, mode?: number): Promise<void> {
    return this.on((vfs) => vfs.makeDirectory(path, mode));
  }

  removeDirectory(path: string): Promise<void> {
    return this.on((vfs) => vfs.removeDirectory(path));
  }

  list(path: string, after: string, limit: number): ReturnType<Vfs["list"]> {
    return this.on((vfs) => vfs.list(path, after, limit));
  }

  async *names(path: string): AsyncGenerator<readonly string[]> {
    const { vfs, root } = this.target();
    root.retain();
    try {
      yield* vfs.names(path);
    } finally {
      root.release();
    }
  }

  unlisted(path: string): Promise<readonly string[]> {
    return this.on((vfs) => vfs.unlisted(path));
  }

  async statAll(path: string, names: readonly string[]): Promise<readonly (VfsStat | null)[]> {
    const stats = await this.on((vfs) => vfs.statAll(path, names));
    return this.numbersAlone() ? stats.map((stat) => stat && this.known(stat)) : stats;
  }

  descriptor(path: string): Promise<Uint8Array | null> {
    return this.on((vfs) => readDescriptor(vfs, path));
  }

  adopt(path: string, from: string): Promise<boolean> {
    return this.on((vfs) => vfs.adopt(path, from));
  }

  syncDirectory(path: string): Promise<void> {
    return this.on((vfs) => vfs.syncDirectory(path));
  }

  prepareSync(path: string): Promise<boolean> {
    return this.on(async (vfs) => (await vfs.prepareSync?.(path)) ?? false);
  }

  setAttributes(path: string, attributes: VfsAttributes): Promise<void> {
    return this.on((vfs) => vfs.setAttributes(path, attributes));
  }

  copy(from: string, to: string): Promise<void> {
    return this.on((vfs) => vfs.copy(from, to));
  }

  space(): Promise<VfsSpace> {
    return this.on((vfs) => vfs.space());
  }

  openDirectory(path: string): Promise<OpenDirectory> {
    return this.on(async (vfs, root) => {
      const directory = await openDirectory(vfs, path);
      let open: Target | null = { vfs: directory.vfs, root };
      root.retain();
      return {
        vfs: new ForwardingVfs(() => open ?? this.rootTarget(), this.rootTarget, this.numbersAlone),
        close() {
          if (open === null) return;
          open = null;
          directory.close();
          root.release();
        },
      };
    });
  }

  private known(stat: VfsStat): VfsStat {
    return this.numbersAlone() ? { ...stat, fileId: withoutBirth(stat.fileId) } : stat;
  }

  private file(open: VfsFile): VfsFile {
    if (!this.numbersAlone()) return open;
    return {
      cached: open.cached,
      sparse: open.sparse,
      read: (offset, length) => open.read(offset, length),
      write: (offset, data) => open.write(offset, data),
      truncate: (size) => open.truncate(size),
      setAttributes: (attributes) => open.setAttributes(attributes),
      sync: () => open.sync(),
      stat: async () => this.known(await open.stat()),
      close: () => open.close(),
    };
  }

  private async on<T>(use: (vfs: Vfs, root: Root) => Promise<T>): Promise<T> {
    const { vfs, root } = this.target();
    root.retain();
    try {
      return await use(vfs, root);
    } finally {
      root.release();
    }
  }
}

/**
 * A share whose root may be replaced while it is in use: storage that was mounted late, or remounted. An operation ends under the
 * root at which it began.
 */
export class ReplaceableVfs extends ForwardingVfs {
  private readonly current: { root: Root | null };

  constructor(share: string, numbersAlone: () => boolean) {
    const current: { root: Root | null } = { root: null };
    const target = (): Target => {
      if (current.root !== null) return { vfs: current.root.vfs, root: current.root };
      throw new HoldfastError(ErrorCode.SHARE_UNAVAILABLE, `share ${share} is not there yet`, {
        next: "go to another node",
        retryAfterMs: 500,
      });
    };
    super(target, target, numbersAlone);
    this.current = current;
  }

  /** From now on operations go there. */
  stand(vfs: Closable): void {
    const before = this.current.root;
    this.current.root = new Root(vfs);
    before?.release();
  }
}
