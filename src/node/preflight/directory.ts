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
