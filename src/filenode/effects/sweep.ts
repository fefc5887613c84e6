import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { isRemoved, REMOVED } from "../../wire/paths.js";
import type { NodeCore } from "../core.js";
import { cleanLeftovers } from "./index.js";
import type { Vfs } from "../../vfs/api.js";
import { EFFECTS_DIRECTORY } from "../../vfs/paths.js";
import { removeDirectoryTree, removeIfThere } from "../../vfs/names.js";
import { allWorkspaces } from "./workspace.js";

/** Removes what effects and sessions of failed nodes left on the shares; several nodes may do it at once. */
export function sweep(core: NodeCore): void {
  // Side by side: a share that hangs must not keep the others full.
  const shares = [...core.options.shares.keys()];
  core.swept = Promise.all(shares.map((share) => core.sweeps.run(share, () => sweepOnce(core, share))));
}

// What cannot be swept now is swept after the next node failure or start.
async function sweepOnce(core: NodeCore, share: string): Promise<void> {
  const { coordinator, shares, untilActive } = core.options;
  if (untilActive) await untilActive(share);
  const vfs = shares.get(share);
  if (vfs === undefined) return;
  const pending = async <T>(what: (effect: v1.IEffectRecord) => T): Promise<ReadonlySet<T>> => {
    const result = await coordinator.query({ effects: {} });
    if (result.error) throw HoldfastError.fromDetail(result.error);
    return new Set((result.effects ?? []).map(what));
  };
  await cleanLeftovers(vfs, () => pending(({ id }) => id ?? 0)).catch(() => 0);
  await clearGone(vfs, () => pending(({ targetPath }) => targetPath ?? "")).catch(() => undefined);
  await clearRemoved(core, vfs, () => pending(({ id }) => id ?? 0)).catch(() => undefined);
  const isOver = async (sessionId: number) => {
    const result = await coordinator.query({ sessionId });
    return result.error?.code === ErrorCode.UNKNOWN_SESSION;
  };
  await core.staging.sweep(share, isOver).catch(() => undefined);
}

/**
 * Removes the files that were kept for handles which the state no longer has, as after the restore of a snapshot. The outcome of an
 * effect gives its handles their hidden name, so the effects are asked for first.
 */
async function clearRemoved(
  core: NodeCore,
  vfs: Vfs,
  pendingNow: () => Promise<ReadonlySet<number>>,
): Promise<void> {
  if ((await vfs.stat(EFFECTS_DIRECTORY)) === null) return;
  const found: string[] = [];
  for await (const names of vfs.names(EFFECTS_DIRECTORY, { withRemoved: true }))
    found.push(...names.filter(isRemoved));
  if (found.length === 0) return;
  const pending = await pendingNow();
  const isInUse = async (path: string) => {
    // Several shares may have one directory.
    for (const { name } of core.options.cluster().shares) {
      const { error, handles } = await core.options.coordinator.query({ file: { share: name ?? "", path } });
      if (error) throw HoldfastError.fromDetail(error);
      if (handles?.length) return true;
    }
    return false;
  };
  for (const name of found) {
    const path = `${EFFECTS_DIRECTORY}/${name}`;
    if (!pending.has(Number(name.slice(REMOVED.length))) && !(await isInUse(path)))
      await removeIfThere(vfs, path);
  }
}

const GONE = "gone-";

/** Where a removed directory lies until its files are removed too: the same for each repeat of the call that removes it. */
export function goneName(sessionId: number, request: v1.IRequestId | Uint8Array): string {
  const call =
    request instanceof Uint8Array
      ? Buffer.from(request).toString("hex")
      : `${request.slot ?? 0}-${request.sequence ?? 0}`;
  return `${EFFECTS_DIRECTORY}/${GONE}${sessionId}-${call}`;
}

/**
 * Removes what removed directories have left. `pendingNow`: the new names of renames that may still be rolled
 * back.
 */
export async function clearGone(vfs: Vfs, pendingNow: () => Promise<ReadonlySet<string>>): Promise<void> {
  for (const workspace of await allWorkspaces(vfs)) await clearIn(workspace.vfs, pendingNow);
}

async function clearIn(vfs: Vfs, pendingNow: () => Promise<ReadonlySet<string>>): Promise<void> {
  const found: string[] = [];
  for await (const names of vfs.names(EFFECTS_DIRECTORY))
    for (const name of names) if (name.startsWith(GONE)) found.push(`${EFFECTS_DIRECTORY}/${name}`);
  if (found.length === 0) return;
  // Asked after the listing: a name is made only once its effect is committed.
  const pending = await pendingNow();
  for (const path of found) if (!pending.has(path)) await removeDirectoryTree(vfs, path);
}
