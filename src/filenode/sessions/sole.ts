import { access } from "../../wire/access.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { idKey } from "../ids.js";
import { insist } from "./endings.js";
import type { OpenHandle, OwnedSession } from "./sessions.js";

/** True if a command on this handle can be deferred now (semantics.md C8). `own`: requests in doubt that are the caller's. */
export function mayDefer(core: NodeCore, handle: OpenHandle, own = 0): boolean {
  return (
    handle.sole && !handle.closed && handle.inDoubt <= own && core.deferred.hasCapacity(handle.session.id)
  );
}

/**
 * True if a failover may lose the first use of this handle (semantics.md C10). The state takes a handle that was never used for
 * one that has not written, and breaks no directory lease when it expires.
 */
export function mayDeferUse(core: NodeCore, handle: OpenHandle): boolean {
  if (handle.sole) return mayDefer(core, handle, 1);
  const { deferred } = core;
  const { id } = handle.session;
  if (!handle.respondsEarly || !deferred.hasCapacity(id)) return false;
  if ((handle.access & (access.writeData | access.appendData)) === 0) return true;
  // The two share an entry. If that is lost, the new owner commits the outcome after the last write, and breaks those leases.
  const outcome = deferred.commandsOf(id).find((each) => each.finishEffect?.effectId === handle.createdBy);
  return outcome !== undefined && deferred.isUnsent(outcome);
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
  await insist(core, release(session, id));
}

/** Releases the session's own sole handle of a file in the entry of its next command, which would otherwise wait for a recall. */
export function releaseOwn(core: NodeCore, session: OwnedSession, share: string, fileId: string): void {
  const handle = core.files.find(share, fileId)?.sole;
  if (handle?.session !== session || !mayDefer(core, handle)) return;
  core.deferFor(handle, release(session, handle.record.id)).catch(() => {});
}

/** Nothing is deferred for the handle from now on. Returns the command that tells the state. */
function release(session: OwnedSession, id: Uint8Array | null | undefined): v1.ICommand {
  const handle = session.handles.get(idKey(id));
  if (handle !== undefined) handle.sole = false;
  return { useHandle: { fence: session.fence(), handleId: id ?? null, release: true } };
}
