import { ErrorCode } from "../../wire/errors.js";
import { withoutBirth } from "../../wire/file-ids.js";
import { v1 } from "../../wire/index.js";
import { fail, type Tx } from "../tx.js";
import { finishPending } from "./parking.js";

/**
 * What the identity of files in a share is from now on. Numbers alone are for good: a host that is told birth times can leave
 * them out. Where identities with birth times are in use, no node may serve the share while they change: nodes keep what
 * they know of a file under its identity. So the request is noted first, the nodes let their leases go, and it is asked again.
 */
export function chooseFileIds(tx: Tx, share: string, wanted: v1.FileIds): v1.FileIds {
  const present = tx.store.share(share)?.fileIds ?? v1.FileIds.FILE_IDS_UNSET;
  if (wanted !== v1.FileIds.FILE_IDS_NUMBER) return present || v1.FileIds.FILE_IDS_BIRTH;
  if (present === v1.FileIds.FILE_IDS_NUMBER) return present;
  const births = present !== v1.FileIds.FILE_IDS_UNSET || anyBirth(tx, share);
  if (births && isServed(tx, share)) return v1.FileIds.FILE_IDS_CHANGING;
  if (births) leaveBirthsOut(tx, share);
  return v1.FileIds.FILE_IDS_NUMBER;
}

/** What a file's id is today. A node may have seen the file just before the share went over to numbers alone. */
export function presentFileId(tx: Tx, share: string, fileId: string): string {
  const byNumber = tx.store.share(share)?.fileIds === v1.FileIds.FILE_IDS_NUMBER;
  return byNumber && tx.has("fileIdsByNumber") ? withoutBirth(fileId) : fileId;
}

function isServed(tx: Tx, share: string): boolean {
  for (const node of tx.store.nodes.values())
    if (node.up && !node.r.foreign && (node.r.shares.length === 0 || node.r.shares.includes(share)))
      return true;
  return false;
}

function anyBirth(tx: Tx, share: string): boolean {
  for (const handle of tx.store.handles.byId.values())
    if (handle.isInPlace && handle.share === share && withoutBirth(handle.fileId) !== handle.fileId)
      return true;
  return false;
}

function leaveBirthsOut(tx: Tx, share: string): void {
  const { handles, leases, effects, pending } = tx.store;
  // A parked call holds what was seen of the file: its client asks again.
  for (const row of [...pending.byId.values()].sort((a, b) => a.r.id - b.r.id))
    if (row.r.share === share)
      finishPending(tx, row, fail(ErrorCode.NOT_READY, `the files of share ${share} are identified anew`));
  for (const handle of handles.byId.values()) {
    if (handle.share !== share || !handle.isInPlace || handle.fileId === "") continue;
    handles.refile(handle, withoutBirth(handle.fileId));
    tx.touchHandle(handle);
  }
  for (const lease of leases.byId.values()) {
    if (lease.r.share !== share) continue;
    leases.refile(lease, withoutBirth(lease.r.fileId));
    tx.store.touch(lease);
  }
  for (const effect of effects.byId.values()) {
    if (effect.r.share !== share) continue;
    effects.remove(effect);
    effect.r.fileId = withoutBirth(effect.r.fileId);
    effect.r.targetFileId = withoutBirth(effect.r.targetFileId);
    effects.add(effect);
    tx.store.touch(effect);
  }
}
