import { statfs } from "node:fs/promises";
import { LOCAL_TYPES } from "../../vfs/local-storage.js";
import { PosixVfs } from "../../vfs/posix-vfs.js";
import { readIdentities, type ShareIdentity } from "../../vfs/shares/identity.js";

/** The clusters that have claimed a directory as their share. Writes nothing. */
export async function ownersOf(path: string): Promise<ShareIdentity[]> {
  const vfs = await PosixVfs.open(path);
  try {
    return await readIdentities(vfs);
  } finally {
    await vfs.close();
  }
}

/** True for a file system that no other host can mount. */
export async function isLocalStorage(path: string): Promise<boolean> {
  return LOCAL_TYPES.has((await statfs(path)).type >>> 0);
}
