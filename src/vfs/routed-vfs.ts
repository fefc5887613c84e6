import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { ListOptions, Vfs, VfsFile } from "./api.js";
import { makeSymlink, mknod, openDirectory, readDescriptor, readLink } from "./directory.js";

/** "lookup" reads names or attributes, "read" content. A "sync" or "close" changes nothing that others see. */
export type CallKind = "lookup" | "read" | "change" | "sync" | "close";

/** Runs `use` with the share and the path at which `path` is stored. */
export type Route = <T>(
  path: string,
  kind: CallKind,
  use: (vfs: Vfs, stored: string) => Promise<T>,
) => Promise<T>;

/** The same for a change of `to` that takes something from `from`. */
type PairRoute = <T>(
  from: string,
  to: string,
  use: (vfs: Vfs, from: string, to: string) => Promise<T>,
) => Promise<T>;

/** The one list of a share's calls, each with its kind. The caller adds `openDirectory`. `wrap` gets each file that is opened. */
export function forwardingVfs(
  at: Route,
  between: PairRoute = (from, to, use) => at(to, "change", (vfs) => use(vfs, from, to)),
  wrap?: (path: string, file: VfsFile) => VfsFile,
): Vfs {
  const file = (path: string, kind: CallKind, open: (vfs: Vfs, stored: string) => Promise<VfsFile>) =>
    wrap === undefined ? at(path, kind, open) : at(path, kind, open).then((opened) => wrap(path, opened));
  return {
    stat: (path, options) => at(path, "lookup", (vfs, stored) => vfs.stat(stored, options)),
    open: (path, options) => file(path, "lookup", (vfs, stored) => vfs.open(stored, options)),
    create: (path) => file(path, "change", (vfs, stored) => vfs.create(stored)),
    link: (from, to) => between(from, to, (vfs, a, b) => vfs.link(a, b)),
    rename: (from, to) => between(from, to, (vfs, a, b) => vfs.rename(a, b)),
    renameNew: (from, to) => between(from, to, (vfs, a, b) => vfs.renameNew?.(a, b) ?? NOT_DONE),
    unlink: (path) => at(path, "change", (vfs, stored) => vfs.unlink(stored)),
    symlink: (path, target) => at(path, "change", (vfs, stored) => makeSymlink(vfs, stored, target)),
    mknod: (path, type) => at(path, "change", (vfs, stored) => mknod(vfs, stored, type)),
    readLink: (path) => at(path, "lookup", readLink),
    makeDirectory: (path, mode) => at(path, "change", (vfs, stored) => vfs.makeDirectory(stored, mode)),
    removeDirectory: (path) => at(path, "change", (vfs, stored) => vfs.removeDirectory(stored)),
    list: (path, after, limit, options) =>
      at(path, "lookup", (vfs, stored) => vfs.list(stored, after, limit, options)),
    names: (path, options) => namesInParts(at, path, options),
    unlisted: (path) => at(path, "lookup", (vfs, stored) => vfs.unlisted(stored)),
    statAll: (path, names, options) => at(path, "read", (vfs, stored) => vfs.statAll(stored, names, options)),
    syncDirectory: (path) => at(path, "sync", (vfs, stored) => vfs.syncDirectory(stored)),
    prepareSync: (path) => at(path, "lookup", (vfs, stored) => vfs.prepareSync?.(stored) ?? NOT_DONE),
    setAttributes: (path, values) => at(path, "change", (vfs, stored) => vfs.setAttributes(stored, values)),
    descriptor: (path) => at(path, "lookup", readDescriptor),
    adopt: (path, from) => between(from, path, (vfs, a, b) => vfs.adopt(b, a)),
    copy: (from, to, fileId) => between(from, to, (vfs, a, b) => vfs.copy(a, b, fileId)),
    space: (path = "") => at(path, "lookup", (vfs, stored) => vfs.space(stored)),
  };
}

const NOT_DONE = Promise.resolve(false);

/** Each part is a call of its own. The first opens the directory, in which the others go on. */
async function* namesInParts(
  at: Route,
  path: string,
  options?: ListOptions,
): AsyncGenerator<readonly string[]> {
  let parts: AsyncIterator<readonly string[]> | undefined;
  const next = (vfs: Vfs, stored: string) =>
    (parts ??= vfs.names(stored, options)[Symbol.asyncIterator]()).next();
  try {
    for (let part; !(part = await at(path, "lookup", next)).done; ) yield part.value;
  } finally {
    await at(path, "close", async () => parts?.return?.());
  }
}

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
  const between: PairRoute = (from, to, use) =>
    at(to, "change", (target, storedTo) =>
      at(from, "lookup", (source, storedFrom) => {
        if (source === target) return use(target, storedFrom, storedTo);
        throw new HoldfastError(ErrorCode.NOT_SAME_DEVICE, `${from} and ${to} are on different storage`);
      }),
    );
  // In one call: what a route opens ends with that.
  const routedNames = (path: string, options?: ListOptions) =>
    route(path, "lookup", async (there, stored) => {
      const parts = [];
      for await (const part of there.names(stored, options)) parts.push(part);
      return parts;
    });
  return Object.assign(forwardingVfs(at, between), {
    renameNew: (from, to) => (!isRouted(from) && !isRouted(to) && vfs.renameNew?.(from, to)) || NOT_DONE,
    prepareSync: (path) => (!isRouted(path) && vfs.prepareSync?.(path)) || NOT_DONE,
    async *names(path, options) {
      yield* isRouted(path) ? await routedNames(path, options) : vfs.names(path, options);
    },
    async openDirectory(path) {
      const directory = await openDirectory(vfs, isRouted(path) ? "" : path);
      return { vfs: wrap(directory.vfs), close: directory.close };
    },
  } satisfies Partial<Vfs>);
}
