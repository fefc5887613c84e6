/**
 * The one way from a client's request to a share: validate the path, authorize, match case, open the parent directory, stat the
 * file. Calls on an open handle go by the access that was granted here. `scripts/check-house-rules.mjs` forbids other ways.
 */
import type { Identity } from "../auth/identity.js";
import type { OpenDirectory, Vfs, VfsStat } from "../vfs/api.js";
import { openDirectory } from "../vfs/directory.js";
import { clientName, clientPath, parentOf, rejectReservedAlias } from "../vfs/paths.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { ShareRight } from "./api.js";
import type { NodeCore } from "./core.js";
import type { OwnedSession } from "./sessions/sessions.js";
import { access } from "../wire/access.js";
import { Permissions } from "./acls.js";

/** The right to a share that a call needs. */
export type Use = "read" | "write";

/** A call in flight, as far as this file needs it. */
export interface Caller {
  readonly session: OwnedSession;
  /** What it has resolved. They are closed when it ends or begins to wait, so a handler cannot leak one. */
  readonly directories: OpenDirectory[];
}

/** How a request names a file. */
export interface Named {
  readonly share?: string | null | undefined;
  readonly path?: string | null | undefined;
  readonly ignoreCase?: boolean | null | undefined;
}

/** What a call wants of a file. */
export interface Wanted {
  readonly use: Use;
  /** Access mask, if the file exists. */
  readonly access: number;
  /** What the call creates if the file does not exist. */
  readonly creates?: "file" | "directory" | undefined;
  /** It adds a name to the directory even if it replaces a file. */
  readonly replaces?: boolean;
  /** Access that the caller has to an existing file whatever its ACL says. */
  readonly holds?: ((path: string) => Promise<number>) | undefined;
  /** The path may be the share's root. */
  readonly allowsRoot?: boolean;
}

/** A path that the caller may use as it wanted. */
export interface Resolved {
  readonly share: string;
  /** As the client wrote it. */
  readonly asked: string;
  /** In the case that the share has. Of a file that does not exist: the last component as asked. */
  readonly path: string;
  /** Null: the parent directory has no such name. */
  readonly stat: VfsStat | null;
  /**
   * The share, with the parent directory open: no walk is needed for it or its entries. Another node may rename that directory at
   * any time. So read `core.revision` before resolving, and change nothing until the state has accepted an intent with it.
   */
  readonly vfs: Vfs;
  /** Null on a share without ACLs. */
  readonly permissions: Permissions | null;
  /** What the file's ACL grants the caller; everything without ACLs, and for a file that does not exist. */
  readonly rights: number;
  /** Closes the directory before the call ends. `vfs` walks from the root afterwards. */
  close(): void;
}

/**
 * Throws OBJECT_NAME_INVALID, UNKNOWN_SHARE, ACCESS_DENIED, or OBJECT_PATH_NOT_FOUND if the parent is missing.
 * `beside`: an earlier result for the same share, whose directory is used where it helps.
 */
export async function resolve(
  core: NodeCore,
  caller: Caller,
  request: Named,
  wanted: Wanted,
  beside?: Pick<Resolved, "vfs">,
): Promise<Resolved> {
  const share = request.share ?? "";
  const asked = (wanted.allowsRoot ? clientPath : clientName)(request.path ?? "").join("/");
  const identity = core.identityOf(caller.session);
  const root = resolveShare(core, identity, share, wanted.use);
  const start = beside?.vfs ?? root;
  await rejectReservedAlias(start, asked);
  for (let tries = 1; ; tries++) {
    const { path, stat, parent } = request.ignoreCase
      ? await core.caseIndex.find(start, share, asked)
      : await findExact(start, asked);
    caller.directories.push(parent);
    if (stat === null && wanted.creates !== undefined) checkShareRight(core, identity, share, "write");
    const { vfs, close } = parent;
    if (core.aclMode(share) === "off")
      return { share, asked, path, stat, vfs, close, permissions: null, rights: access.all };
    const permissions = await permissionsOn(core, caller, { share, vfs });
    try {
      const rights = await authorizeFile(permissions, path, stat, wanted);
      return { share, asked, path, stat, vfs, close, permissions, rights };
    } catch (error) {
      // It was removed between the stat and the read of its descriptor.
      const isGone = error instanceof HoldfastError && error.code === ErrorCode.OBJECT_NAME_NOT_FOUND;
      if (!isGone || tries >= core.limits.observationTriesMax) throw error;
    }
  }
}

/** The caller's permissions on a share. Throws NOT_SUPPORTED unless it has ACLs and all members can apply their commands. */
export async function permissionsOn(
  core: NodeCore,
  caller: Caller,
  { share, vfs }: Pick<Resolved, "share" | "vfs">,
): Promise<Permissions> {
  if (core.aclMode(share) === "off")
    throw new HoldfastError(ErrorCode.NOT_SUPPORTED, `share ${share} has no ACLs`, {
      next: "set acls: true for it in the configuration of the nodes",
    });
  if (await core.hasLevel(5)) return new Permissions(core.identityOf(caller.session), vfs);
  throw new HoldfastError(
    ErrorCode.NOT_SUPPORTED,
    `share ${share} has ACLs, which not every member supports yet`,
    {
      next: "upgrade all nodes",
    },
  );
}

/** Where ACLs decide a create, an open or any other call by path (MS-FSA 2.1.5.1.2.1). Returns the caller's rights. */
async function authorizeFile(
  permissions: Permissions,
  path: string,
  stat: VfsStat | null,
  wanted: Wanted,
): Promise<number> {
  if (wanted.creates !== undefined && (stat === null || wanted.replaces))
    await permissions.checkAdding({ path, directory: wanted.creates === "directory" });
  if (stat === null) return access.all;
  return permissions.check({ path, directory: stat.directory }, wanted.access, await wanted.holds?.(path));
}

/** For reads that bypass the log: the file that was opened must be the one whose ACL was checked. */
export function wasAuthorized({ permissions, stat }: Resolved, opened: VfsStat): boolean {
  return permissions === null || stat?.fileId === opened.fileId;
}

async function findExact(vfs: Vfs, path: string) {
  const parent = await openDirectory(vfs, parentOf(path));
  try {
    return { path, stat: await parent.vfs.stat(path), parent };
  } catch (error) {
    parent.close();
    throw error;
  }
}

export function closeDirectories({ directories }: Caller): void {
  for (const directory of directories.splice(0)) directory.close();
}

/** For calls that name no file: free space, discarding staged content. */
export function resolveShare(core: NodeCore, identity: Identity, share: string, use: Use): Vfs {
  if (!core.options.shares.has(share)) throw unknownShare(core, identity, share);
  checkShareRight(core, identity, share, use);
  return core.vfs(share);
}

/** Throws ACCESS_DENIED unless the share's `users` and `writers` allow this use now. */
export function checkShareRight(core: NodeCore, identity: Identity, share: string, use: Use): ShareRight {
  const right = core.rightOf(identity, share);
  if (right === "write" || right === use) return right;
  throw new HoldfastError(
    ErrorCode.ACCESS_DENIED,
    `${identity.name} may ${right === "read" ? "only read" : "not use"} share ${share}`,
    { next: "an operator can change that: users and writers of the share in the configuration of the nodes" },
  );
}

function unknownShare(core: NodeCore, identity: Identity, share: string): HoldfastError {
  const own = [...core.options.shares.keys()].filter((name) => core.rightOf(identity, name) !== "none");
  return new HoldfastError(ErrorCode.UNKNOWN_SHARE, `no share ${JSON.stringify(share)} on ${core.node}`, {
    next: `use one of: ${own.join(", ")}`,
  });
}
