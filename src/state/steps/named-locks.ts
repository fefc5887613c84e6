// Named locks are locks on files of one share, which the cluster records at the first open (semantics.md F11).

import { decodeCommand, type Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { BUILT_IN_SHARE, LOCKS_DIRECTORY } from "../../wire/named-locks.js";
import { idOf } from "../ids.js";
import type { SessionRow } from "../tables/sessions.js";
import { fail, type Tx } from "../tx.js";
import type { Problem } from "../validate.js";
import { finishPending } from "./parking.js";

export function isForLocksOnly(tx: Tx, command: Decoded<v1.IOpenHandle>): boolean {
  return command.locksOnly && tx.has("namedLocks");
}

export function isNamedLock(tx: Tx, command: Decoded<v1.IOpenHandle>): boolean {
  return command.namedLock && isForLocksOnly(tx, command);
}

/** Records the share of a named lock, or rejects the open if the locks live elsewhere. */
export function settleLockShare(tx: Tx, command: Decoded<v1.IOpenHandle>): Problem {
  const { cluster, nodes } = tx.store;
  const recorded = cluster.r.lockShare;
  if (!isNamedLock(tx, command) || command.share === recorded) return null;
  if (recorded !== "" && !isGone(tx, recorded))
    return fail(
      ErrorCode.PRECONDITION_FAILED,
      `named locks live in share ${recorded}, not in ${command.share}`,
      {
        next: "ask at a node that serves that share",
      },
    );
  if (command.share === BUILT_IN_SHARE && [...nodes.values()].some(({ r }) => r.shares.length > 0))
    return fail(ErrorCode.PRECONDITION_FAILED, "named locks live in a share, and this client may use none", {
      next: "an operator can change that with holdfast shares set, --users and --writers",
    });
  cluster.r.lockShare = command.share;
  tx.store.touch(cluster);
  return null;
}

/** The locks may move on only when their share has been removed, and no lock file is open there. */
function isGone({ store }: Tx, share: string): boolean {
  if (share === BUILT_IN_SHARE || store.handles.paths.hasBelow(share, LOCKS_DIRECTORY)) return false;
  const isRemoved = store.share(share)?.definition === "null";
  return isRemoved || ![...store.nodes.values()].some(({ r }) => r.shares.includes(share));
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
