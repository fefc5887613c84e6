import type { SessionRow } from "../tables/sessions.js";
import type { Tx } from "../tx.js";
import { closeHandle } from "./closing.js";
import { closesLater, type BulkClose } from "./bulk-close.js";
import { byHandleId } from "./order.js";

/** Closes what does not outlive the connection or server that has just ended. Costs nothing when all handles are persistent. */
export function closeFragile(tx: Tx, session: SessionRow, bulkClose: BulkClose): void {
  if (session.fragile === 0 || closesLater(tx, session, session.fragile, bulkClose)) return;
  const toClose = [...session.handles].filter(
    (handle) => handle.isOpen && !bulkClose.survives(tx.store, handle),
  );
  for (const handle of toClose.sort(byHandleId)) closeHandle(tx, handle, bulkClose.reason, bulkClose.text);
}
