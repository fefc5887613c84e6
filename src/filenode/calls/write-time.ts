/** Sets a file's last write time in the way of a write: through the descriptor, without an intent (semantics.md C11). */
import type { FileAttributes } from "../../vfs/api.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { fileOfStream } from "../../wire/paths.js";
import type { NodeCore } from "../core.js";
import { timesOf } from "../effects/attributes.js";
import { descriptor } from "../files/handles.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { stillWanted } from "./barrier.js";
import { type Call, firstUse } from "./call.js";
import { changeDelegated } from "./delegated.js";

/** False: the change needs an intent, although a part of it may have been made. */
export async function setWriteTime(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  change: v1.ISetInfoRequest,
): Promise<boolean> {
  const times = timesOf(change);
  // The others share an extended attribute, which two nodes must not rewrite at once.
  if (times.modifiedMs === undefined || change.basic?.attributes || change.basic?.created) return false;
  if (!core.has("unloggedWriteTimes") || !isWriter(handle)) return false;
  // The intent of an earlier request may still be performed, and would undo this.
  if (call.replay || handle.inDoubt > 1) return false;
  if (handle.delegated !== null) return setDelegated(core, call, handle, times);
  const [isSet] = await Promise.all([setAndSync(core, call, handle, times), firstUse(core, handle)]);
  if (!isSet) return false;
  await announce(core, call, handle);
  return true;
}

/** The delegation's record tells the watchers. */
async function setDelegated(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  times: FileAttributes,
): Promise<boolean> {
  let isSet = false;
  await changeDelegated(core, handle, async () => (isSet = await setAndSync(core, call, handle, times)));
  return isSet;
}

/** Tells watchers and directory leases. The response waits for that only if this node knows of such a lease. */
async function announce(core: NodeCore, { session, deadlineMs }: Call, handle: OpenHandle): Promise<void> {
  const handleId = handle.record.id ?? null;
  const { listingCached } = await core.options.coordinator.query({ stale: true, changedBy: handleId });
  const command = { useHandle: { fence: session.fence(), handleId, modified: true } };
  if (listingCached || !core.deferred.hasCapacity(session.id)) await core.execute(command, deadlineMs);
  else core.deferFor(handle, command).catch(() => {});
}

/**
 * If a failover loses the deferred command, the close of such a handle breaks the directory's leases. A stream's times are its
 * file's.
 */
function isWriter({ respondsEarly, record, path, access: granted }: OpenHandle): boolean {
  const writes = (granted & access.writeData) !== 0 && !record.directory;
  return writes && respondsEarly && fileOfStream(path) === null;
}

async function setAndSync(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  times: FileAttributes,
): Promise<boolean> {
  try {
    const file = await descriptor(core, handle);
    await core.writeGateOf(handle.share).run(
      () => stillWanted(core, call, handle),
      () => file.setAttributes(times).then(() => file.sync()),
    );
  } catch (error) {
    // The node may write the file, but does not own it.
    if (HoldfastError.from(error).code === ErrorCode.ACCESS_DENIED) return false;
    throw error;
  }
  const stat = await handle.vfs.stat(handle.path);
  // A time that is put back after a write must not clear the archive attribute again (vfs/metadata.ts).
  return stat !== null && stat.fileId === handle.record.fileId && !stat.archived;
}
