import { DirectoryRight } from "../../acl/rights.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs, VfsStat } from "../../vfs/api.js";
import type { NodeCore } from "../core.js";
import type { Caller, Resolved } from "../resolution.js";
import { unindex } from "../files/directory-index.js";
import { goneName } from "../effects/sweep.js";
import { ensureEffectsDirectory } from "../../vfs/names.js";
import { removeFromWorkspaces } from "../effects/workspace.js";
import { checkChangeable, checkDeletable, guardsFiles } from "../../vfs/permissions.js";
import { type Call, needPosix, type Reply } from "./call.js";
import { byPath, checkRemovable, DELETES, errorOfListing, existing } from "./names.js";
import { deniedBelow, eachEntry, isSubtree } from "./walk.js";

/**
 * Removes a directory with all that is in it, or nothing of it. One effect takes it out of the namespace; its files go from the
 * storage afterwards, without the log.
 */
export async function removeTreeCall(core: NodeCore, call: Call, request: v1.IRemoveRequest): Promise<Reply> {
  // The handles below would follow the rename, and lose their files.
  needPosix(call.session, "the removal of a tree", false);
  const targetPath = goneName(
    call.session.id,
    call.request === null ? core.options.runtime.random.bytes(8) : call.request,
  );
  let removed: { readonly vfs: Vfs; readonly path: string; readonly home: string } | undefined;
  const directories = new Map<string, string>();
  const reply = await byPath(core, call, request, DELETES, async (resolved) => {
    const { vfs, share, path } = resolved;
    const there = existing(resolved);
    await checkRemovable(resolved, there, true, true);
    const below: string[] = [];
    directories.set(path, there.fileId);
    const onEntry = (inside: string, { directory, fileId }: VfsStat) => {
      if (call.trail !== undefined) below.push(inside.slice(path.length + 1));
      if (directory) directories.set(inside, fileId);
    };
    if (isSubtree(there))
      await checkRemovableBelow(core, call, resolved, onEntry).catch((error: unknown) => {
        throw errorOfListing(path, error);
      });
    if (call.trail !== undefined) call.trail.below = below;
    await ensureEffectsDirectory(vfs);
    removed = { vfs, path, home: core.workspacesIn(share).home };
    return {
      kind: v1.EffectKind.EFFECT_RENAME,
      share,
      path,
      targetPath,
      fileId: there.fileId,
      directory: true,
    };
  });
  // What is left of it goes with the next sweep.
  if (removed !== undefined)
    void removeFromWorkspaces(removed.vfs, removed.path, targetPath, removed.home).catch(() => undefined);
  if (removed !== undefined) void unindexTree(removed.vfs, directories).catch(() => undefined);
  return reply;
}

/** By path, the top first. Nothing below a directory without an entry has one. */
async function unindexTree(vfs: Vfs, directories: ReadonlyMap<string, string>): Promise<void> {
  let isIndexed = false;
  for (const [path, fileId] of directories) {
    isIndexed = (await unindex(vfs, path, fileId)) || isIndexed;
    if (!isIndexed) return;
  }
}

/**
 * Throws unless the user may list and delete everything in a directory, and the storage will allow that. The error names only what
 * the user may list.
 */
export function checkRemovableBelow(
  core: NodeCore,
  caller: Caller,
  { vfs, share, path: top, permissions }: Resolved,
  onEntry?: (path: string, stat: VfsStat) => void,
): Promise<void> {
  const denied = () => deniedBelow(top, core.identityOf(caller.session).name, "delete");
  const rightsTo = async (path: string, directory: boolean) =>
    (await permissions?.rightsTo({ path, directory })) ?? access.all;
  const walk = async (path: string): Promise<void> => {
    const rights = await rightsTo(path, true);
    const mayList = (rights & DirectoryRight.list) !== 0;
    const [unserved] = await vfs.unlisted(path);
    if (unserved !== undefined) throw mayList ? holdsUnserved(path, unserved) : denied();
    // Unlike `statAll`, this tells who owns it.
    const directory = await vfs.stat(path);
    if (directory === null) return;
    let isChangeable: Promise<void> | undefined;
    await eachEntry(vfs, path, async (inside, stat) => {
      const mayDelete =
        rights & DirectoryRight.deleteChild || (await rightsTo(inside, stat.directory)) & access.delete;
      if (!mayList || !mayDelete) throw denied();
      await (isChangeable ??= checkChangeable(vfs, path, directory));
      await checkRemovable({ vfs, share, path: inside, permissions }, stat, stat.directory, true);
      if (guardsFiles(directory)) await checkDeletable(vfs, inside, (await vfs.stat(inside)) ?? stat);
      onEntry?.(inside, stat);
      if (isSubtree(stat)) await walk(inside);
    });
  };
  return walk(top).catch((error: unknown) => {
    const namesEntry = error instanceof HoldfastError && NAMES_ENTRY.has(error.code);
    if (!namesEntry || core.aclMode(share) !== "access-based") throw error;
    throw new HoldfastError(error.code, `${top}: something in it may not be deleted`, {
      next: "delete its entries one by one to see which",
    });
  });
}

const NAMES_ENTRY: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.ACCESS_DENIED,
  ErrorCode.CANNOT_DELETE,
  ErrorCode.DIRECTORY_NOT_EMPTY,
]);

function holdsUnserved(path: string, name: string): HoldfastError {
  return new HoldfastError(ErrorCode.DIRECTORY_NOT_EMPTY, `remove ${path}: the directory holds ${name}`, {
    next: "a share does not serve that: remove it on the storage itself",
  });
}
