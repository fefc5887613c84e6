/** One step of a walk over a tree in which clients go on working. */
import type { Vfs, VfsStat } from "../../vfs/api.js";
import { ABSENT } from "../../vfs/names.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";

/** Visits the entries of a directory, one at a time. What is removed or replaced meanwhile is left out. */
export async function eachEntry(
  vfs: Vfs,
  directory: string,
  visit: (path: string, stat: VfsStat) => Promise<void>,
): Promise<void> {
  for await (const names of vfs.names(directory)) {
    const stats = await vfs.statAll(directory, names);
    for (const [i, stat] of stats.entries())
      if (stat !== null)
        await visit(`${directory === "" ? "" : `${directory}/`}${names[i]}`, stat).catch(unlessGone);
  }
}

function unlessGone(error: unknown): void {
  if (!(error instanceof HoldfastError)) throw error;
  if (!ABSENT.has(error.code) && error.code !== ErrorCode.NOT_A_DIRECTORY) throw error;
}

/** True for a directory that belongs to the tree: the target of a symbolic link does not. */
export function isSubtree({ directory, link }: VfsStat): boolean {
  return directory && link === undefined;
}

/** It names nothing below `top`, which the user may not be allowed to list. */
export function deniedBelow(top: string, user: string, what: string): HoldfastError {
  return new HoldfastError(ErrorCode.ACCESS_DENIED, `/${top}: ${user} may not ${what} all of its content`, {
    next: "its owner or an administrator can change that with holdfast files acl",
  });
}
