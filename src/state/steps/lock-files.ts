// Files that programs open only to lock their first byte (semantics.md F12).

import { decodeCommand, type Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import {
  BUILT_IN_SHARE,
  LOCKED_BYTE,
  lockNameOf,
  lockPath,
  OUTDATED_LOCKER,
} from "../../wire/named-locks.js";
import { idOf } from "../ids.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { SessionRow } from "../tables/sessions.js";
import { fail, failed, type Tx } from "../tx.js";
import type { Problem } from "../validate.js";
import { finishPending } from "./parking.js";

export function isForLocksOnly(tx: Tx, command: Decoded<v1.IOpenHandle>): boolean {
  return command.locksOnly && tx.has("namedLocks");
}

/**
 * The client has left its node. If it has died, a lock that it got now would be lost to all others for its timeout. If not, it asks
 * again. The death of a node ends no wait.
 */
export function endLockWaits(tx: Tx, session: SessionRow): void {
  const { pending, handles } = tx.store;
  if (pending.byId.size === 0) return;
  for (const waiting of [...pending.ofSession(session.r.id)].sort((a, b) => a.r.id - b.r.id))
    if (handles.byId.get(idOf(waiting.r.handleId))?.locksOnly && decodeCommand(waiting.r.command).lock)
      finishPending(
        tx,
        waiting,
        fail(ErrorCode.NOT_READY, `the caller of call ${waiting.r.id} has gone; it may be sent again`),
      );
}

function isLockedByte({ offset, length, unlock }: v1.ILockElement): boolean {
  return !unlock && (offset ?? 0) === LOCKED_BYTE.offset && length === LOCKED_BYTE.length;
}

/** A program that takes a named lock by its file would not exclude one that takes it by its name. */
export function lockFileProblem(tx: Tx, handle: HandleRow, elements: readonly v1.ILockElement[]): Problem {
  if (handle.isPosix || lockNameOf(handle.path) === null || !tx.has("locksByName")) return null;
  return elements.some(isLockedByte) ? failed(OUTDATED_LOCKER) : null;
}

/**
 * True while a program holds this name by its file, or waits there, as it has since before cluster version 14. The files of a plain
 * name may be in any share, because release 0.4.0 takes the first one that its user sees.
 */
export function isLockedByFile({ store }: Tx, share: string, name: string): boolean {
  const path = lockPath(name);
  const waits = (handle: HandleRow) =>
    store.pending.paths
      .at(handle.share, path)
      .some(
        ({ r }) =>
          idOf(r.handleId) === handle.id && decodeCommand(r.command).lock?.elements.some(isLockedByte),
      );
  const isLockedIn = (each: string) =>
    store.handles.paths
      .at(each, path)
      .some((handle) => !handle.isPosix && (handle.lockRecords().some(isLockedByte) || waits(handle)));
  if (share !== "") return isLockedIn(share);
  return isLockedIn(BUILT_IN_SHARE) || store.cluster.r.shares.some((each) => isLockedIn(each.name ?? ""));
}
