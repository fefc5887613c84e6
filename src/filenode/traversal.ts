/**
 * A user who knows a path needs no right to the directories on it. But an NFS client looks each of them up, and wants its
 * attributes. So it is shown a directory that the user may not stat, with nothing of it but its id.
 */
import type { VfsStat } from "../vfs/api.js";
import type { OwnedSession } from "./sessions/sessions.js";

const ENTER_ONLY = 0o111;
/** The uid and gid of `nobody`. */
const NOBODY = 65_534;

/** Other POSIX sessions are left out: `locate` would tell them the path for an id that they have guessed. */
export function looksUpEachDirectory({ peer }: OwnedSession): boolean {
  return peer?.protocol === "nfs";
}

/** It seems to change all the time: a client keeps the names that it has looked up in a directory until that changes. */
export function blankDirectory({ fileId, posix }: VfsStat, nowMs: number): VfsStat {
  return {
    fileId,
    directory: true,
    size: 0,
    modifiedMs: 0,
    modifiedTicks: 0,
    createdMs: 0,
    createdTicks: 0,
    readOnly: false,
    linkCount: 1,
    mode: ENTER_ONLY,
    posix: {
      mode: ENTER_ONLY,
      uid: NOBODY,
      gid: NOBODY,
      inode: posix?.inode ?? 0n,
      changedNs: BigInt(Math.floor(nowMs)) * 1_000_000n,
      accessedMs: 0,
      accessedTicks: 0,
      usedBytes: 0,
      symlink: false,
    },
  };
}
