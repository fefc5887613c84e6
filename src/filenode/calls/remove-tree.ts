import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs } from "../../vfs/api.js";
import type { NodeCore } from "../core.js";
import { goneName } from "../effects/sweep.js";
import { ensureEffectsDirectory } from "../../vfs/names.js";
import { removeFromWorkspaces } from "../effects/workspace.js";
import { checkChangeable, checkDeletable, guardsFiles } from "../../vfs/permissions.js";
import type { Call, Reply } from "./call.js";
import { byPath, checkRemovable, DELETES, existing } from "./names.js";

/**
 * Removes a directory with all that is in it, or nothing of it. One effect takes it out of the namespace; its files go from the
 * storage afterwards, without the log.
 */
export async function removeTreeCall(core: NodeCore, call: Call, request: v1.IRemoveRequest): Promise<Reply> {
  const targetPath = goneName(
    call.session.id,
    call.request === null ? core.options.runtime.random.bytes(8) : call.request,
  );
  let removed: { readonly vfs: Vfs; readonly path: string; readonly home: string } | undefined;
  const reply = await byPath(
    core,
    call,
    request,
    DELETES,
    async ({ vfs, share, path, stat, permissions }) => {
      const there = existing(call, path, stat);
      if (there !== null) {
        await checkRemovable(vfs, share, path, there, true, true);
        await permissions?.checkDeletingBelow(path);
        await checkBelow(vfs, share, path);
      }
      await ensureEffectsDirectory(vfs);
      removed = { vfs, path, home: core.workspacesIn(share).home };
      return {
        kind: v1.EffectKind.EFFECT_RENAME,
        share,
        path,
        targetPath,
        fileId: there?.fileId ?? "",
        directory: true,
      };
    },
  );
  // What is left of it goes with the next sweep.
  if (removed !== undefined)
    void removeFromWorkspaces(removed.vfs, removed.path, targetPath, removed.home).catch(() => undefined);
  return reply;
}

/** Throws if a file may not be removed, or the tree holds something that no share serves. */
async function checkBelow(vfs: Vfs, share: string, path: string): Promise<void> {
  const [hidden] = await vfs.unlisted(path);
  if (hidden !== undefined)
    throw new HoldfastError(ErrorCode.DIRECTORY_NOT_EMPTY, `remove ${path}: the directory holds ${hidden}`, {
      next: "a share does not serve that: remove it on the storage itself",
    });
  // Unlike `statAll`, this tells who owns it.
  const directory = await vfs.stat(path);
  if (directory === null) return;
  for await (const names of vfs.names(path)) {
    if (names.length > 0) await checkChangeable(vfs, path, directory);
    const stats = await vfs.statAll(path, names);
    for (const [i, stat] of stats.entries()) {
      if (stat === null) continue;
      const inside = `${path}/${names[i]}`;
      await checkRemovable(vfs, share, inside, stat, stat.directory, true);
      if (guardsFiles(directory)) await checkDeletable(vfs, inside, (await vfs.stat(inside)) ?? stat);
      if (stat.directory) await checkBelow(vfs, share, inside);
    }
  }
}
