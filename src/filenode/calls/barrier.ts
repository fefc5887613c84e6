import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { NodeCore } from "../core.js";
import type { BarrierHold } from "../files/write-barrier.js";
import type { OpenFile } from "../files/open-file.js";
import { rejectWhileFrozen } from "../sessions/release.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { type Call, rejectWhileEnding, executeToEnd } from "./call.js";

/**
 * Runs a call that appends to, truncates or overwrites a file, behind a write barrier at this node. If the
 * call's outcome is unknown here in the end, the next write asks the state.
 */
export async function withWriteBarrier<T>(
  core: NodeCore,
  call: Call,
  share: string,
  fileId: string,
  use: (file: OpenFile, hold: BarrierHold) => Promise<T>,
): Promise<T> {
  const file = core.files.take(share, fileId);
  const hold = file.barrier.hold(() => call.parkedId !== 0);
  call.onParked = () => file.barrier.changed();
  try {
    const result = await use(file, hold);
    file.barrier.release(hold);
    return result;
  } catch (error) {
    file.barrier.doubt(hold);
    throw error;
  } finally {
    core.files.give(file);
  }
}

/** Moves the barrier back to 0 and drains the writes in flight, so that a following stat stays valid. */
export async function blockAllWrites(file: OpenFile, hold: BarrierHold): Promise<void> {
  file.barrier.narrow(hold, 0);
  await file.writesEnded(0);
}

/**
 * Resolves when a write may go beyond `end` - 1: at once, unless an append or a truncate of the file has no
 * outcome yet. True: the state has admitted it, and has broken the leases of others.
 */
export async function untilBarrierLifted(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  end: number,
): Promise<boolean> {
  const { barrier } = handle.openFile;
  for (let allowed = false; ; ) {
    const closed = barrier.against(end, allowed);
    if (closed === null) return allowed;
    allowed = false;
    if (closed === "here") await barrier.change();
    else {
      const fence = call.session.fence();
      const handleId = handle.record.id ?? null;
      await executeToEnd(
        core,
        call,
        { breakLeases: { fence, handleId, operation: "write", end } },
        ({ effect }) => {
          handle.openFile.leasesBroken(handle.record);
          barrier.opened(effect?.tailClosed ? (effect.tailFrom ?? 0) : null);
        },
      );
      allowed = true;
    }
    stillWanted(core, call, handle);
  }
}

/**
 * Throws when a call that has waited must not continue. While parked it did not count as in flight, so a
 * reconnect, a transfer or a close of session or handle did not drain it. Each of those removes the channels,
 * freezes the session, or flags it or the handle before it drains, so a call that passes here is waited for
 * again.
 */
export function stillWanted(core: NodeCore, call: Call, handle: OpenHandle): void {
  core.assertOwner(call.session);
  rejectWhileFrozen(core, call.session);
  if (call.hasWaited) rejectWhileEnding(call.session);
  if (!call.session.channels.has(call.channel))
    throw new HoldfastError(
      ErrorCode.CANCELLED,
      `${handle.path}: the connection by which the write came is gone`,
    );
  if (handle.closed || (call.hasWaited && handle.closing > 0))
    throw new HoldfastError(
      ErrorCode.FILE_CLOSED,
      `${handle.path}: the handle was closed while the write waited`,
    );
  if (call.cancelled) throw new HoldfastError(ErrorCode.CANCELLED, "cancelled by the client");
}
