/** The step of `resolve()` for clients that know files by id (semantics.md P8). */
import type { OpenDirectory, StatOptions, Vfs, VfsStat } from "../../vfs/api.js";
import { openDirectory } from "../../vfs/directory.js";
import { ABSENT } from "../../vfs/names.js";
import { errnoOf } from "../../wire/errno.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { parentOf } from "../../wire/paths.js";
import type { Find } from "./lookup.js";

/** The ids of a file and of its directory; empty: any. */
export interface Expected {
  readonly fileId: string;
  readonly directoryId: string;
}

/** Stats a directory that is open in `vfs`. */
export type StatParent = (vfs: Vfs, path: string) => Promise<VfsStat | null> | VfsStat;

/** The directory that is checked is the one that stays open, whatever is renamed meanwhile. */
export function findingExpected(
  vfs: Vfs,
  { fileId, directoryId }: Expected,
  statParent: StatParent,
  options?: StatOptions,
): Find {
  return async (path) => {
    let parent: OpenDirectory | undefined;
    let isExpected = true;
    try {
      parent = await openDirectory(vfs, parentOf(path));
      const parentStat = directoryId === "" ? null : await statParent(parent.vfs, parentOf(path));
      if (directoryId !== "" && directoryId !== parentStat?.fileId) throw staleFileId(directoryId);
      isExpected = fileId !== "";
      const stat = await parent.vfs.stat(path, options);
      if (isExpected && stat?.fileId !== fileId) throw staleFileId(fileId);
      return { path, stat, parent, parentStat: parentStat ?? undefined };
    } catch (error) {
      parent?.close();
      throw isExpected && isElsewhere(error) ? staleFileId(fileId || directoryId) : error;
    }
  };
}

/** The path leads to nothing, through a symbolic link, or to what a share does not serve. */
export function isElsewhere(error: unknown): boolean {
  if (!(error instanceof HoldfastError)) return false;
  return ABSENT.has(error.code) || (error.code === ErrorCode.ACCESS_DENIED && errnoOf(error.cause) === "");
}

export function orIfMoved(error: unknown): null {
  if (isElsewhere(error)) return null;
  throw error;
}

export function staleFileId(fileId: string): HoldfastError {
  const id = JSON.stringify(fileId.slice(0, 80));
  return new HoldfastError(ErrorCode.STALE_FILE_ID, `the file with the id ${id} was moved or removed`, {
    next: "look it up by its name again",
  });
}
