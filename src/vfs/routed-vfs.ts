import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { Vfs } from "./api.js";
import { openDirectory, readDescriptor } from "./directory.js";
import type { VfsCall } from "./intercept.js";

/** Runs `use` with the share and the path at which `path` is stored. */
export type Route = <T>(
  path: string,
  kind: VfsCall["kind"],
  use: (vfs: Vfs, stored: string) => Promise<T>,
) => Promise<T>;

/**
 * A share in which some paths are stored elsewhere. `isRouted` picks them; the others go to `vfs` as they are. `wrap` puts the
 * caller's whole layer around an open directory.
 */
export function routedVfs(
  vfs: Vfs,
  isRouted: (path: string) => boolean,
  route: Route,
  wrap: (directory: Vfs) => Vfs,
): Vfs {
  const at: Route = (path, kind, use) => (isRouted(path) ? route(path, kind, use) : use(vfs, path));
  const between = <T>(from: string, to: string, use: (vfs: Vfs, from: string, to: string) => Promise<T>) =>
    at(to, "change", (target, storedTo) =>
      at(from, "lookup", (source, storedFrom) => {
        if (source === target) return use(target, storedFrom, storedTo);
        throw new HoldfastError(ErrorCode.NOT_SAME_DEVICE, `${from} and ${to} are on different storage`);
      }),
    );
  const routedNames = (path: string) =>
    route(path, "lookup", async (there, stored) => {
      const parts = [];
      for await (const part of there.names(stored)) parts.push(part);
      return parts;
    });
  return {
    stat: (path, options) => at(path, "lookup", (there, stored) => there.stat(stored, options)),
    open: (path, options) => at(path, "lookup", (there, stored) => there.open(stored, options)),
    create: (path) => at(path, "change", (there, stored) => there.create(stored)),
    link: (from, to) => between(from, to, (there, a, b) => there.link(a, b)),
    rename: (from, to) => between(from, to, (there, a, b) => there.rename(a, b)),
    renameNew: async (from, to) =>
      !isRouted(from) && !isRouted(to) && ((await vfs.renameNew?.(from, to)) ?? false),
    unlink: (path) => at(path, "change", (there, stored) => there.unlink(stored)),
    makeDirectory: (path, mode) => at(path, "change", (there, stored) => there.makeDirectory(stored, mode)),
    removeDirectory: (path) => at(path, "change", (there, stored) => there.removeDirectory(stored)),
    list: (path, after, limit) => at(path, "lookup", (there, stored) => there.list(stored, after, limit)),
    async *names(path) {
      yield* isRouted(path) ? await routedNames(path) : vfs.names(path);
    },
    unlisted: (path) => at(path, "lookup", (there, stored) => there.unlisted(stored)),
    statAll: (path, names) => at(path, "lookup", (there, stored) => there.statAll(stored, names)),
    syncDirectory: (path) => at(path, "sync", (there, stored) => there.syncDirectory(stored)),
    prepareSync: async (path) => !isRouted(path) && ((await vfs.prepareSync?.(path)) ?? false),
    setAttributes: (path, attributes) =>
      at(path, "change", (there, stored) => there.setAttributes(stored, attributes)),
    descriptor: (path) => at(path, "lookup", (there, stored) => readDescriptor(there, stored)),
    adopt: (path, from) => between(from, path, (there, a, b) => there.adopt(b, a)),
    copy: (from, to) => between(from, to, (there, a, b) => there.copy(a, b)),
    space: () => vfs.space(),
    async openDirectory(path) {
      const directory = await openDirectory(vfs, isRouted(path) ? "" : path);
      return { vfs: wrap(directory.vfs), close: directory.close };
    },
  };
}
