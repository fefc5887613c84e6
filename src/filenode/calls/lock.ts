import type { HandleCall } from "../../access/table.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { type Call, handleOf, onHandle, type Reply, executeToEnd } from "./call.js";
import { closeOrphans, inWayOfLock } from "./orphans.js";

/**
 * Locks and unlocks ranges. The state grants them, together with the lock sequence (semantics.md B3). The
 * response waits until this node's I/O in flight in the range has ended.
 */
export function lockCall(core: NodeCore, call: Call, request: v1.ILockRequest): Promise<Reply> {
  const handle = handleOf(call.session, request.handle);
  return onHandle(core, call, handle, rowOf(request.elements ?? []), async () => {
    // Its close frees ranges that other nodes may enforce.
    handle.commitState.endSole();
    if (!request.elements?.[0]?.unlock) await closeOrphans(core, call, inWayOfLock(handle));
    const omitHeld = !!request.omitHeld && core.has("lockRecords");
    const lock: v1.ILock = {
      fence: call.session.fence(),
      request: call.request,
      handleId: handle.record.id ?? null,
      sequenceIndex: request.sequenceIndex ?? 0,
      sequenceNumber: request.sequenceNumber ?? 0,
      elements: request.elements ?? [],
      channelSequence: call.channelSequence,
      omitHeld,
    };
    const result = await executeToEnd(core, call, { lock });
    await handle.openFile.settled();
    return { lock: { held: result.lock?.held ?? [], revision: result.revision ?? 0 } };
  });
}

function rowOf(elements: readonly v1.ILockElement[]): HandleCall {
  const locks = elements.filter(({ unlock }) => !unlock);
  if (locks.length === 0) return "unlock";
  return locks.some(({ exclusive }) => exclusive) ? "lockExclusive" : "lockShared";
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
