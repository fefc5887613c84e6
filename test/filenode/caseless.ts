import type { Vfs } from "../../src/vfs/api.js";
import { baseName, parentOf } from "../../src/vfs/paths.js";
import { type MemoryShare, namesOf } from "../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";

/** A share that keeps the letters of a name and does not tell upper from lower case when it looks for one. */
export function caselessVfs(share: MemoryShare, node: string): Vfs {
  const vfs = new MemoryVfs(share, node);
  // The path as it is stored, as far as it exists.
  const stored = (path: string): string => {
    let directory: typeof share.root | undefined = share.root;
    const parts = path.split("/").map((part) => {
      const names: string[] = directory?.names ? [...namesOf(directory).keys()] : [];
      const found = names.find((name) => name.toLowerCase() === part.toLowerCase()) ?? part;
      directory = directory?.names?.get(found);
      return found;
    });
    return parts.join("/");
  };
  const made = (path: string): string => {
    const there = stored(path);
    return baseName(there).toLowerCase() === baseName(path).toLowerCase() && there !== path ? there : path;
  };
  return {
    stat: (path) => vfs.stat(stored(path)),
    open: (path, options) => vfs.open(stored(path), options),
    create: (path) => vfs.create(made(path)),
    link: (from, to) => vfs.link(stored(from), made(to)),
    rename: async (from, to) => {
      const source = stored(from);
      if (source !== stored(to)) return vfs.rename(source, made(to));
      const parent = parentOf(source);
      const aside = `${parent === "" ? "" : `${parent}/`}aside`;
      await vfs.rename(source, aside);
      await vfs.rename(aside, `${parent === "" ? "" : `${parent}/`}${baseName(to)}`);
    },
    unlink: (path) => vfs.unlink(stored(path)),
    makeDirectory: (path) => vfs.makeDirectory(made(path)),
    removeDirectory: (path) => vfs.removeDirectory(stored(path)),
    list: (path, after, limit) => vfs.list(stored(path), after, limit),
    names: (path) => vfs.names(stored(path)),
    unlisted: (path) => vfs.unlisted(stored(path)),
    statAll: (path, names) => vfs.statAll(stored(path), names),
    syncDirectory: (path) => vfs.syncDirectory(stored(path)),
    setAttributes: (path, attributes) => vfs.setAttributes(stored(path), attributes),
    adopt: (path, from) => vfs.adopt(stored(path), stored(from)),
    copy: (from, to) => vfs.copy(stored(from), made(to)),
    space: () => vfs.space(),
  };
}
