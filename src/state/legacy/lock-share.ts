// At cluster version 13, named locks are locks on files of one share, which the cluster records at the first open.

import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { BUILT_IN_SHARE, LOCKS_DIRECTORY } from "../../wire/named-locks.js";
import { isForLocksOnly } from "../steps/lock-files.js";
import { fail, type Tx } from "../tx.js";
import type { Problem } from "../validate.js";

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
