/** A directory that is delete pending is empty, and stays so: otherwise its last close could not remove it (MS-FSA 2.1.5.1). */
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { fileOfStream, parentOf } from "../../wire/paths.js";
import { fail, type Tx } from "../tx.js";
import { closeAllPending } from "./closing.js";
import type { Step } from "./holders.js";
import { entriesChangedSince } from "./names.js";
import { recallDeleters } from "./sole.js";
import { isPendingElsewhere, openStreams } from "./streams.js";

/** What the directory above `path` has against that new name. */
export function mayAddName(tx: Tx, share: string, path: string): Step {
  const directory = parentOf(path);
  if (directory === "" || fileOfStream(path) !== null || !tx.has("deletePendingParents")) return null;
  closeAllPending(tx, markersOf(tx, share, directory));
  if (isDeletePending(tx, share, directory))
    return { refuse: fail(ErrorCode.DELETE_PENDING, `${share}:${directory} is marked for deletion`) };
  return recallDeleters(tx, share, directory);
}

/** The storage never judges the removal of a directory that stays open, so its caller's listing has to be up to date. */
export function noNewEntries(tx: Tx, effect: v1.IEffectRecord): Step {
  const [share, path, seen] = [effect.share ?? "", effect.path ?? "", effect.begunRevision ?? 0];
  if (seen === 0 || !tx.has("deletePendingParents")) return null;
  const isOpen = tx.store.handles.paths.at(share, path).length + openStreams(tx, share, path).length > 0;
  if (!isOpen || !entriesChangedSince(tx, share, path, seen)) return null;
  return { refuse: fail(ErrorCode.NOT_READY, `${share}:${path} changed meanwhile`, { retryAfterMs: 1 }) };
}

export function isDeletePending(tx: Tx, share: string, directory: string): boolean {
  return markersOf(tx, share, directory).length > 0 || isPendingElsewhere(tx, share, directory);
}

function markersOf(tx: Tx, share: string, directory: string) {
  return tx.store.handles.paths.at(share, directory).filter(({ holds, deleteSet }) => holds && deleteSet);
}
