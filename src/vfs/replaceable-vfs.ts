import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { withoutBirth } from "../wire/file-ids.js";
import type { OpenOptions, Vfs, VfsAttributes, VfsFile, VfsSpace, VfsStat } from "./api.js";

/** A directory in use, and how many operations are under way in it. */
interface Ground {
  readonly vfs: Vfs & { close(): Promise<void> };
  users: number;
}

/**
 * A share whose directory may be exchanged while it is in use: storage that was mounted late, or mounted anew. An operation
 * ends in the directory in which it began; one that was exchanged is closed after its last.
 */
export class ReplaceableVfs implements Vfs {
  private ground: Ground | null = null;

  constructor(
    private readonly share: string,
    /** True where a file is known by its inode number alone. */
    private readonly numbersAlone: () => boolean,
  ) {}

  /** From now on operations go there. */
  stand(vfs: Ground["vfs"]): void {
    const before = this.ground;
    this.ground = { vfs, users: 0 };
    if (before?.users === 0) void before.vfs.close();
  }

  async stat(path: string): Promise<VfsStat | null> {
    const stat = await this.on((vfs) => vfs.stat(path));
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
    const ground = this.take();
    try {
      yield* ground.vfs.names(path);
    } finally {
      this.give(ground);
    }
  }

  unlisted(path: string): Promise<readonly string[]> {
    return this.on((vfs) => vfs.unlisted(path));
  }

  async statAll(path: string, names: readonly string[]): Promise<readonly (VfsStat | null)[]> {
    const stats = await this.on((vfs) => vfs.statAll(path, names));
    return this.numbersAlone() ? stats.map((stat) => stat && this.known(stat)) : stats;
  }

  adopt(path: string, from: string): Promise<boolean> {
    return this.on((vfs) => vfs.adopt(path, from));
  }

  syncDirectory(path: string): Promise<void> {
    return this.on((vfs) => vfs.syncDirectory(path));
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

  async pin(path: string): Promise<() => void> {
    return (await this.on(async (vfs) => vfs.pin?.(path))) ?? (() => undefined);
  }

  private known(stat: VfsStat): VfsStat {
    return this.numbersAlone() ? { ...stat, fileId: withoutBirth(stat.fileId) } : stat;
  }

  private file(open: VfsFile): VfsFile {
    if (!this.numbersAlone()) return open;
    return {
      cached: open.cached,
      read: (offset, length) => open.read(offset, length),
      write: (offset, data) => open.write(offset, data),
      truncate: (size) => open.truncate(size),
      setAttributes: (attributes) => open.setAttributes(attributes),
      sync: () => open.sync(),
      stat: async () => this.known(await open.stat()),
      close: () => open.close(),
    };
  }

  private async on<T>(use: (vfs: Vfs) => Promise<T>): Promise<T> {
    const ground = this.take();
    try {
      return await use(ground.vfs);
    } finally {
      this.give(ground);
    }
  }

  private take(): Ground {
    const { ground } = this;
    if (ground === null)
      throw new HoldfastError(ErrorCode.SHARE_UNAVAILABLE, `share ${this.share} is not there yet`, {
        next: "go to another node",
        retryAfterMs: 500,
      });
    ground.users += 1;
    return ground;
  }

  private give(ground: Ground): void {
    ground.users -= 1;
    if (ground.users === 0 && ground !== this.ground) void ground.vfs.close();
  }
}
