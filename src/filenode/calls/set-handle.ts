/** Changes of an open handle itself: its mode, and resiliency (semantics.md A2, deferred-commits.md C13). */
import { WRITES_DATA } from "../../access/table.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { asksWriteThrough, OpenMode } from "../../wire/open-mode.js";
import type { NodeCore } from "../core.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { type Call, executeToEnd, handleOf, onHandle, type Reply } from "./call.js";
import { flush } from "./io.js";

/** Idempotent. */
export function setHandleCall(core: NodeCore, call: Call, request: v1.ISetHandleRequest): Promise<Reply> {
  const handle = handleOf(call.session, request.handle);
  const resilientMs = request.resilientMs ?? 0;
  if (resilientMs > limits.handleTimeoutMsMax)
    throw new HoldfastError(
      ErrorCode.INVALID_PARAMETER,
      `a handle is kept for at most ${limits.handleTimeoutMsMax} ms, not ${resilientMs}`,
    );
  const change = async (): Promise<Reply> => {
    if (resilientMs > 0 || asksWriteThrough(request.mode)) await beginWriteThrough(core, handle);
    if (resilientMs > 0) handle.commitState.endSole();
    const useHandle = {
      fence: call.session.fence(),
      handleId: handle.record.id ?? null,
      channelSequence: handle.sequence.current,
      change: {
        createOptions: (request.mode ?? handle.record.createOptions ?? 0) & OpenMode.all,
        resilientMs,
      },
    };
    await executeToEnd(core, call, { useHandle }, ({ handle: record }) => {
      if (!record) return;
      const { kind = null, timeoutMs = null, createOptions = null } = record;
      handle.record = { ...handle.record, kind, timeoutMs, createOptions };
    });
    return { done: {} };
  };
  return onHandle(core, call, handle, "setHandle", change);
}

/** It lasts until the close: a write in flight must not find the promise withdrawn. */
async function beginWriteThrough(core: NodeCore, handle: OpenHandle): Promise<void> {
  const { directory, createAction, kind } = handle.record;
  handle.writeThrough = true;
  const hasChanged = handle.access & WRITES_DATA || createAction === v1.CreateAction.CREATED;
  if (hasChanged && !directory && kind !== v1.HandleKind.PERSISTENT) await flush(core, handle);
}
