// Exclusion between locks, leases, writes, and the effects that change a file's data (semantics.md F10).
//
// The log orders locks, leases and effects, so the state knows which of two came first. Reads and writes at an offset
// bypass the log. A call that excludes them is therefore announced to the nodes at which they may run, and waits until
// each of those has drained them. A node can respond only after it has applied the announcement, however far it lags.

import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { endOf, type Range } from "../rules/lock-conflict.js";
import { barrierFrom } from "../rules/write-barrier.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { HandleTraits } from "../tables/handles.js";
import type { EffectRow } from "../tables/records.js";
import { fail, type Tx } from "../tx.js";
import { lockAgainst, nodesServing, upNodes } from "./file-locks.js";
import type { Step } from "./holders.js";

/** A call on a file, and the node that owns its session at present. */
export type FileCall = Pick<HandleRow, "share" | "fileId" | "ownerNode">;

/**
 * The nodes that have to drain the I/O of the handles that a call `excludes`.
 *
 * The call's own node drains by itself, which is enough for a call that is decided at once. The session of a parked call
 * may move: its new node has drained nothing, and its client no longer waits for the old one. So then no node is exempt.
 */
export function nodesToDrain(
  tx: Tx,
  call: FileCall,
  isParked: boolean,
  excludes: (handle: HandleTraits) => boolean,
): v1.INodeIncarnation[] {
  const nodes = nodesServing(tx, call, excludes);
  const others = nodes.filter((node) => node !== call.ownerNode);
  return upNodes(tx, isParked && nodes.includes(call.ownerNode) ? [...others, call.ownerNode] : others);
}

/** The effect in flight that may still change one of these ranges. A lock waits for its outcome. */
export function changeInFlight(tx: Tx, file: FileCall, ranges: readonly Range[]): EffectRow | undefined {
  if (!tx.has("locksOrderEffects")) return undefined;
  return tx.store.effects.ofFile(file.share, file.fileId).find(({ r }) => {
    const from = barrierFrom(r);
    return from !== null && ranges.some((range) => endOf(range) > Math.min(from, r.sizeBefore));
  });
}

/** Rejects an effect that would change bytes under a lock. `handle` is the effect's own. */
export function lockedRange(tx: Tx, effect: v1.IEffectRecord, handle: HandleRow | null): Step {
  if (!isLocked(tx, effect, handle)) return null;
  return {
    refuse: fail(ErrorCode.FILE_LOCK_CONFLICT, `${effect.share}:${effect.path}: a part of it is locked`),
  };
}

function isLocked(tx: Tx, effect: v1.IEffectRecord, handle: HandleRow | null): boolean {
  const [share, fileId] = [effect.share ?? "", effect.fileId ?? ""];
  const [size, length] = [effect.sizeBefore ?? 0, effect.length ?? 0];
  const lockers = (from: number, to: number) =>
    tx.store.handles
      .onFile(share, effect.path ?? "", fileId, (other) => other !== handle && other.holds)
      .filter(({ locks }) => locks.against({ offset: from, length: to - from, exclusive: true }, () => true));
  switch (effect.kind) {
    case v1.EffectKind.EFFECT_APPEND: {
      const io = {
        share,
        fileId,
        handleId: handle?.id ?? "",
        offset: effect.offset ?? 0,
        length,
        write: true,
      };
      return tx.has("locksOrderEffects") && length > 0 && lockAgainst(tx.store, io) !== undefined;
    }
    case v1.EffectKind.EFFECT_PUT:
      return lockers(0, Math.max(size, length)).length > 0;
    case v1.EffectKind.EFFECT_TRUNCATE:
      // Locks stop only the truncation of a POSIX session, and POSIX locks are advisory for that.
      if (!effect.posix || size === length) return false;
      return lockers(Math.min(size, length), Math.max(size, length)).some(({ isPosix }) => !isPosix);
    default:
      return false;
  }
}
