import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { type Call, handleOf, onHandle, type Reply, executeToEnd } from "./call.js";
import { closeOrphans, inWayOfLock } from "./orphans.js";

/**
 * Locks and unlocks ranges. Granted by the state, together with the sequence bucket (semantics.md B3); it holds for I/O
 * at this node once what was under way in the range has ended, and only then it is answered.
 */
export function lockCall(core: NodeCore, call: Call, request: v1.ILockRequest): Promise<Reply> {
  const handle = handleOf(call.session, request.handle);
  return onHandle(core, call, handle, { modifying: false, recorded: true }, async () => {
    // Its close frees ranges that other nodes may enforce.
    handle.sole = false;
    if (!request.elements?.[0]?.unlock) await closeOrphans(core, call, inWayOfLock(handle));
    const lock: v1.ILock = {
      fence: call.session.fence(),
      request: call.request,
      handleId: handle.record.id ?? null,
      sequenceIndex: request.sequenceIndex ?? 0,
      sequenceNumber: request.sequenceNumber ?? 0,
      elements: request.elements ?? [],
      channelSequence: call.channelSequence,
    };
    const result = await executeToEnd(core, call, { lock }, (answer) =>
      handle.openFile.setLocksOf(handle, answer.lock?.held ?? [], answer.revision ?? 0),
    );
    await handle.openFile.settled();
    return { lock: { held: result.lock?.held ?? [], revision: result.revision ?? 0 } };
  });
}

/** Acknowledges a lease break. */
export async function ackLeaseCall(core: NodeCore, call: Call, request: v1.IAckLeaseRequest): Promise<Reply> {
  core.admit(call.session);
  const { lease } = await core.execute(
    {
      ackLease: {
        fence: call.session.fence(),
        clientGuid: call.session.record.clientGuid ?? null,
        key: request.key ?? null,
        state: request.state ?? 0,
      },
    },
    call.deadlineMs,
  );
  // What is left of an oplock ends with its holder's next write, which has to say so.
  if (lease?.oplock) {
    const file = core.files.find(lease.share ?? "", lease.fileId ?? "");
    if (file !== undefined) file.leaseGrants += 1;
  }
  core.admitReply(call.session);
  return { done: {} };
}
