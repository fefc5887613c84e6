import type { Decoded } from "../../wire/decoded.js";
import type { v1 } from "../../wire/index.js";
import { Access, accessOf } from "../rules/access.js";
import { sharesConflict } from "../rules/share-mode.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { SessionRow } from "../tables/sessions.js";
import { shareBits } from "../tables/small-fields.js";
import type { Tx } from "../tx.js";

// An open of what its session has open already, to stat it or to list it. Nodes of an earlier release decide it under a delegation.

const STATS = Access.readAttributes | Access.readControl | Access.synchronize;
const LISTS = STATS | Access.readData | Access.readEa | Access.execute;

/** True if an open may be decided under a delegation although its session has handles of the file. */
export function mayBeFurther(
  tx: Tx,
  session: SessionRow,
  open: Decoded<v1.IOpenHandle>,
  fileId: string,
): boolean {
  if (!tx.has("furtherHandles")) return false;
  const { share, path, observed, lease } = open;
  const mode = { access: accessOf(open), share: shareBits(open.shareMode) };
  if (!observed?.exists || lease?.key.length) return false;
  if (mode.access & ~(observed.directory ? LISTS : STATS)) return false;
  const admits = (other: HandleRow) =>
    other.session === session &&
    other.isConnected &&
    other.path === path &&
    other.fileId === fileId &&
    !other.deleteSet &&
    // Its rename or delete pending may be in flight.
    (other.grantedAccess & Access.delete) === 0 &&
    !sharesConflict(mode, { access: other.grantedAccess, share: other.shareBits });
  const { handles } = tx.store;
  // The open that has recalled the delegation is parked here, and holds nothing yet.
  const isInWay = (other: HandleRow) => other.holds && !admits(other);
  return !handles.ofFile(share, fileId).some(isInWay) && !handles.paths.at(share, path).some(isInWay);
}
