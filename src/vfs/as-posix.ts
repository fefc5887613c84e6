import type { Vfs } from "./api.js";
import { openDirectory } from "./directory.js";
import { forwardingVfs } from "./routed-vfs.js";

const POSIX = { posix: true } as const;
const views = new WeakMap<Vfs, Vfs>();

/** The share as a POSIX session sees it: every stat and listing has `StatOptions.posix`. */
export function asPosix(vfs: Vfs): Vfs {
  const known = views.get(vfs);
  if (known !== undefined) return known;
  const view = Object.assign(
    forwardingVfs((path, _, use) => use(vfs, path)),
    {
      stat: (path, options) => vfs.stat(path, { ...options, ...POSIX }),
      statAll: (path, names) => vfs.statAll(path, names, POSIX),
      names: (path) => vfs.names(path, POSIX),
      list: (path, after, limit) => vfs.list(path, after, limit, POSIX),
      async openDirectory(path) {
        const directory = await openDirectory(vfs, path);
        return { vfs: asPosix(directory.vfs), close: directory.close };
      },
    } satisfies Partial<Vfs>,
  );
  views.set(vfs, view).set(view, view);
  return view;
}
