import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { NodeCore } from "../core.js";
import type { TailHold } from "../files/file-tail.js";
import type { OpenFile } from "../files/open-file.js";
import { refuseWhileFrozen } from "../sessions/release.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { type Call, refuseWhileEnding, executeToEnd } from "./call.js";

/**
 * Runs a call that appends to, truncates or overwrites a file, while no plain write of this node goes beyond where it does so.
 * What the call came to may be unknown here in the end; then the next write asks the state.
 */
export async function holdingTail<T>(
  core: NodeCore,
  call: Call,
  share: string,
  fileId: string,
  use: (file: OpenFile, hold: TailHold) => Promise<T>,
): Promise<T> {
  const file = core.files.take(share, fileId);
  const hold = file.tail.hold(() => call.parkedId !== 0);
  call.onParked = () => file.tail.changed();
  try {
    const result = await use(file, hold);
    file.tail.release(hold);
    return result;
  } catch (error) {
    file.tail.doubt(hold);
    throw error;
  } finally {
    core.files.give(file);
  }
}

/** Closes the file from 0 on again and waits for the writes that are in flight: what is seen then stays as it is. */
export async function closeWhole(file: OpenFile, hold: TailHold): Promise<void> {
  file.tail.narrow(hold, 0);
  await file.writesEnded(0);
}

/**
 * Resolves when a write may go beyond `end` - 1: at once, unless an append or a truncate of the file has no outcome yet. True:
 * the state has let it go, and has broken the leases of others.
 */
export async function untilTailOpen(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  end: number,
): Promise<boolean> {
  const { tail } = handle.openFile;
  for (let allowed = false; ; ) {
    const closed = tail.against(end, allowed);
    if (closed === null) return allowed;
    allowed = false;
    if (closed === "here") await tail.change();
    else {
      const fence = call.session.fence();
      const handleId = handle.record.id ?? null;
      await executeToEnd(
        core,
        call,
        { breakLeases: { fence, handleId, operation: "write", end } },
        ({ effect }) => {
          handle.openFile.leasesBroken(handle.record.leaseKey);
          tail.opened(effect?.tailClosed ? (effect.tailFrom ?? 0) : null);
        },
      );
      allowed = true;
    }
    stillWanted(core, call, handle);
  }
}

/**
 * Throws when a call that has waited must not go on. While it was parked it did not count as running: what waits for
 * the end of all that runs, to connect the client again, to give the session away, or to close it or the handle, did not
 * wait for it. Each of them takes the channels away, freezes the session, or marks it or the handle before it looks, so
 * what passes here is waited for again.
 */
export function stillWanted(core: NodeCore, call: Call, handle: OpenHandle): void {
  core.admit(call.session);
  refuseWhileFrozen(core, call.session);
  if (call.wasApart) refuseWhileEnding(call.session);
  if (!call.session.channels.has(call.channel))
    throw new HoldfastError(
      ErrorCode.CANCELLED,
      `${handle.path}: the connection by which the write came is gone`,
    );
  if (handle.closed || (call.wasApart && handle.closing > 0))
    throw new HoldfastError(
      ErrorCode.FILE_CLOSED,
      `${handle.path}: the handle was closed while the write waited`,
    );
  if (call.cancelled) throw new HoldfastError(ErrorCode.CANCELLED, "cancelled by the client");
}
