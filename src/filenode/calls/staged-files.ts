import { stagedName, statIfThere } from "../../vfs/names.js";
import type { NodeCore } from "../core.js";
import { counterparts, type Workspace, workspaceAt, workspacesOf } from "../effects/workspace.js";
import type { Caller, Resolved } from "../resolution.js";

/** For the audit log: the names of the files that were staged for a new directory, at this node or before a failover. */
export async function stagedFiles(
  core: NodeCore,
  { session }: Caller,
  { vfs, share, path }: Pick<Resolved, "vfs" | "share" | "path">,
  staged: Uint8Array,
): Promise<string[]> {
  const name = stagedName(session.id, staged);
  const namesIn = async (workspaces: readonly Workspace[]) => {
    for (const workspace of workspaces) {
      if (!(await statIfThere(workspace.vfs, name))?.directory) continue;
      const found: string[] = [];
      for await (const names of workspace.vfs.names(name)) for (const each of names) found.push(each);
      return found;
    }
    return null;
  };
  const { home } = core.workspacesIn(share);
  return (
    (await namesIn(await workspacesOf(vfs, path, home))) ??
    (await namesIn(await counterparts(workspaceAt(vfs, home)))) ??
    []
  );
}
