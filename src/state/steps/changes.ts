import { EventKind } from "../events.js";
import { type Id, idOf } from "../ids.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { EffectRow } from "../tables/records.js";
import type { Tx } from "../tx.js";

/** The directory's lease that a handle's own lease names as its client's; empty: none (semantics.md F3). */
export function parentKeyOf(tx: Tx, handle: HandleRow): Id {
  return idOf(tx.store.leases.of(handle)?.r.parentKey);
}

/** The file of a handle was changed through it. */
export function noteChanged(tx: Tx, handle: HandleRow): void {
  const { share, path, client } = handle;
  tx.changed.push({ share, path, client, parentKey: parentKeyOf(tx, handle) });
}

/** An effect has changed what listings of the directory above `path` show. */
export function noteChangedBy(tx: Tx, effect: EffectRow, path: string): void {
  const { share, sessionId, parentKey } = effect.r;
  const client = tx.store.sessions.byId.get(sessionId)?.client ?? "";
  tx.changed.push({ share, path, client, parentKey: idOf(parentKey) });
}

/** The client that has asked for the delete which this handle carries. */
export function deleterOf(handle: HandleRow): Id {
  return handle.extras?.deleterGuid || handle.client;
}

/** A replay without a request id succeeds only for the client that has asked for the delete (semantics.md B7). */
export function noteDeleter(tx: Tx, handle: HandleRow, deleter: Id): void {
  if (tx.has("deleters") && deleter !== deleterOf(handle)) handle.more().deleterGuid = deleter;
}

/** The file goes with its last handle. A client that has a directory open only to hear of changes is told, and may close it. */
export function markDeleted(tx: Tx, handle: HandleRow, deleter: Id): void {
  handle.deleteSet = true;
  noteDeleter(tx, handle, deleter);
  tx.touchHandle(handle);
  if (!handle.directory || !tx.has("deletePendingEvents")) return;
  tx.emitHandle(EventKind.folderGoes, "", handle, `${handle.share}:${handle.path} is marked for deletion`);
}

/**
 * Hands a pending delete to another handle of the file. Unless that handle names the same directory lease as the deleter, its client
 * does not know that its close deletes the file, so its directory lease is no longer exempt from the break.
 */
export function passDelete(tx: Tx, heir: HandleRow, deleter: Id, deleterParentKey: Id): void {
  markDeleted(tx, heir, deleter);
  const lease = tx.store.leases.of(heir);
  if (
    !tx.has("fsaDirectoryLeases") ||
    !lease?.r.parentKey.length ||
    idOf(lease.r.parentKey) === deleterParentKey
  )
    return;
  lease.r.parentKey = new Uint8Array(0);
  tx.store.touch(lease);
}
