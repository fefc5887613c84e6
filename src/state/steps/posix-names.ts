// Where the effects of a POSIX session differ from those of Windows (semantics.md P6, P7). Any handle of another kind of session
// gets the rules of Windows back.

import { v1 } from "../../wire/index.js";
import { isRemoved } from "../../wire/paths.js";
import { Access } from "../rules/access.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { Tx } from "../tx.js";
import type { Actor } from "./breaks.js";
import { absentHolders, holdersOf, shareModes, type Step } from "./holders.js";

const { EFFECT_DELETE, EFFECT_RENAME } = v1.EffectKind;

/** A close that deletes does so at once, by the path that the handle has: that must not be changing. */
function mayMove(handle: HandleRow): boolean {
  return handle.isPosix && !handle.deleteInitial && !handle.deleteSet && !isRemoved(handle.path);
}

/** True if the handle does not stop this effect on a directory above it. */
export function followsDirectory(effect: v1.IEffectRecord, handle: HandleRow): boolean {
  return !!effect.posix && effect.kind === EFFECT_RENAME && mayMove(handle);
}

/** True if the effect takes the name from under these handles. It then keeps their file under a hidden one. */
export function keepOpen(effect: v1.IEffectRecord, open: readonly HandleRow[]): boolean {
  if (!effect.posix || (effect.kind !== EFFECT_DELETE && effect.kind !== EFFECT_RENAME)) return false;
  const fileId = effect.kind === EFFECT_DELETE ? effect.fileId : effect.targetFileId;
  effect.keepsOpen = open.every((handle) => mayMove(handle) && !handle.directory && handle.fileId === fileId);
  return effect.keepsOpen;
}

/** A change of size by path stands for an open that writes and shares everything. */
export function mayResizeByPath(tx: Tx, effect: v1.IEffectRecord, actor: Actor): Step {
  const holders = holdersOf(tx, effect.share ?? "", effect.path ?? "", effect.fileId ?? "", null);
  const aspirant = { ...actor, access: Access.writeData, share: 7, overwrites: true };
  return absentHolders(tx, holders, aspirant) ?? shareModes(tx, holders, aspirant);
}
