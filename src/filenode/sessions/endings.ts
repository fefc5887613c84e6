import { sleep } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { outcomeClassOf } from "../effects/outcome.js";
import { idKey } from "../ids.js";
import type { OpenHandle, OwnedSession } from "./sessions.js";

const RETRY_MS = 100;

/**
 * The session's client continues in another session, which takes over its handles once this node reports that
 * the old one has drained (semantics.md D2). Its channels are dropped now, as if its connection had broken.
 */
export async function sessionEnding(core: NodeCore, event: v1.IEvent): Promise<void> {
  const record = event.session ?? {};
  if (!core.owns(record)) return;
  const id = record.id ?? 0;
  const connection = record.connection ?? 0;
  const session = core.sessions.get(id);
  // The client has connected again since. The new session asks again.
  if ((session?.record.connection ?? 0) > connection) return;
  if (session !== undefined) {
    session.connection = 0;
    session.notify({ closing: event.text ?? "another session takes its place" });
    session.channels.clear();
    for (const handle of session.handles.values()) handle.openFile.barrier.changed();
    await session.running.drained();
  }
  const fence = session?.fence() ?? {
    sessionId: id,
    epoch: record.epoch ?? 0,
    node: core.node,
    nodeIncarnation: record.ownerIncarnation ?? 0,
  };
  await retryUntilDecided(core, { disconnectSession: { fence, connection } });
}

/**
 * A session's login was revoked. Its client is disconnected at once. Its handles close once nothing of it
 * runs: a write that landed later would land in the file of the next client. Throws if the log does not
 * accept that now.
 */
export async function endRevoked(core: NodeCore, session: OwnedSession): Promise<void> {
  session.ending += 1;
  try {
    const channels = [...session.channels];
    session.channels.clear();
    for (const channel of channels) channel.notify({ id: 0, notice: { closing: "its login was revoked" } });
    for (const handle of session.handles.values()) handle.openFile.barrier.changed();
    await session.running.drained();
    await core.execute({ closeSession: { fence: session.fence() } });
  } finally {
    session.ending -= 1;
  }
}

/** An operator wants a handle closed: nothing begins on it any more, and when nothing runs this node closes it. */
export async function handleClosing(core: NodeCore, event: v1.IEvent): Promise<void> {
  const session = core.sessions.get(event.sessionId ?? 0);
  if (session === undefined) return;
  const handle = session.handles.get(idKey(event.handleId));
  if (handle?.forced) return;
  const command = { fence: session.fence(), handleId: event.handleId ?? null, forced: event.text ?? "" };
  if (handle === undefined) {
    // Its client has not reconnected it here, and will not.
    const key = idKey(event.handleId);
    session.closesInFlight.add(key);
    await retryUntilDecided(core, { closeHandle: command }).finally(() => session.closesInFlight.delete(key));
  } else await closeForced(core, handle, command);
}

async function closeForced(core: NodeCore, handle: OpenHandle, command: v1.ICloseHandle): Promise<void> {
  handle.forced = true;
  handle.closing += 1;
  handle.openFile.barrier.changed();
  try {
    await handle.running.drained();
    await retryUntilDecided(core, { closeHandle: { ...command, unmodified: handle.unmodified } });
  } finally {
    handle.closing -= 1;
    handle.forced = false;
  }
}

/** Executes a command until its outcome is known: others wait for it, and no client repeats it. */
export async function retryUntilDecided(core: NodeCore, command: v1.ICommand): Promise<void> {
  while (!core.stopping) {
    try {
      await core.execute(command);
      return;
    } catch (error) {
      if (outcomeClassOf(error) !== "again" && !LATER.has(HoldfastError.from(error).code)) return;
    }
    await sleep(core.options.runtime.scheduler, RETRY_MS);
  }
}

/** Transient rejections. */
const LATER: ReadonlySet<ErrorCode> = new Set([ErrorCode.NOT_READY, ErrorCode.FROZEN]);
