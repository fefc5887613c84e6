import type { OpenDirectory, Vfs } from "./api.js";

/** Opens a directory of any share. The root is always open, and a share without directory handles walks at each call. */
export function openDirectory(vfs: Vfs, path: string): Promise<OpenDirectory> {
  if (path === "" || vfs.openDirectory === undefined) return Promise.resolve({ vfs, close: () => {} });
  return vfs.openDirectory(path);
}
