// Before locks were records, results and events listed the locks of a file: a file node of that time keeps a copy.

import type { v1 } from "../../wire/index.js";
import { EventKind } from "../events.js";
import { bytesOf } from "../ids.js";
import { otherNodesOn, preparingOn } from "../steps/file-locks.js";
import { byHandleId } from "../steps/order.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { Tx } from "../tx.js";

/** All locks on the file but those of `except`. */
function locksOn(tx: Tx, share: string, fileId: string, except: HandleRow | null): v1.IFileLock[] {
  const locks: v1.IFileLock[] = [];
  const handles = tx.store.handles.among(share, fileId).filter((other) => other !== except && other.hasLocks);
  for (const handle of handles.sort(byHandleId)) {
    const handleId = bytesOf(handle.id);
    for (const lock of handle.locks) locks.push({ handleId, ...lock.toRecord() });
  }
  return locks;
}

/** The locks of other handles, held or announced, for the result of an open. */
export function locksBeside(tx: Tx, handle: HandleRow): v1.IFileLock[] {
  if (tx.has("lockRecords")) return [];
  const { share, fileId } = handle;
  return [...locksOn(tx, share, fileId, handle), ...preparingOn(tx.store, share, fileId, handle)];
}

/** Tells every other node that has the file open which locks there are now. */
export function announceLocks(tx: Tx, handle: HandleRow): void {
  if (tx.has("lockRecords")) return;
  const nodes = otherNodesOn(tx, handle);
  if (nodes.length === 0) return;
  const fileLocks: v1.IFileLocks = {
    share: handle.share,
    fileId: handle.fileId,
    locks: locksOn(tx, handle.share, handle.fileId, null),
    preparing: preparingOn(tx.store, handle.share, handle.fileId, null),
  };
  for (const node of nodes)
    tx.emit(
      EventKind.fileLocks,
      node,
      `${handle.share}:${handle.path}: ${fileLocks.locks?.length ?? 0} locks`,
      {
        fileLocks,
      },
    );
}
