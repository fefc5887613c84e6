/**
 * When an open may bypass the log: a fetch or an unlogged read. Both have passed
 * `resolve()`, and ask here whether the state would have anything to decide or record.
 */
import { HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";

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
  const file = { share: read.share, path: read.fileId, name: read.path, reader: read.shareMode };
  const { error, effects, obstructed, delegated } = await core.options.coordinator.query({
    stale,
    file,
  });
  if (error) throw HoldfastError.fromDetail(error);
  return !delegated && !obstructed && !effects?.length;
}
