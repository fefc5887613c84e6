/** A directory that is delete pending is empty, and stays so: otherwise its last close could not remove it (MS-FSA 2.1.5.1). */
import { ErrorCode } from "../../wire/errors.js";
import { fileOfStream, parentOf } from "../../wire/paths.js";
import { fail, type Tx } from "../tx.js";
import { closeAllPending } from "./closing.js";
import type { Step } from "./holders.js";
import { recallDeleters } from "./sole.js";
import { isPendingElsewhere } from "./streams.js";

/** What the directory above `path` has against that new name. */
export function mayAddName(tx: Tx, share: string, path: string): Step {
  const directory = parentOf(path);
  if (directory === "" || fileOfStream(path) !== null || !tx.has("deletePendingParents")) return null;
  closeAllPending(tx, markersOf(tx, share, directory));
  if (isDeletePending(tx, share, directory))
    return { refuse: fail(ErrorCode.DELETE_PENDING, `${share}:${directory} is marked for deletion`) };
  return recallDeleters(tx, share, directory);
}

export function isDeletePending(tx: Tx, share: string, directory: string): boolean {
  return markersOf(tx, share, directory).length > 0 || isPendingElsewhere(tx, share, directory);
}

function markersOf(tx: Tx, share: string, directory: string) {
  return tx.store.handles.paths.at(share, directory).filter(({ holds, deleteSet }) => holds && deleteSet);
}
