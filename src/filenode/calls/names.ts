import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { access } from "../../wire/access.js";
import type { Vfs, VfsStat } from "../../vfs/api.js";
import { isSpecial } from "../../vfs/special-files.js";
import type { NodeCore } from "../core.js";
import { aclsIn, modesIn } from "../authorize.js";
import type { Named, Resolved, Wanted } from "../resolution.js";
import { resolve } from "../resolve.js";
import { sameEntry } from "../effects/same-entry.js";
import { baseName, parentOf } from "../../vfs/paths.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { type Call, handleOf, needPosix, onHandle, type Reply } from "./call.js";
import { type EffectRequest, effectCall, throughHandle } from "./effect.js";
import { closeLeftHandles, closeOrphans, inWayOfName } from "./orphans.js";
import { labelsOfNew } from "./posix-change.js";
import { stagedFiles } from "./staged-files.js";
import { MAKES_DIRECTORY, stagedId } from "./put.js";
import { fileOfStream, isRemoved } from "../../wire/paths.js";
import { hasOpenFilesBelow } from "../../wire/stored-texts.js";
import { atPath } from "../files/locate.js";
import { quoted } from "../../wire/shell.js";
import { checkStillRemovable, isKeptByReadOnly, labelsFor } from "./modes.js";

export const DELETES: Wanted = { use: "write", access: access.delete, allowsStream: true, isForName: true };

/** Renames what a handle has open, or what a path names. */
export function renameCall(core: NodeCore, call: Call, request: v1.IRenameRequest): Promise<Reply> {
  const newName = newNameOf(core, call, request);
  if (request.handle) {
    const handle = handleOf(call.session, request.handle);
    return onHandle(core, call, handle, "rename", () =>
      effectCall(core, call, async (seenRevision) => {
        await checkStillRemovable(core, call, handle, request.targetPath ?? "");
        return {
          kind: v1.EffectKind.EFFECT_RENAME,
          ...throughHandle(handle),
          directory: handle.record.directory ?? false,
          seenRevision,
          ...(await newNameFor(core, call, handle, newName)),
        };
      }),
    );
  }
  return renameByPath(core, call, request, newName);
}

async function renameByPath(
  core: NodeCore,
  call: Call,
  request: v1.IRenameRequest,
  newName: ReturnType<typeof newNameOf>,
): Promise<Reply> {
  let renamedFileId = "";
  const reply = await byPath(core, call, request, DELETES, async ({ vfs, share, path, stat, parentStat }) => {
    const source = existing({ path, stat });
    if (request.closeMyOrphans) await closeLeftHandles(core, call, share, source.fileId);
    renamedFileId = source.directory ? "" : source.fileId;
    const target = await newName({
      vfs,
      share,
      path,
      parentStat,
      fileId: source.fileId,
      directory: source.directory,
      special: isSpecial(source),
    });
    return {
      kind: v1.EffectKind.EFFECT_RENAME,
      share,
      path,
      fileId: source.fileId,
      directory: source.directory,
      ...target,
      ...(target.asked ? { asked: { ...target.asked, path: request.path ?? "" } } : {}),
    };
  });
  // A replay may have found another file at the old name.
  return call.expected && !call.replay && renamedFileId !== "" ? { done: { renamedFileId } } : reply;
}

/** Gives a second name to an open file, or in a POSIX session to what a path names. */
export function linkCall(core: NodeCore, call: Call, request: v1.ILinkRequest): Promise<Reply> {
  if (!request.handle && request.path) return linkByPath(core, call, request);
  const handle = handleOf(call.session, request.handle);
  if (fileOfStream(handle.path) !== null)
    throw new HoldfastError(ErrorCode.INVALID_PARAMETER, `${handle.path}: a stream has no hard links`);
  const newName = newNameOf(core, call, request, true);
  return onHandle(core, call, handle, "link", () =>
    effectCall(core, call, async (seenRevision) => ({
      kind: v1.EffectKind.EFFECT_LINK,
      ...throughHandle(handle),
      seenRevision,
      ...(await newNameFor(core, call, handle, newName)),
    })),
  );
}

/** As through a handle, it is for those who may write the file. Modes have a rule of their own. */
function linkByPath(core: NodeCore, call: Call, request: v1.ILinkRequest): Promise<Reply> {
  needPosix(call.session, "a link by path");
  const newName = newNameOf(core, call, request, true);
  return byPath(
    core,
    call,
    request,
    { use: "write", access: core.aclMode(request.share ?? "") === "modes" ? 0 : access.writeData },
    async ({ vfs, share, path, stat }) => {
      const { fileId, directory } = existing({ path, stat });
      if (directory)
        throw new HoldfastError(ErrorCode.FILE_IS_A_DIRECTORY, `${path}: a directory has one name only`);
      const target = await newName({ vfs, share, path, fileId, directory, special: isSpecial(stat) });
      return { kind: v1.EffectKind.EFFECT_LINK, share, path, fileId, ...target };
    },
  );
}

type NewName = Pick<
  EffectRequest,
  "vfs" | "targetPath" | "targetFileId" | "replace" | "asked" | "descriptor"
>;

/** For a handle, after closing the orphaned handles that block it. */
async function newNameFor(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  newName: ReturnType<typeof newNameOf>,
): Promise<NewName> {
  const { vfs, share, record } = handle;
  const source = { vfs, share, fileId: record.fileId ?? "", directory: !!record.directory };
  const resolveName = () =>
    newName({ path: handle.path, ...source }, (use) =>
      atPath(core, handle, (path) => use({ path, ...source })),
    );
  const name = await resolveName();
  const replaced = name.replace ? (name.targetPath ?? "") : null;
  return (await closeOrphans(core, call, inWayOfName(handle, replaced))) ? resolveName() : name;
}

/** The file that gets a new name. */
interface Source extends Pick<Resolved, "vfs" | "share" | "path" | "parentStat"> {
  readonly fileId: string;
  readonly directory: boolean;
  /** It has no descriptor of its own. */
  readonly special?: boolean;
}

/** Runs `use` with the source where it is now. */
type Locating = (use: (source: Source) => Promise<NewName>) => Promise<NewName>;

/** The part of an effect request that describes the new name, which is resolved again for each attempt. */
function newNameOf(
  core: NodeCore,
  call: Call,
  request: { targetPath?: string | null; replace?: boolean | null; ignoreCase?: boolean | null },
  isLink = false,
): (source: Source, located?: Locating) => Promise<NewName> {
  const asked = request.targetPath ?? "";
  const replace = request.replace ?? false;
  const resolveTarget = (source: Source) => {
    const named = { share: source.share, path: asked, ignoreCase: request.ignoreCase };
    const creates = source.directory ? "directory" : "file";
    const wanted = {
      use: "write",
      allowsStream: fileOfStream(source.path) !== null,
      access: replace ? access.delete : 0,
      creates,
      replaces: true,
      isTarget: true,
      isForName: true,
    } as const;
    return resolve(core, call, named, wanted, source);
  };
  const describe = async (source: Source, { vfs, path, stat, permissions }: Resolved) => {
    if (isRemoved(source.path))
      throw new HoldfastError(ErrorCode.OBJECT_NAME_NOT_FOUND, "the file was removed");
    if (fileOfStream(path) !== fileOfStream(source.path))
      throw new HoldfastError(ErrorCode.INVALID_PARAMETER, `${source.path}: a stream stays with its file`);
    // A case variant of its own name is a new name.
    const targetPath = path === source.path ? path.slice(0, -baseName(path).length) + baseName(asked) : path;
    const target = targetPath === path ? stat : await vfs.stat(targetPath);
    if (replace && target !== null && core.featuresOf(source.share).followSymlinks) {
      if ((await vfs.stat(source.path))?.link?.target === targetPath)
        throw new HoldfastError(
          ErrorCode.ACCESS_DENIED,
          `${source.path} is a symbolic link to ${targetPath}, which it would destroy`,
        );
    }
    if (permissions !== null) await modesIn(permissions)?.checkNewName(source, targetPath, isLink);
    const idOf = (stat: VfsStat) =>
      call.session.record.posix
        ? posixTargetOf({ vfs, share: source.share, path: targetPath, permissions }, source, stat, replace)
        : targetOf(vfs, source, targetPath, stat, replace);
    const targetFileId = target === null ? "" : await idOf(target);
    const leaves = !source.special && parentOf(targetPath) !== parentOf(source.path);
    return {
      vfs,
      descriptor: leaves ? await aclsIn(permissions)?.attributeIfInherited(source) : null,
      targetPath,
      targetFileId,
      replace,
      ...(request.ignoreCase ? { asked: { targetPath: asked } } : {}),
    };
  };
  return async (source, located) => {
    const target = await resolveTarget(source);
    // A free name on a share without ACLs is the same wherever the file is now.
    const isPlain = target.stat === null && target.permissions === null && fileOfStream(source.path) === null;
    return isPlain || !located ? describe(source, target) : located((now) => describe(now, target));
  };
}

/**
 * The file at the new name; empty: none. On case-insensitive storage a case variant of the old name is none.
 * A directory or a read-only file is not replaced (MS-FSA 2.1.5.15.12).
 */
async function targetOf(
  vfs: Vfs,
  { path, fileId, directory }: Source,
  targetPath: string,
  target: VfsStat,
  replace: boolean,
): Promise<string> {
  if (target.fileId === fileId) return (await sameEntry(vfs, path, targetPath)) ? "" : fileId;
  if (replace && (target.directory || target.readOnly))
    throw new HoldfastError(
      // Linux makes EEXIST of it, by which programs that publish a directory know that another was first.
      directory && target.directory ? ErrorCode.OBJECT_NAME_COLLISION : ErrorCode.ACCESS_DENIED,
      `${targetPath} is ${target.directory ? "a directory" : "read-only"}, which is not replaced`,
      { next: target.directory ? "remove it first" : "make it writable or remove it first" },
    );
  return target.fileId;
}

/** The same as for rename(2): a file replaces a file, read-only or not, and a directory an empty directory. */
async function posixTargetOf(
  at: Place,
  { path, fileId, directory }: Source,
  target: VfsStat,
  replace: boolean,
): Promise<string> {
  if (!replace) return target.fileId;
  if (target.fileId === fileId) return (await sameEntry(at.vfs, path, at.path)) ? "" : fileId;
  await checkMayGo(at, target, directory).catch((error: unknown) => {
    // The state rejects what was seen of a target that has gone since, and the call begins again.
    if (HoldfastError.from(error).code !== ErrorCode.OBJECT_NAME_NOT_FOUND) throw error;
  });
  return target.fileId;
}

/**
 * Deletes a file or an empty directory; one that others have open and share for deletion goes with its last
 * handle.
 */
export function removeCall(core: NodeCore, call: Call, request: v1.IRemoveRequest): Promise<Reply> {
  let found = { share: "", path: "" };
  return byPath(core, call, request, DELETES, async (resolved) => {
    const { share, path } = (found = resolved);
    const there = existing(resolved);
    await checkMayGo(resolved, there, request.directory ?? false);
    return {
      kind: v1.EffectKind.EFFECT_DELETE,
      share,
      path,
      fileId: there.fileId,
      directory: request.directory ?? false,
    };
  }).catch((error: unknown) => {
    // Another client has created a file there since the listing, and has it open.
    const isFilled = hasOpenFilesBelow(HoldfastError.from(error), found.share, found.path);
    throw isFilled ? notEmpty(found.path) : error;
  });
}

const notEmpty = (path: string) =>
  new HoldfastError(ErrorCode.DIRECTORY_NOT_EMPTY, `${path}: the directory is not empty`);

type Place = Pick<Resolved, "vfs" | "share" | "path" | "permissions">;

/** `checkRemovable`, whose error names some of a directory's content: an ACL may hide that. */
function checkMayGo(
  { vfs, share, path, permissions }: Place,
  stat: VfsStat,
  directory: boolean,
): Promise<void> {
  return checkRemovable({ vfs, share, path, permissions }, stat, directory).catch((error: unknown) => {
    if (permissions === null || HoldfastError.from(error).code !== ErrorCode.DIRECTORY_NOT_EMPTY)
      throw errorOfListing(path, error);
    throw notEmpty(path);
  });
}

/** A directory that cannot be found for its listing was removed by another client since its stat. Its parent is not missing. */
export function errorOfListing(path: string, error: unknown): unknown {
  return HoldfastError.from(error).code === ErrorCode.OBJECT_PATH_NOT_FOUND ? noSuchName(path) : error;
}

/** Names listed in the error for a directory that is not empty. */
const HELD_SHOWN = 3;

/** `withContent`: a directory need not be empty. */
export async function checkRemovable(
  { vfs, share, path, permissions }: Place,
  stat: VfsStat,
  wantDirectory: boolean,
  withContent = false,
): Promise<void> {
  if (stat.directory !== wantDirectory)
    throw new HoldfastError(
      stat.directory ? ErrorCode.FILE_IS_A_DIRECTORY : ErrorCode.NOT_A_DIRECTORY,
      `${path}: it is a ${stat.directory ? "directory" : "file"}`,
    );
  // In a POSIX session the mode of a file says nothing about its name.
  if (stat.posix === undefined && (await isKeptByReadOnly({ permissions, path, stat })))
    throw new HoldfastError(ErrorCode.CANNOT_DELETE, `${path}: it is read-only`, {
      next: `holdfast files attrib --writable ${quoted(`${share}:/${path}`)}`,
    });
  if (!stat.directory || withContent) return;
  const held = await vfs.list(path, "", HELD_SHOWN);
  const hidden = held.names.length > 0 ? [] : await vfs.unlisted(path);
  if (held.names.length === 0 && hidden.length === 0) return;
  const shown = held.names.length > 0 ? held.names.map((name) => JSON.stringify(name)) : hidden;
  throw new HoldfastError(
    ErrorCode.DIRECTORY_NOT_EMPTY,
    `${path}: the directory holds ${shown.join(", ")}${held.more ? " and more" : ""}`,
    hidden.length > 0 ? { next: "a share does not serve that: remove it on the storage itself" } : {},
  );
}

/** Creates a directory, with the files that were staged for it. */
export async function makeDirectoryCall(
  core: NodeCore,
  call: Call,
  request: v1.IMakeDirectoryRequest,
): Promise<Reply> {
  const staged = request.staged?.length ? stagedId(request.staged) : null;
  if (staged !== null) await core.staging.end(call.session, request.share ?? "", staged);
  return byPath(core, call, request, MAKES_DIRECTORY, async ({ vfs, share, path, stat, permissions }) => {
    if (stat !== null && !call.replay)
      throw new HoldfastError(ErrorCode.OBJECT_NAME_COLLISION, `${path}: already exists`);
    if (staged !== null && stat === null && call.trail !== undefined)
      call.trail.below = await stagedFiles(core, call, { vfs, share, path }, staged);
    return {
      kind: v1.EffectKind.EFFECT_MKDIR,
      share,
      path,
      directory: true,
      fileId: stat?.fileId ?? "",
      descriptor: await aclsIn(permissions)?.attributeOfCopy({ path, directory: true }, request.original),
      ...labelsOfNew(core, call, request),
      ...(staged === null ? {} : { description: staged }),
    };
  });
}

/** The file that a call removes or renames. */
export function existing({ path, stat }: Pick<Resolved, "path" | "stat">): VfsStat {
  if (stat === null) throw noSuchName(path);
  return stat;
}

function noSuchName(path: string): HoldfastError {
  return new HoldfastError(ErrorCode.OBJECT_NAME_NOT_FOUND, `${path}: no such file or directory`);
}

/** Runs an effect on a path, which is resolved again for each try. */
export function byPath(
  core: NodeCore,
  call: Call,
  request: Named & Pick<v1.IMakeDirectoryRequest, "parentLeaseKey" | "posix" | "original">,
  wanted: Wanted,
  prepare: (resolved: Resolved) => Promise<EffectRequest>,
): Promise<Reply> {
  return effectCall(core, call, async (seenRevision) => {
    const resolved = await resolve(core, call, request, wanted);
    const known = { vfs: resolved.vfs, ...(request.ignoreCase && { asked: { path: resolved.asked } }) };
    return Object.assign(known, await prepare(resolved), {
      labels: wanted.creates
        ? await labelsFor(core, call, resolved, wanted.creates === "directory", request)
        : null,
      parentKey: request.parentLeaseKey ?? null,
      seenRevision,
    });
  });
}
