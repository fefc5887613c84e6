import { LeaseBit } from "../../wire/lease-state.js";
import { Access, specificAccess } from "../rules/access.js";
import { sharesConflict } from "../rules/share-mode.js";
import type { Store } from "../store.js";
import type { HandleTraits } from "../tables/handles.js";

/**
 * True unless an open for reading would be granted at once, with no lock or cached write in the way of its reads.
 * `shareBits`: what the reader tolerates of other handles.
 */
export function obstructsReader(store: Store, share: string, fileId: string, shareBits: number): boolean {
  const reader = { access: Access.readData, share: shareBits };
  const conflicts = (handle: HandleTraits) =>
    !handle.isOpen ||
    !handle.isConnected ||
    handle.deleteSet ||
    // Its owner may have acknowledged a delete pending.
    (handle.sole && (handle.grantedAccess & Access.delete) !== 0) ||
    sharesConflict(reader, { access: specificAccess(handle.grantedAccess), share: handle.shareBits });
  return (
    store.handles.fileLocks.of({ share, fileId }).hasExclusive ||
    store.leases.among(share, fileId).some(({ r }) => r.breaking || (r.state & LeaseBit.write) !== 0) ||
    store.handles.among(share, fileId).some(conflicts)
  );
}
