import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { idKey } from "../ids.js";
import { insist } from "./endings.js";
import type { OpenHandle } from "./sessions.js";

/** True if a command on this handle can be deferred now (semantics.md C8). `own`: requests in doubt that are the caller's. */
export function mayDefer(core: NodeCore, handle: OpenHandle, own = 0): boolean {
  return (
    handle.sole && !handle.closed && handle.inDoubt <= own && core.deferred.hasCapacity(handle.session.id)
  );
}

/** The record of a handle that was opened under a delegation, while it can still be changed (semantics.md C9). */
export function unsentUse(core: NodeCore, { delegated }: OpenHandle): v1.IUseDelegation | null {
  return delegated && core.deferred.isUnsent(delegated.command) ? delegated.command.useDelegation : null;
}

/** Responds to a recall. What is deferred for the handle precedes the release in its entry. */
export async function releaseSole(core: NodeCore, { id, sessionId }: v1.IHandleRecord): Promise<void> {
  const session = core.sessions.get(sessionId ?? 0);
  // Its next owner closes the handle.
  if (session === undefined) return;
  const handle = session.handles.get(idKey(id));
  if (handle !== undefined) handle.sole = false;
  await insist(core, { useHandle: { fence: session.fence(), handleId: id ?? null, release: true } });
}
