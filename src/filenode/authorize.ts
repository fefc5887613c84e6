/** Chooses between a share's ACLs and its modes, and asks them for `resolve`. */
import { idsOfIdentity } from "../auth/identity.js";
import type { Vfs, VfsStat } from "../vfs/api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { NodeCore } from "./core.js";
import { access } from "../wire/access.js";
import { AclPermissions } from "./acls.js";
import { withoutGroups } from "./link-owners.js";
import { ModePermissions } from "./modes.js";
import { entryOf, type Permissions } from "./permissions.js";
import { NOBODY } from "../modes/rules.js";
import { WRITES_DATA } from "../access/table.js";
import { isElsewhere } from "./files/expected.js";
import type { Find } from "./files/lookup.js";
import { parentOf } from "../wire/paths.js";
import type { Caller, Resolved, Wanted } from "./resolution.js";

/** The caller's permissions on a share. Throws NOT_SUPPORTED unless it has ACLs or modes. */
export async function permissionsOn(
  core: NodeCore,
  caller: Caller,
  { share, vfs }: Pick<Resolved, "share" | "vfs">,
): Promise<Permissions> {
  return core.aclMode(share) === "modes"
    ? modesOn(core, caller, share, vfs)
    : aclsOn(core, caller, { share, vfs });
}

export function modesOn(
  core: NodeCore,
  { session, authSys }: Caller,
  share: string,
  vfs: Vfs,
): ModePermissions {
  return new ModePermissions(
    authSys?.isTrusted ? authSys : (idsOfIdentity(core.identityOf(session)) ?? NOBODY),
    vfs,
    {
      newFileMode: core.options.newFileMode?.(share),
      credentialsOf: (uid) => core.accounts.idsOf?.(uid) ?? withoutGroups(uid),
    },
    authSys,
  );
}

export function aclsOn(
  core: NodeCore,
  caller: Caller,
  { share, vfs }: Pick<Resolved, "share" | "vfs">,
): AclPermissions {
  if (core.aclMode(share) === "off" || core.aclMode(share) === "modes")
    throw new HoldfastError(ErrorCode.NOT_SUPPORTED, `share ${share} has no ACLs`, {
      next: "an operator can give it the setting acls: see docs/operating/permissions.md",
    });
  return new AclPermissions(core.identityOf(caller.session), vfs);
}

export function aclsIn(permissions: Permissions | null): AclPermissions | null {
  return permissions instanceof AclPermissions ? permissions : null;
}

export function modesIn(permissions: Permissions | null): ModePermissions | null {
  return permissions instanceof ModePermissions ? permissions : null;
}

/** Where permissions decide a create, an open or any other call by path (MS-FSA 2.1.5.1.2.1). Returns the caller's rights. */
export async function authorizeFile(
  { authSys }: Caller,
  permissions: Permissions,
  path: string,
  stat: VfsStat | null,
  wanted: Wanted,
): Promise<number> {
  if (wanted.creates !== undefined && (stat === null || wanted.replaces))
    await permissions.checkAdding({ path, directory: wanted.creates === "directory" });
  if (stat === null) return access.all;
  const entry = entryOf(path, stat);
  // A descriptor keeps its access after a chmod, and an owner could undo that anyway.
  const isOwnIo = wanted.isIo && authSys && (await modesIn(permissions)?.isOwnerOrRoot(entry));
  return permissions.check(
    entry,
    wanted.needsAnyRight ? orAnyRight(wanted.access) : wanted.access,
    isOwnIo ? access.readData | WRITES_DATA : await wanted.holds?.(path),
  );
}

/** Servers ignore SYNCHRONIZE (MS-SMB2 2.2.13.1.1). */
export function orAnyRight(mask: number): number {
  return mask & ~access.synchronize ? mask : access.maximumAllowed;
}

/** For reads that bypass the log: the file that was opened must be the one whose ACL was checked. */
export function wasAuthorized({ permissions, stat }: Resolved, opened: VfsStat): boolean {
  return permissions === null || stat?.fileId === opened.fileId;
}

/** Once no create of the file is pending: a new file has its name before it has its mode. */
export async function checkStillReadable({ permissions, path }: Resolved, opened: VfsStat): Promise<void> {
  await modesIn(permissions)?.check(entryOf(path, opened), access.readData);
}

/** Finds only names whose directories the caller may search. `permissions` are those at the last name that was found. */
export function searching(
  core: NodeCore,
  caller: Caller,
  { share, start }: { readonly share: string; readonly start: Vfs },
  { isTarget }: Wanted,
  unchecked: Find,
): { readonly find: Find; readonly permissions: Permissions | null } {
  const isTrusted = !!caller.authSys?.isTrusted;
  // As with a descriptor, the way to the file was checked when the client got its filehandle.
  const isByFilehandle = isTrusted && !isTarget && !!caller.expected?.fileId;
  /** That a directory is missing is told only to those who may search the last one that exists. */
  const checkAbove = async (path: string) => {
    const { path: above, stat, parent } = await find(parentOf(path));
    try {
      if (stat?.directory && !stat.link)
        await modesOn(core, caller, share, parent.vfs).checkSearch(above, start);
    } finally {
      parent.close();
    }
  };
  const find: Find = async (path) => {
    const found = await unchecked(path).catch(async (error: unknown) => {
      if (!isTrusted && path !== "" && isElsewhere(error)) await checkAbove(path);
      throw error;
    });
    // It is closed with the call if the check fails.
    caller.directories.push(found.parent);
    const modes = modesOn(core, caller, share, found.parent.vfs);
    if (!isByFilehandle && path !== "")
      await modes.checkSearch(parentOf(found.path), start, found.parentStat);
    result.permissions = modes;
    if (!found.stat?.link || (await modes.follows(found.stat.link))) return found;
    // It looks like a link to nothing, so that it tells no user what a closed directory holds.
    return { ...found, stat: { ...found.stat, directory: false, link: null } };
  };
  const result = { find, permissions: null as Permissions | null };
  return result;
}
