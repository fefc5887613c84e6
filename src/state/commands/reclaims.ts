// A client that comes back reclaims its handles one by one. Under a delegation for reclaims the session's owner decides that by its
// own copy of the state, and the log hears of many at once (deferred-commits.md C14). Until then nothing is done through such a handle.

import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { LeaseBit } from "../../wire/lease-state.js";
import { limits } from "../../wire/limits.js";
import { idOf } from "../ids.js";
import { FOR_RECLAIMS, successorOf, updateDelegation } from "../steps/delegation-rows.js";
import { endsNoLease } from "../steps/breaks.js";
import { pendingCloseOf } from "../steps/bulk-close.js";
import { openResult } from "../steps/new-handle.js";
import { resumeHandle } from "../steps/resuming.js";
import { advanceSequence } from "../steps/using.js";
import { barrierOf } from "../steps/write-barriers.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { SessionRow } from "../tables/sessions.js";
import { fail, type Tx } from "../tx.js";
import { reconnectProblem } from "./opens.js";

/** The result of a reclaim that succeeds and has nothing else to tell, or null. Changes nothing. */
export function previewReclaim(tx: Tx, command: Decoded<v1.IReconnectHandle>): v1.ICommandResult | null {
  const session = tx.store.sessions.byId.get(command.fence?.sessionId ?? 0);
  const handle = tx.store.handles.byId.get(idOf(command.handleId));
  if (session === undefined || handle === undefined || !isReclaimable(tx, session, handle)) return null;
  if (handle.forgotten || handle.session.r.takenOver || successorOf(tx, handle.session) !== session)
    return null;
  // A break follows the response at once. A lease with R alone ends without a break while its holder is away.
  const lease = tx.store.leases.of(handle)?.r;
  if (lease?.breaking || lease?.state === LeaseBit.read) return null;
  if (reconnectProblem(tx, session, command, handle) !== null) return null;
  const open = openResult(tx, handle, false);
  open.reconnected = true;
  return { open };
}

function isReclaimable(tx: Tx, session: SessionRow, handle: HandleRow): boolean {
  return (
    handle.isOpen &&
    !handle.isConnected &&
    !handle.isPosix &&
    !session.r.posix &&
    handle.kind === v1.HandleKind.PERSISTENT &&
    handle.principal === session.r.principal &&
    pendingCloseOf(tx.store, handle) === null &&
    tx.store.effects.ofHandle(handle.id).length === 0
  );
}

/** It may come more than once, also after later ones. Each copy says how the handles stand now. */
export function recordReclaims(
  tx: Tx,
  session: SessionRow,
  delegation: v1.IDelegation | undefined,
  { id, number, reclaimed, channelSequence }: Decoded<v1.IUseDelegation>,
): v1.ICommandResult {
  const nextNumber = number + reclaimed.length;
  const isFirst = delegation !== undefined && number >= (delegation.nextNumber ?? 0);
  const fits =
    reclaimed.length <= limits.reclaimsPerCommandMax && nextNumber <= id + limits.delegationNumbers;
  if (!fits || (isFirst && delegation.share !== FOR_RECLAIMS))
    return fail(ErrorCode.INVALID_ARGUMENT, `reclaims ${id} ${number} ${reclaimed.length}`);
  if (isFirst) updateDelegation(tx, session, delegation, { nextNumber });
  const closed: Uint8Array[] = [];
  const unleased: Uint8Array[] = [];
  const tails: v1.IOpenResult[] = [];
  for (const [i, handleId] of reclaimed.entries()) {
    const handle = tx.store.handles.byId.get(idOf(handleId));
    const volatileId = number + i;
    if (isFirst && handle !== undefined && isReclaimable(tx, session, handle)) {
      resumeHandle(tx, session, handle, { keepReplayEligible: false, volatileId });
      advanceSequence(tx, handle, channelSequence);
    }
    if (!handle?.isOpen || handle.volatileId !== volatileId) closed.push(new Uint8Array(handleId));
    else if (barrierOf(tx, handle.share, handle.fileId) !== null)
      tails.push({ ...openResult(tx, handle, false), reconnected: true });
    else if (endsNoLease(tx, handle)) unleased.push(new Uint8Array(handleId));
  }
  return { reclaims: { closed, tails, unleased } };
}
