import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { mayWrite, takeHandle } from "../files/handles.js";
import { noteWritten } from "../commit/local.js";
import { type Call, commandOf, executeToEnd, handleOf, needPosix, type Reply } from "./call.js";
import { openReply } from "./open-reply.js";

/** Narrows a handle of a POSIX session. If it gives up writing, its writes end first, as for a close. */
export async function downgradeCall(
  core: NodeCore,
  call: Call,
  request: v1.IDowngradeRequest,
): Promise<Reply> {
  const { session } = call;
  needPosix(session, "downgrade");
  const handle = handleOf(session, request.handle);
  const desiredAccess = request.desiredAccess ?? 0;
  const endsWrites = mayWrite(handle.record) && !mayWrite({ grantedAccess: desiredAccess });
  if (endsWrites) handle.closing += 1;
  try {
    if (endsWrites) await handle.running.drained();
    const downgradeHandle = {
      ...commandOf(call),
      handleId: handle.record.id ?? null,
      desiredAccess,
      shareMode: request.shareMode ?? null,
      ifOpenSequence: request.ifOpenSequence ?? 0,
    };
    const take = (result: v1.ICommandResult) => takeHandle(core, session, result);
    const { open } = await executeToEnd(core, call, { downgradeHandle }, take);
    if (endsWrites && !handle.unmodified) noteWritten(core, handle);
    return { open: openReply(open?.handle ?? {}, open ?? {}, null) };
  } finally {
    if (endsWrites) handle.closing -= 1;
  }
}
