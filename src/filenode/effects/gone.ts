import type { v1 } from "../../wire/index.js";
import type { Vfs } from "../../vfs/api.js";
import { EFFECTS_FOLDER } from "../../vfs/paths.js";
import { removeFolder } from "../../vfs/names.js";
import { allWorkspaces } from "./workspace.js";

const GONE = "gone-";

/** Where a removed directory lies until its files are removed too: the same for each repeat of the call that removes it. */
export function goneName(sessionId: number, request: v1.IRequestId | Uint8Array): string {
  const call =
    request instanceof Uint8Array
      ? Buffer.from(request).toString("hex")
      : `${request.slot ?? 0}-${request.sequence ?? 0}`;
  return `${EFFECTS_FOLDER}/${GONE}${sessionId}-${call}`;
}

/** Removes what removed directories have left. `pendingNow`: the new names of renames that may still be taken back. */
export async function clearGone(vfs: Vfs, pendingNow: () => Promise<ReadonlySet<string>>): Promise<void> {
  for (const workspace of await allWorkspaces(vfs)) await clearIn(workspace.vfs, pendingNow);
}

async function clearIn(vfs: Vfs, pendingNow: () => Promise<ReadonlySet<string>>): Promise<void> {
  const found: string[] = [];
  for await (const names of vfs.names(EFFECTS_FOLDER))
    for (const name of names) if (name.startsWith(GONE)) found.push(`${EFFECTS_FOLDER}/${name}`);
  if (found.length === 0) return;
  // Asked after the listing: a name is made only once its effect is committed.
  const pending = await pendingNow();
  for (const path of found) if (!pending.has(path)) await removeFolder(vfs, path);
}
