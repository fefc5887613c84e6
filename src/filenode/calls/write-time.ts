/** Sets a file's last write time in the way of a write: through the descriptor, without an intent (deferred-commits.md C11). */
import type { FileAttributes } from "../../vfs/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { timesOf } from "../effects/attributes.js";
import { descriptor } from "../files/handles.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { stillWanted } from "./barrier.js";
import { type Call, firstUse } from "./call.js";
import { changeLocally } from "../commit/local.js";
import { modeOf } from "../commit/policy.js";
import { locate } from "../files/locate.js";

/** False: the change needs an intent, although a part of it may have been made. */
export async function setWriteTime(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  change: v1.ISetInfoRequest,
): Promise<boolean> {
  const times = timesOf(change);
  if (times.modifiedMs === undefined) return false;
  const mode = modeOf(core, "writeTime", { handle, replay: call.replay, change });
  if (mode === "await") return false;
  if (mode === "local") return changeLocally(core, handle, () => setAndSync(core, call, handle, times));
  const [isSet] = await Promise.all([setAndSync(core, call, handle, times), firstUse(core, handle)]);
  if (isSet) await notify(core, call, handle);
  return isSet;
}

/** Tells watchers and directory leases. */
async function notify(core: NodeCore, { session, deadlineMs }: Call, handle: OpenHandle): Promise<void> {
  const handleId = handle.record.id ?? null;
  const { listingCached } = await core.options.coordinator.query({ stale: true, changedBy: handleId });
  const command = { useHandle: { fence: session.fence(), handleId, modified: true } };
  if (modeOf(core, "notification", { handle, breaksLease: !!listingCached }) === "await")
    await core.execute(command, deadlineMs);
  else void core.deferFor(handle, command);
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
  const located = await locate(core, handle);
  // A time that is put back after a write must not clear the archive attribute again (vfs/metadata.ts).
  return located !== null && !located.stat.archived;
}
