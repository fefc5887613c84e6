/**
 * The one list of the calls on a share and on an open file, each with its kind. A layer extends these classes, and says how a call
 * gets to the next one. They are classes because each open directory and file gets all layers of its share again.
 */
import type {
  CachedReads,
  FileAttributes,
  ListOptions,
  OpenDirectory,
  OpenOptions,
  SparseFile,
  SpecialType,
  StatOptions,
  Vfs,
  VfsAttributes,
  VfsFile,
} from "./api.js";
import { makeSymlink, mknod, readDescriptor, readLink } from "./directory.js";

/** "lookup" reads names or attributes, "read" content. A "sync" or "close" changes nothing that others see. */
export type CallKind = "lookup" | "read" | "change" | "sync" | "close";

/** Makes a call on the next layer, where its path is `stored`. */
export type Use<T> = (vfs: Vfs, stored: string) => Promise<T>;

/** The same for a call with two paths. */
export type UseBoth<T> = (vfs: Vfs, from: string, to: string) => Promise<T>;

export const NOT_DONE = Promise.resolve(false);

export abstract class ForwardingVfs implements Vfs {
  /** Runs `use` with the share and the path at which `path` is stored. */
  protected abstract at<T>(path: string, kind: CallKind, use: Use<T>): Promise<T>;

  /** The same for a change of `to` that takes something from `from`. */
  protected between<T>(from: string, to: string, use: UseBoth<T>): Promise<T> {
    return this.at(to, "change", (vfs) => use(vfs, from, to));
  }

  /** The same for a call that opens a file. */
  protected file(path: string, kind: CallKind, open: Use<VfsFile>): Promise<VfsFile> {
    return this.at(path, kind, open);
  }

  abstract openDirectory(path: string): Promise<OpenDirectory>;

  stat(path: string, options?: StatOptions) {
    return this.at(path, "lookup", (vfs, stored) => vfs.stat(stored, options));
  }
  open(path: string, options: OpenOptions) {
    return this.file(path, "lookup", (vfs, stored) => vfs.open(stored, options));
  }
  create(path: string, options?: Pick<OpenOptions, "onStale">) {
    return this.file(path, "change", (vfs, stored) => vfs.create(stored, options));
  }
  link(from: string, to: string) {
    return this.between(from, to, (vfs, a, b) => vfs.link(a, b));
  }
  rename(from: string, to: string) {
    return this.between(from, to, (vfs, a, b) => vfs.rename(a, b));
  }
  renameNew(from: string, to: string) {
    return this.between(from, to, (vfs, a, b) => vfs.renameNew?.(a, b) ?? NOT_DONE);
  }
  unlink(path: string) {
    return this.at(path, "change", (vfs, stored) => vfs.unlink(stored));
  }
  symlink(path: string, target: string) {
    return this.at(path, "change", (vfs, stored) => makeSymlink(vfs, stored, target));
  }
  mknod(path: string, type: SpecialType) {
    return this.at(path, "change", (vfs, stored) => mknod(vfs, stored, type));
  }
  readLink(path: string) {
    return this.at(path, "lookup", readLink);
  }
  makeDirectory(path: string, mode?: number) {
    return this.at(path, "change", (vfs, stored) => vfs.makeDirectory(stored, mode));
  }
  removeDirectory(path: string) {
    return this.at(path, "change", (vfs, stored) => vfs.removeDirectory(stored));
  }
  list(path: string, after: string, limit: number, options?: ListOptions) {
    return this.at(path, "lookup", (vfs, stored) => vfs.list(stored, after, limit, options));
  }
  unlisted(path: string) {
    return this.at(path, "lookup", (vfs, stored) => vfs.unlisted(stored));
  }
  statAll(path: string, names: readonly string[], options?: ListOptions) {
    return this.at(path, "read", (vfs, stored) => vfs.statAll(stored, names, options));
  }
  syncDirectory(path: string) {
    return this.at(path, "sync", (vfs, stored) => vfs.syncDirectory(stored));
  }
  prepareSync(path: string) {
    return this.at(path, "lookup", (vfs, stored) => vfs.prepareSync?.(stored) ?? NOT_DONE);
  }
  setAttributes(path: string, attributes: VfsAttributes) {
    return this.at(path, "change", (vfs, stored) => vfs.setAttributes(stored, attributes));
  }
  descriptor(path: string) {
    return this.at(path, "lookup", readDescriptor);
  }
  adopt(path: string, from: string) {
    return this.between(from, path, (vfs, a, b) => vfs.adopt(b, a));
  }
  copy(from: string, to: string, fileId?: string) {
    return this.between(from, to, (vfs, a, b) => vfs.copy(a, b, fileId));
  }
  space(path = "") {
    return this.at(path, "lookup", (vfs, stored) => vfs.space(stored));
  }

  /** Each part is a call of its own. The first opens the directory, in which the others go on. */
  async *names(path: string, options?: ListOptions): AsyncIterable<readonly string[]> {
    let parts: AsyncIterator<readonly string[]> | undefined;
    const next = (vfs: Vfs, stored: string) =>
      (parts ??= vfs.names(stored, options)[Symbol.asyncIterator]()).next();
    try {
      for (let part; !(part = await this.at(path, "lookup", next)).done; ) yield part.value;
    } finally {
      await this.at(path, "close", async () => parts?.return?.());
    }
  }
}

export abstract class ForwardingFile implements VfsFile {
  /** The page cache knows a descriptor by this object. */
  readonly cached: CachedReads | undefined;

  constructor(readonly inner: VfsFile) {
    const { cached } = inner;
    this.cached = cached && {
      read: (offset, length) => this.around("read", () => cached.read(offset, length)),
      drop: () => this.around("read", () => cached.drop()),
    };
  }

  /** Runs a call, now or later, or rejects in its place. */
  protected abstract around<T>(kind: CallKind, run: () => Promise<T>): Promise<T>;

  get sparse(): SparseFile | undefined {
    const { sparse } = this.inner;
    return (
      sparse && {
        punchHole: (range) => this.around("change", () => sparse.punchHole(range)),
        reserve: (length) => this.around("change", async () => sparse.reserve?.(length)),
        ...(sparse.allocate && {
          allocate: (range) => this.around("change", async () => sparse.allocate?.(range)),
        }),
        dataRanges: (within, limit) => this.around("read", () => sparse.dataRanges(within, limit)),
      }
    );
  }

  get label(): VfsFile["label"] {
    const { label } = this.inner;
    return label && ((attributes) => this.around("change", () => label.call(this.inner, attributes)));
  }

  read(offset: number, length: number) {
    return this.around("read", () => this.inner.read(offset, length));
  }
  write(offset: number, data: Uint8Array) {
    return this.around("change", () => this.inner.write(offset, data));
  }
  truncate(size: number) {
    return this.around("change", () => this.inner.truncate(size));
  }
  setAttributes(attributes: FileAttributes) {
    return this.around("change", () => this.inner.setAttributes(attributes));
  }
  sync() {
    return this.around("sync", () => this.inner.sync());
  }
  stat(options?: Pick<StatOptions, "posix">) {
    return this.around("lookup", () => this.inner.stat(options));
  }
  close() {
    return this.around("close", () => this.inner.close());
  }
}
