import type { Vfs } from "../../src/vfs/api.js";

/** Puts a test's layer around a share, and around each directory that is opened in it. Changes `vfs`. */
export function layered(vfs: Vfs, layer: (vfs: Vfs) => Vfs): Vfs {
  const open = vfs.openDirectory?.bind(vfs);
  if (open !== undefined)
    vfs.openDirectory = async (path) => {
      const directory = await open(path);
      return { ...directory, vfs: layered(directory.vfs, layer) };
    };
  return layer(vfs);
}
