/**
 * The one way from a client's request to a share: validate the path, authorize, match case, open the parent directory, stat the
 * file. Calls on an open handle go by the access that was granted here. `scripts/check-house-rules.mjs` forbids other ways.
 */
import type { Ingress } from "../access/exposure.js";
import type { Identity } from "../auth/identity.js";
import type { Trail } from "../runtime/audit.js";
import type { OpenDirectory, StatOptions, Vfs, VfsStat } from "../vfs/api.js";
import { asPosix } from "../vfs/as-posix.js";
import { rejectReservedAlias } from "../vfs/paths.js";
import { copyOf } from "../wire/copy.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { AuthSys, ShareRight } from "./api.js";
import type { NodeCore } from "./core.js";
import type { OwnedSession } from "./sessions/sessions.js";
import { access } from "../wire/access.js";
import { AclPermissions } from "./acls.js";
import { FOR_PERMISSIONS, ModePermissions } from "./modes.js";
import { entryOf, type Permissions } from "./permissions.js";
import { NOBODY } from "../modes/rules.js";
import { WRITES_DATA } from "../access/table.js";
import type { Lookup } from "./files/case-index.js";
import { findingExpected, isElsewhere, type StatParent } from "./files/expected.js";
import { type Find, findingExactly, type Followed, followLinks, parsePath } from "./files/lookup.js";
import { blankDirectory, looksUpEachDirectory } from "./traversal.js";
import { writeProtected } from "../vfs/previous-versions.js";
import { limits } from "../wire/limits.js";
import { isInSnapshot, isRoot, parentOf, streamsDirectory } from "../wire/paths.js";
import { afterCreates } from "./files/new-entries.js";

/** The right to a share that a call needs. */
export type Use = "read" | "write";

/** A call in flight, as far as this file needs it. */
export interface Caller {
  readonly session: OwnedSession;
  /** What it has resolved. They are closed when it ends or begins to wait, so a handler cannot leak one. */
  readonly directories: OpenDirectory[];
  /** Present if the call is audited. */
  readonly trail?: Trail | undefined;
  /** The ids that the request's paths have to lead to. */
  readonly expected?: v1.IExpectedFiles | null | undefined;
  /** See `CallOrigin`. */
  readonly authSys?: AuthSys | undefined;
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
  /** Where `access` names none: the caller needs some right to the file. */
  readonly needsAnyRight?: boolean;
  /** What the call creates if the file does not exist. */
  readonly creates?: "file" | "directory" | undefined;
  /** It adds a name to the directory even if it replaces a file. */
  readonly replaces?: boolean;
  /** Access that the caller has to an existing file whatever its ACL says. */
  readonly holds?: ((path: string) => Promise<number>) | undefined;
  /** The path is the request's `targetPath`. */
  readonly isTarget?: boolean;
  /** The path may be the share's root. */
  readonly allowsRoot?: boolean;
  /** The path may name a stream. */
  readonly allowsStream?: boolean;
  /** The call only opens a handle, which may have write access even in a snapshot. */
  readonly opens?: boolean;
  /** It may be I/O on a file that an NFS client has open, and for which it has no fitting stateid. */
  readonly isIo?: boolean;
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
  /** See `Found.parentStat`. */
  readonly parentStat?: VfsStat | undefined;
  /** The symbolic link that the caller named, if this is its target. */
  readonly link?: string | undefined;
  /**
   * The share, with the parent directory open: no walk is needed for it or its entries. Another node may rename that directory at
   * any time. So read `core.revision` before resolving, and change nothing until the state has accepted an intent with it.
   */
  readonly vfs: Vfs;
  /** Null on a share without ACLs and modes. */
  readonly permissions: Permissions | null;
  /** What the file's ACL or mode grants the caller; everything without these, and for a file that does not exist. */
  readonly rights: number;
  /** Closes the directory before the call ends. `vfs` walks from the root afterwards. */
  close(): void;
}

type Beside = Pick<Resolved, "vfs"> & Partial<Pick<Resolved, "path" | "parentStat">>;

/**
 * Throws OBJECT_NAME_INVALID, UNKNOWN_SHARE, ACCESS_DENIED, STALE_FILE_ID, or OBJECT_PATH_NOT_FOUND if the parent is missing.
 * `beside`: an earlier result for the same share, whose directory is used where it helps.
 */
export function resolve(
  core: NodeCore,
  caller: Caller,
  request: Named,
  wanted: Wanted,
  beside?: Beside,
): Promise<Resolved> {
  const attempt = () => resolveOnce(core, caller, request, wanted, beside);
  return core.aclMode(request.share ?? "") === "modes" ? afterCreates(core, request, attempt) : attempt();
}

async function resolveOnce(
  core: NodeCore,
  caller: Caller,
  request: Named,
  wanted: Wanted,
  beside?: Beside,
): Promise<Resolved> {
  const share = request.share ?? "";
  const asked = request.path ?? "";
  const { posix } = caller.session.record;
  // A POSIX session has no streams, snapshots or case variants, and follows no link.
  const features = posix ? {} : core.featuresOf(share);
  const { file, stream } = parsePath(
    asked,
    wanted.allowsStream ? features : copyOf(features, { streams: false }),
    !!wanted.allowsRoot,
  );
  const root = resolveShare(core, core.identityOf(caller.session), share, wanted.use);
  if ((stream !== null || isInSnapshot(file)) && !core.has("streams"))
    throw notUpgraded(share, "streams or snapshots");
  if (isInSnapshot(file) && wanted.use === "write" && !wanted.opens) throw writeProtected(asked);
  const start = beside?.vfs ?? root;
  const named = {
    share,
    asked,
    file,
    ignoreCase: !posix && !!request.ignoreCase,
    start: posix ? asPosix(start) : start,
    knownParent: parentOf(beside?.path ?? "") === parentOf(file) ? beside?.parentStat : undefined,
  };
  if (stream === null) return resolveFile(core, caller, named, wanted, followsLink(wanted));
  return resolveStream(
    core,
    caller,
    await resolveFile(core, caller, named, { ...wanted, creates: undefined, opens: false }, true),
    stream,
    wanted,
  );
}

interface NamedFile extends Pick<Resolved, "share" | "asked"> {
  readonly file: string;
  readonly ignoreCase: boolean;
  readonly start: Vfs;
  /** Of the file's directory, if that is open in `start` and this call has seen it. */
  readonly knownParent: VfsStat | undefined;
}

async function resolveFile(
  core: NodeCore,
  caller: Caller,
  { share, asked, file, ignoreCase, start, knownParent }: NamedFile,
  wanted: Wanted,
  followsLast: boolean,
): Promise<Resolved> {
  const hasModes = core.aclMode(share) === "modes";
  const options = hasModes || core.aclMode(share) === "off" ? undefined : { withDescriptor: true };
  const statParent: StatParent = async (vfs, path) =>
    (path === parentOf(file) ? knownParent : undefined) ??
    vfs.stat(path, hasModes ? FOR_PERMISSIONS : { bare: true });
  const unchecked = ignoreCase
    ? (path: string) => core.caseIndex.find(start, path, lookupFor(core, caller, share, wanted, options))
    : findingExactlyFor(caller, wanted, start, statParent, options);
  const searched = hasModes ? searching(core, caller, { share, start }, wanted, unchecked) : null;
  const find = searched?.find ?? unchecked;
  const follows = core.featuresOf(share).followSymlinks && !caller.session.record.posix;
  await rejectReservedAlias(start, file);
  for (let tries = 1; ; tries++) {
    const { path, stat, parent, parentStat, link }: Followed = await (follows
      ? followLinks(find, file, followsLast)
      : find(file));
    caller.directories.push(parent);
    caller.trail?.resolved(share, file, path);
    if (stat === null && wanted.creates !== undefined) checkMayCreate(core, caller, share, path);
    const found = { share, asked, path, stat, parentStat, link, vfs: parent.vfs, close: parent.close };
    // Deleting or renaming what a link leads to would surprise a client that has named the link.
    const most = link === undefined ? access.all : access.all & ~access.delete;
    if (core.aclMode(share) === "off") return copyOf(found, { permissions: null, rights: most });
    const permissions = searched?.permissions ?? (await permissionsOn(core, caller, found));
    try {
      if (!hasModes && stat?.directory && isStat(wanted) && looksUpEachDirectory(caller.session)) {
        const rights = await permissions.rightsTo(entryOf(path, stat), wanted.access);
        const shown =
          rights & wanted.access ? stat : blankDirectory(stat, core.options.runtime.clock.wallMs());
        return { ...found, stat: shown, permissions, rights };
      }
      const rights = most & (await authorizeFile(caller, permissions, path, stat, wanted));
      return copyOf(found, { permissions, rights });
    } catch (error) {
      // It was removed between the stat and the read of its descriptor.
      const isGone = error instanceof HoldfastError && error.code === ErrorCode.OBJECT_NAME_NOT_FOUND;
      if (!isGone || tries >= core.limits.observationTriesMax) throw error;
    }
  }
}

/** Finds only names whose directories the caller may search. `permissions` are those at the last name that was found. */
function searching(
  core: NodeCore,
  caller: Caller,
  { share, start }: Pick<NamedFile, "share" | "start">,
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
    return found;
  };
  const result = { find, permissions: null as Permissions | null };
  return result;
}

function isStat(wanted: Wanted): boolean {
  return wanted.access === access.readAttributes && wanted.use === "read" && !wanted.opens;
}

function findingExactlyFor(
  { expected }: Caller,
  { isTarget }: Wanted,
  vfs: Vfs,
  statParent: StatParent,
  options?: StatOptions,
): Find {
  const fileId = (isTarget ? "" : expected?.fileId) ?? "";
  const directoryId = (isTarget ? expected?.targetDirectoryId : expected?.directoryId) ?? "";
  return fileId || directoryId
    ? findingExpected(vfs, { fileId, directoryId }, statParent, options)
    : findingExactly(vfs, options);
}

function lookupFor(
  core: NodeCore,
  { session }: Caller,
  share: string,
  wanted: Wanted,
  options?: StatOptions,
): Lookup {
  // The state checks the name of an open and of a new entry. No other node makes names in the session's own delegation.
  const goesToState = !!wanted.opens || wanted.creates !== undefined;
  const needsProof = (path: string, isLast: boolean) =>
    !(isLast && goesToState) && !core.delegations.covers(session, { share, path });
  return { share, options, needsProof };
}

const DATA =
  access.readData |
  access.writeData |
  access.appendData |
  access.execute |
  access.maximumAllowed |
  access.genericAll |
  access.genericRead |
  access.genericWrite |
  access.genericExecute;

/** A call that only deletes, renames or creates a name acts on a symbolic link itself. */
function followsLink(wanted: Wanted): boolean {
  return (wanted.access & DATA) !== 0 || (wanted.access !== 0 && (wanted.access & access.delete) === 0);
}

/** A stream has its file's permissions; adding one takes the right to write that. Its name is always case-insensitive. */
async function resolveStream(
  core: NodeCore,
  caller: Caller,
  file: Resolved,
  name: string,
  wanted: Wanted,
): Promise<Resolved> {
  const { share, vfs, permissions } = file;
  if (file.stat === null)
    throw new HoldfastError(ErrorCode.OBJECT_NAME_NOT_FOUND, `${file.path}: no such file`);
  // A symbolic link may lead there.
  if (isRoot(file.path))
    throw new HoldfastError(ErrorCode.OBJECT_NAME_INVALID, "the root of a share has no streams");
  const own = await permissions?.checkStreamsOf(
    entryOf(file.path, file.stat),
    orAnyRight(wanted.access),
    await wanted.holds?.(file.path),
  );
  const directory = streamsDirectory(file.path);
  const { path, stat, parent } = await core.caseIndex.find(
    vfs,
    `${directory}/${name}`,
    lookupFor(core, caller, share, wanted),
  );
  parent.close();
  if (stat === null && wanted.creates !== undefined) {
    checkMayCreate(core, caller, share, path);
    await permissions?.check(
      { path: file.path, directory: file.stat.directory },
      access.writeData,
      await wanted.holds?.(file.path),
    );
    if (file.stat.readOnly) throw new HoldfastError(ErrorCode.ACCESS_DENIED, `${file.path} is read-only`);
    // A rename leaves their number as it is.
    if (!wanted.replaces && (await vfs.list(directory, "", limits.streamsPerFileMax - 1)).more)
      throw new HoldfastError(
        ErrorCode.LIMIT_EXCEEDED,
        `${file.path} has ${limits.streamsPerFileMax} named streams`,
        {
          next: "delete one",
        },
      );
  }
  return { ...file, path, stat, rights: file.rights & (own ?? access.all), link: undefined };
}

function checkMayCreate(core: NodeCore, caller: Caller, share: string, path: string): void {
  checkShareRight(core, core.identityOf(caller.session), share, "write");
  if (isInSnapshot(path)) throw writeProtected(path);
}

function notUpgraded(share: string, what: string): HoldfastError {
  return new HoldfastError(
    ErrorCode.NOT_SUPPORTED,
    `share ${share} has ${what}, which not every member supports yet`,
    {
      next: "upgrade all nodes",
    },
  );
}

/** The caller's permissions on a share. Throws NOT_SUPPORTED unless it has ACLs or modes, and all members can apply their commands. */
export async function permissionsOn(
  core: NodeCore,
  caller: Caller,
  { share, vfs }: Pick<Resolved, "share" | "vfs">,
): Promise<Permissions> {
  return core.aclMode(share) === "modes"
    ? modesOn(core, caller, share, vfs)
    : aclsOn(core, caller, { share, vfs });
}

function modesOn(core: NodeCore, { session, authSys }: Caller, share: string, vfs: Vfs): ModePermissions {
  if (!core.has("modes")) throw notUpgraded(share, "modes");
  return new ModePermissions(
    authSys?.isTrusted ? authSys : (core.identityOf(session).posix ?? NOBODY),
    vfs,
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
  if (core.has("acls")) return new AclPermissions(core.identityOf(caller.session), vfs);
  throw notUpgraded(share, "ACLs");
}

export function aclsIn(permissions: Permissions | null): AclPermissions | null {
  return permissions instanceof AclPermissions ? permissions : null;
}

export function modesIn(permissions: Permissions | null): ModePermissions | null {
  return permissions instanceof ModePermissions ? permissions : null;
}

/** Where permissions decide a create, an open or any other call by path (MS-FSA 2.1.5.1.2.1). Returns the caller's rights. */
async function authorizeFile(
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
function orAnyRight(mask: number): number {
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
    { next: "an operator can change that with holdfast shares set, --users and --writers" },
  );
}

/** The shares that a client is shown. Without its `ingress`, one that is served to some clients only is left out. */
export function listedShares(
  core: NodeCore,
  identity: Identity,
  ingress: Ingress = { address: "", encrypted: false },
): string[] {
  return [...core.options.shares.keys()].filter(
    (share) => core.rightOf(identity, share) !== "none" && core.exposureOf(share).isListed(ingress),
  );
}

function unknownShare(core: NodeCore, identity: Identity, share: string): HoldfastError {
  const own = listedShares(core, identity);
  return new HoldfastError(ErrorCode.UNKNOWN_SHARE, `no share ${JSON.stringify(share)} on ${core.node}`, {
    next: `use one of: ${own.join(", ")}`,
  });
}
