import type { Vfs, VfsFile } from "../api.js";

/** Lets an operation into the kernel when its turn comes, or throws to stop it. */
export type Gate = <T>(run: () => Promise<T>) => Promise<T>;

/**
 * A share in which every change goes through a gate of its own, right before it goes to the kernel. An effect is several operations
 * one after the other, and its process may be stopped between two of them for longer than its lease: what comes after would fall on
 * what the next owner has done meanwhile.
 */
export function guardedVfs(vfs: Vfs, change: Gate, sync: Gate): Vfs {
  const file = (open: VfsFile): VfsFile => ({
    read: (offset, length) => open.read(offset, length),
    write: async (offset, data) => change(() => open.write(offset, data)),
    truncate: async (size) => change(() => open.truncate(size)),
    setAttributes: async (attributes) => change(() => open.setAttributes(attributes)),
    sync: () => sync(() => open.sync()),
    stat: () => open.stat(),
    close: () => open.close(),
  });
  return {
    stat: (path) => vfs.stat(path),
    open: async (path, options) => file(await vfs.open(path, options)),
    create: async (path) => file(await change(() => vfs.create(path))),
    link: async (from, to) => change(() => vfs.link(from, to)),
    rename: async (from, to) => change(() => vfs.rename(from, to)),
    unlink: async (path) => change(() => vfs.unlink(path)),
    makeDirectory: async (path, mode) => change(() => vfs.makeDirectory(path, mode)),
    removeDirectory: async (path) => change(() => vfs.removeDirectory(path)),
    list: (path, after, limit) => vfs.list(path, after, limit),
    names: (path) => vfs.names(path),
    unlisted: (path) => vfs.unlisted(path),
    statAll: (path, names) => vfs.statAll(path, names),
    syncDirectory: (path) => vfs.syncDirectory(path),
    setAttributes: async (path, attributes) => change(() => vfs.setAttributes(path, attributes)),
    adopt: async (path, from) => change(() => vfs.adopt(path, from)),
    space: () => vfs.space(),
    copy: async (from, to) => change(() => vfs.copy(from, to)),
  };
}
