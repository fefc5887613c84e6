/**
 * A client of SMB, WebDAV or gRPC cannot see that a name is a symbolic link, so a user could be led to read or overwrite a private
 * file for the link's owner. On a share with modes, a call through links therefore needs the permission of their owners too.
 */
import { WRITES_DATA } from "../access/table.js";
import type { Credentials } from "../modes/rules.js";
import type { Vfs, VfsStat } from "../vfs/api.js";
import { access } from "../wire/access.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { parentOf } from "../wire/paths.js";
import type { ModePermissions } from "./modes.js";
import { entryOf } from "./permissions.js";
import type { Wanted } from "./resolution.js";

/** Only a file's owner has these. They are left to the caller where the link's owner may write the file. */
const OF_OWNER = access.all & ~(access.readData | access.readEa | access.execute | access.delete);
const NO_GROUP = -1;

/** The ids of a link's owner who has no account. The link's own group proves nothing: a setgid directory may have given it. */
export function withoutGroups(uid: number): Credentials {
  return { uid, gid: NO_GROUP, gids: [] };
}

/** Returns the rights that all `owners` have to the file at `path`. Throws ACCESS_DENIED unless each could make the call. */
export async function authorizeLinkOwners(
  owners: readonly ModePermissions[],
  root: Vfs,
  { path, stat }: { readonly path: string; readonly stat: VfsStat | null },
  wanted: Wanted,
): Promise<number> {
  let rights: number = access.all;
  try {
    for (const owner of owners) {
      if (path !== "") await owner.checkSearch(parentOf(path), root);
      if (wanted.creates !== undefined && (stat === null || wanted.replaces))
        await owner.checkAdding({ path, directory: wanted.creates === "directory" });
      if (stat === null) continue;
      const entry = entryOf(path, stat);
      rights &= await owner.check(
        entry,
        wanted.access,
        (await owner.rightsTo(entry)) & WRITES_DATA ? OF_OWNER : 0,
      );
    }
  } catch (error) {
    if (HoldfastError.from(error).code !== ErrorCode.ACCESS_DENIED) throw error;
    throw deniedToLinkOwner(path);
  }
  return rights;
}

export function deniedToLinkOwner(path: string): HoldfastError {
  return new HoldfastError(
    ErrorCode.ACCESS_DENIED,
    `/${path} was reached through a symbolic link whose owner may not do this`,
    {
      next: "use that path itself",
    },
  );
}
