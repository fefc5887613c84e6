import type { Vfs, VfsFile } from "./api.js";
import { openDirectory, readDescriptor } from "./directory.js";

/** One call into a share. */
export interface VfsCall {
  /** "lookup" reads names or attributes, "read" content. A "sync" or "close" changes nothing that others see. */
  readonly kind: "lookup" | "read" | "change" | "sync" | "close";
  readonly path: string;
  /** It goes through a descriptor that is open already. */
  readonly isOpen: boolean;
}

/** Runs a call, now or later, or throws in its place. */
export type Interceptor = <T>(call: VfsCall, run: () => Promise<T>) => Promise<T>;

/**
 * The same share, with every call on it, its files and its open directories going through `around`. A layer that overrides
 * methods of the result passes `wrap`, which puts that whole layer around an open directory.
 */
export function interceptVfs(
  vfs: Vfs,
  around: Interceptor,
  wrap: (directory: Vfs) => Vfs = (directory) => interceptVfs(directory, around),
): Vfs {
  const byName = <T>(kind: VfsCall["kind"], path: string, run: () => Promise<T>) =>
    around({ kind, path, isOpen: false }, run);
  const file = (path: string, open: VfsFile) =>
    interceptFile(open, (kind, run) => around({ kind, path, isOpen: true }, run));
  const intercepted: Vfs = {
    stat: (path, options) => byName("lookup", path, () => vfs.stat(path, options)),
    open: async (path, options) => file(path, await byName("lookup", path, () => vfs.open(path, options))),
    create: async (path) => file(path, await byName("change", path, () => vfs.create(path))),
    link: (from, to) => byName("change", to, () => vfs.link(from, to)),
    rename: (from, to) => byName("change", to, () => vfs.rename(from, to)),
    unlink: (path) => byName("change", path, () => vfs.unlink(path)),
    makeDirectory: (path, mode) => byName("change", path, () => vfs.makeDirectory(path, mode)),
    removeDirectory: (path) => byName("change", path, () => vfs.removeDirectory(path)),
    list: (path, after, limit) => byName("lookup", path, () => vfs.list(path, after, limit)),
    async *names(path) {
      const parts = vfs.names(path)[Symbol.asyncIterator]();
      try {
        for (;;) {
          const part = await byName("lookup", path, () => parts.next());
          if (part.done) return;
          yield part.value;
        }
      } finally {
        await byName("close", path, async () => parts.return?.());
      }
    },
    unlisted: (path) => byName("lookup", path, () => vfs.unlisted(path)),
    statAll: (path, names) => byName("read", path, () => vfs.statAll(path, names)),
    syncDirectory: (path) => byName("sync", path, () => vfs.syncDirectory(path)),
    setAttributes: (path, attributes) => byName("change", path, () => vfs.setAttributes(path, attributes)),
    descriptor: (path) => byName("lookup", path, () => readDescriptor(vfs, path)),
    adopt: (path, from) => byName("change", path, () => vfs.adopt(path, from)),
    copy: (from, to) => byName("change", to, () => vfs.copy(from, to)),
    space: () => byName("lookup", "", () => vfs.space()),
  };
  // Not spread into the literal: this runs for each layer of each open directory, and V8 would then build it field by field.
  if (vfs.renameNew)
    intercepted.renameNew = (from, to) =>
      byName("change", to, async () => (await vfs.renameNew?.(from, to)) ?? false);
  if (vfs.prepareSync)
    intercepted.prepareSync = (path) =>
      byName("lookup", path, async () => (await vfs.prepareSync?.(path)) ?? false);
  if (vfs.nodeDirectory) intercepted.nodeDirectory = () => vfs.nodeDirectory?.() ?? "";
  if (vfs.openDirectory)
    intercepted.openDirectory = async (path) => {
      const directory = await byName("lookup", path, () => openDirectory(vfs, path));
      return { vfs: wrap(directory.vfs), close: directory.close };
    };
  return intercepted;
}

export function interceptFile(
  file: VfsFile,
  around: <T>(kind: VfsCall["kind"], run: () => Promise<T>) => Promise<T>,
): VfsFile {
  const { cached, sparse } = file;
  return {
    cached: cached && {
      read: (offset, length) => around("read", () => cached.read(offset, length)),
      drop: () => around("read", () => cached.drop()),
    },
    sparse: sparse && {
      punchHole: (range) => around("change", () => sparse.punchHole(range)),
      dataRanges: (within, limit) => around("read", () => sparse.dataRanges(within, limit)),
    },
    read: (offset, length) => around("read", () => file.read(offset, length)),
    write: (offset, data) => around("change", () => file.write(offset, data)),
    truncate: (size) => around("change", () => file.truncate(size)),
    setAttributes: (attributes) => around("change", () => file.setAttributes(attributes)),
    sync: () => around("sync", () => file.sync()),
    stat: () => around("lookup", () => file.stat()),
    close: () => around("close", () => file.close()),
  };
}

/** Lets an operation into the kernel when its turn comes, or throws to stop it. */
export type Gate = <T>(run: () => Promise<T>) => Promise<T>;

/**
 * A share in which every change goes through a gate of its own, right before it goes to the kernel. An effect
 * is several operations one after the other, and its process may be stopped between two of them for longer
 * than its lease: what comes after would overwrite what the next owner has done meanwhile.
 */
export function guardedVfs(vfs: Vfs, change: Gate, sync: Gate): Vfs {
  return interceptVfs(vfs, async ({ kind, isOpen }, run) => {
    if (kind === "change") return change(run);
    return kind === "sync" && isOpen ? sync(run) : run();
  });
}
