import type { SessionRow } from "../tables/sessions.js";
import type { Tx } from "../tx.js";
import { closeHandle } from "./closing.js";
import { closesLater, type Doom } from "./doomed.js";
import { byHandleId } from "./order.js";

/** Closes what does not outlive the connection or server that has just ended. Costs nothing when all handles are persistent. */
export function closeFragile(tx: Tx, session: SessionRow, doom: Doom): void {
  if (session.fragile === 0 || closesLater(tx, session, session.fragile, doom)) return;
  const doomed = [...session.handles].filter((handle) => handle.isOpen && !doom.survives(tx.store, handle));
  for (const handle of doomed.sort(byHandleId)) closeHandle(tx, handle, doom.reason, doom.text);
}
