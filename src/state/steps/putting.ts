import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { Access } from "../rules/access.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { SessionRow } from "../tables/sessions.js";
import { fail, type Tx } from "../tx.js";
import { breakLeases } from "./breaks.js";
import { lockedRange } from "./exclusion.js";
import { absentHolders, holdersOf, shareModes, type Step, waitingText } from "./holders.js";
import { holdsPath } from "./nfs-delegations.js";

/**
 * New content for a name, under the rules of an open that overwrites the file and shares everything. While others have the
 * file open, lock it or wait for it, it has to stay the same file: it gets the content, and no other file takes its name.
 * Through a handle, only what others hold is in the way.
 */
export function mayPut(
  tx: Tx,
  {
    session,
    effect,
    handle,
  }: {
    readonly session: SessionRow;
    readonly effect: v1.IEffectRecord;
    readonly handle: HandleRow | null;
  },
): Step {
  const share = effect.share ?? "";
  const path = effect.path ?? "";
  const where = `${share}:${path}`;
  if (handle !== null && (handle.grantedAccess & Access.writeData) === 0)
    return { refuse: fail(ErrorCode.ACCESS_DENIED, `${where}: the handle has no right to write`) };
  const actor = { client: session.client, leaseKey: handle?.leaseKey ?? "" };
  const holders = holdersOf(tx, share, path, effect.fileId ?? "", handle).filter((holder) =>
    holdsPath(tx, holder),
  );
  if (holders.some((holder) => holder.deleteSet))
    return { refuse: fail(ErrorCode.DELETE_PENDING, `${where} is being deleted`) };
  const aspirant = { ...actor, access: Access.writeData, share: 7, overwrites: true };
  const conflict = absentHolders(tx, holders, aspirant) ?? shareModes(tx, holders, aspirant);
  if (conflict !== null) return conflict;
  const locked = lockedRange(tx, effect, handle);
  if (locked !== null) return locked;
  const waiting = breakLeases(tx, share, effect.fileId ?? "", "overwrite", actor);
  if (waiting.length > 0) return { waitFor: waitingText(waiting) };
  // A handle that is for whole content alone goes on with the new file.
  effect.replace = (handle === null || handle.putsOnly) && !holders.some((holder) => holder.holds);
  return null;
}
