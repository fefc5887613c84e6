/**
 * When an open may bypass the log: a fetch or an unlogged read. Both have passed
 * `resolve()`, and ask here whether the state would have anything to decide or record.
 */
import { specificAccess } from "../../state/rules/access.js";
import { sharesConflict } from "../../state/rules/share-mode.js";
import { shareBits } from "../../state/tables/small-fields.js";
import { access } from "../../wire/access.js";
import { HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";

const WRITE_CACHING = 4;

/** True for an open that asks for something that only the state keeps. */
export function needsState({ lease, appInstance, deleteOnClose, wantDirectory }: v1.IOpenRequest): boolean {
  return !!(lease?.key?.length || appInstance?.id?.length || deleteOnClose || wantDirectory);
}

/** A read without a handle in the state. */
export interface UnloggedRead {
  readonly share: string;
  readonly path: string;
  /** The file may be open under another name. */
  readonly fileId: string;
  /** What the reader tolerates of other handles. */
  readonly shareMode: v1.IShareMode;
}

/**
 * True if the state would grant an open for this read at once, and no lock or cached write conflicts with
 * reading. `stale`: by this node's applied state, without asking the leader.
 */
export async function mayReadUnlogged(core: NodeCore, read: UnloggedRead, stale: boolean): Promise<boolean> {
  const file = { share: read.share, path: read.fileId, name: read.path };
  const { error, handles, leases, effects, locks, delegated } = await core.options.coordinator.query({
    stale,
    file,
  });
  if (error) throw HoldfastError.fromDetail(error);
  const reader = { access: access.readData, share: shareBits(read.shareMode) };
  const conflicts = (handle: v1.IHandleRecord) =>
    handle.state !== v1.HandleState.HANDLE_OPEN ||
    !handle.connected ||
    !!handle.deleteOnCloseSet ||
    // Its owner may have acknowledged a delete pending.
    (!!handle.sole && ((handle.grantedAccess ?? 0) & access.delete) !== 0) ||
    sharesConflict(reader, {
      access: specificAccess(handle.grantedAccess ?? 0),
      share: shareBits(handle.shareMode),
    });
  return (
    !delegated &&
    !effects?.length &&
    !leases?.some(({ state, breaking }) => breaking || ((state ?? 0) & WRITE_CACHING) !== 0) &&
    !locks?.some(({ exclusive }) => exclusive) &&
    !handles?.some((handle) => handle.state !== v1.HandleState.HANDLE_CLOSED && conflicts(handle))
  );
}
