// Where the effects of a POSIX session differ from those of Windows (semantics.md P6, P7). A handle of another kind of session
// gets the rules of Windows back, unless it shares deletion.

import { v1 } from "../../wire/index.js";
import { isRemoved } from "../../wire/paths.js";
import { Access } from "../rules/access.js";
import { sharesConflict } from "../rules/share-mode.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { EffectRow } from "../tables/records.js";
import type { Tx } from "../tx.js";
import { type Actor, breakOne } from "./breaks.js";
import { absentHolders, holdersOf, shareModes, type Step, waitingText } from "./holders.js";
import { byHandleId } from "./order.js";
import { MOVES } from "./sole.js";

const { EFFECT_DELETE, EFFECT_RENAME } = v1.EffectKind;

/** A rename or a removal by path stands for such an open. */
export const DELETER = { access: Access.delete, share: 7, overwrites: false } as const;

/** A close that deletes does so at once, by the path that the handle has: that must not be changing. */
function mayMove(tx: Tx, handle: HandleRow): boolean {
  if (handle.deleteInitial || handle.deleteSet || handle.extras?.deletes || isRemoved(handle.path))
    return false;
  const mode = { access: handle.grantedAccess, share: handle.shareBits };
  return handle.isPosix || (tx.has("sharedDeletion") && !sharesConflict(DELETER, mode));
}

/** The unresolved effect that may change the path of a handle of another kind of session. Its delete pending has to wait. */
export function effectMoving(tx: Tx, { share, path, isPosix }: HandleRow): EffectRow | undefined {
  if (isPosix || !tx.has("sharedDeletion")) return undefined;
  return tx.store.effects.atOrAbove(share, path).find(({ r }) => r.posix && MOVES.has(r.kind));
}

/** True if the effect is a rename that this handle does not stop. */
export function allowsRename(tx: Tx, effect: v1.IEffectRecord, handle: HandleRow): boolean {
  return !!effect.posix && effect.kind === EFFECT_RENAME && mayMove(tx, handle);
}

/** Breaks the handle leases of those that allow the rename. A client would reuse a cached handle for its former name. */
export function recallMoving(
  tx: Tx,
  effect: v1.IEffectRecord,
  actor: Actor,
  handles: readonly HandleRow[],
): Step {
  const moving = handles
    .filter((handle) => handle.holds && !handle.isPosix && allowsRename(tx, effect, handle))
    .sort(byHandleId);
  const absent = absentHolders(tx, moving, { ...actor, ...DELETER });
  if (absent !== null) return absent;
  const leases = new Set(moving.flatMap((handle) => tx.store.leases.of(handle) ?? []));
  const waiting = [...leases].filter((lease) => breakOne(tx, lease, "rename"));
  return waiting.length === 0 ? null : { waitFor: waitingText(waiting) };
}

/** True if the effect takes the name from under these handles. It then keeps their file under a hidden one. */
export function keepOpen(tx: Tx, effect: v1.IEffectRecord, open: readonly HandleRow[]): boolean {
  if (!effect.posix || !MOVES.has(effect.kind ?? 0)) return false;
  const fileId = effect.kind === EFFECT_DELETE ? effect.fileId : effect.targetFileId;
  effect.keepsOpen = open.every(
    (handle) => mayMove(tx, handle) && !handle.directory && handle.fileId === fileId,
  );
  return effect.keepsOpen;
}

/** A change of size by path stands for an open that writes and shares everything. */
export function mayResizeByPath(tx: Tx, effect: v1.IEffectRecord, actor: Actor): Step {
  const holders = holdersOf(tx, effect.share ?? "", effect.path ?? "", effect.fileId ?? "", null);
  const aspirant = { ...actor, access: Access.writeData, share: 7, overwrites: true };
  return absentHolders(tx, holders, aspirant) ?? shareModes(tx, holders, aspirant);
}
