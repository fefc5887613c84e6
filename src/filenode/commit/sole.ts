import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { idKey } from "../ids.js";
import { retryUntilDecided } from "../sessions/endings.js";
import type { OpenHandle, OwnedSession } from "../sessions/sessions.js";
import { modeOf } from "./policy.js";

/** Responds to a recall. What is deferred for the handle precedes the release in its entry. */
export async function releaseSole(core: NodeCore, { id, sessionId }: v1.IHandleRecord): Promise<void> {
  const session = core.sessions.get(sessionId ?? 0);
  // Its next owner closes the handle.
  if (session === undefined) return;
  await retryUntilDecided(core, release(session, id));
}

/** Releases the session's own sole handle of a file in the entry of its next command, which would otherwise wait for a recall. */
export function releaseOwn(core: NodeCore, session: OwnedSession, share: string, fileId: string): void {
  const handle = core.files.find(share, fileId)?.sole;
  if (handle?.session !== session || modeOf(core, "release", handle) === "await") return;
  void core.deferFor(handle, release(session, handle.record.id));
}

/** Nothing is deferred for the handle from now on. Returns the command that tells the state. */
function release(session: OwnedSession, id: Uint8Array | null | undefined): v1.ICommand {
  session.handles.get(idKey(id))?.commitState.endSole();
  return { useHandle: { fence: session.fence(), handleId: id ?? null, release: true } };
}

/** Resolves when the state knows of a delete pending that was set through the handle. */
export async function deletePendingCommitted(
  core: NodeCore,
  { commitState, session }: OpenHandle,
): Promise<void> {
  if (commitState.mayDelete) await core.deferred.committed(session.id);
}
