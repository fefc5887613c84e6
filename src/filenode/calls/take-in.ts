/** The handles of a POSIX session come with it, and a node takes each in at its first use (semantics.md P1). */
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { takeHandle } from "../files/handles.js";
import { idKey } from "../ids.js";
import type { OwnedSession, SessionChannel } from "../sessions/sessions.js";
import { handleIdOf } from "./target.js";

/** The handle of this request, if it may be one that this node has yet to take in. */
export function handleToTakeIn(
  session: OwnedSession,
  channel: SessionChannel,
  request: v1.IFileRequest,
): Uint8Array | null {
  const id = session.record.posix && session.channels.has(channel) ? handleIdOf(request) : null;
  if (!id?.length) return null;
  const key = idKey(id);
  const isKnown = session.handles.has(key) || session.attributeHandles.has(key);
  return isKnown || channel.unloggedReads.has(key) ? null : id;
}

/** This node's copy of the state is enough: it has applied the session's connect. A handle that is not the session's stays unknown. */
export async function takeIn(core: NodeCore, session: OwnedSession, id: Uint8Array): Promise<void> {
  for (let tries = 0; tries < core.limits.observationTriesMax; tries++) {
    const { error, preview, revision } = await core.options.coordinator.query({
      stale: true,
      posixHandle: id,
    });
    if (error) throw HoldfastError.fromDetail(error);
    // An event has overtaken the response, and found no handle to act on.
    if ((revision ?? 0) < core.revision) continue;
    const open = preview?.open;
    if (open?.handle?.sessionId !== session.id || session.handles.has(idKey(id))) return;
    // The outcome of its create is still on its way.
    if (open.handle.state !== v1.HandleState.HANDLE_OPEN) break;
    return takeHandle(core, session, { open, revision: revision ?? 0 });
  }
  throw new HoldfastError(ErrorCode.NOT_READY, "the handle is not ready at this node yet", {
    retryAfterMs: 20,
  });
}
