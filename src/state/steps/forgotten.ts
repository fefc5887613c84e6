import type { v1 } from "../../wire/index.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { Tx } from "../tx.js";
import { closeHandle } from "./closing.js";

// A handle that its client has not reclaimed although it is back (semantics.md A9). That is a guess from the client's behavior,
// so the handle stays, and can be reclaimed, for as long as it is in nobody's way.

export const NOT_RECLAIMED = "its client came back and did not reclaim it";

/** Somebody waits for its lease, or has the file open and may meet its locks. */
export function isWanted(tx: Tx, handle: HandleRow): boolean {
  if (tx.store.leases.of(handle)?.r.breaking) return true;
  const others = tx.store.handles.onFile(handle.share, handle.path, handle.fileId);
  return handle.hasLocks && others.some(({ client }) => client !== handle.client);
}

/** From now on it is not protected against others. */
export function forget(tx: Tx, handle: HandleRow): v1.ICommandResult {
  handle.forgotten = true;
  tx.touchHandle(handle);
  return { close: {} };
}

/** Closes a handle that is in the way if it is forgotten. True: it was. */
export function closeForgotten(tx: Tx, handle: HandleRow): boolean {
  if (handle.forgotten) closeHandle(tx, handle, "broken", NOT_RECLAIMED);
  return handle.forgotten;
}
