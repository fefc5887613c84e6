import { v1 } from "../../wire/index.js";
import { LeaseBit } from "../../wire/lease-state.js";
import { accessGroups, Group } from "../rules/access.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { SessionRow } from "../tables/sessions.js";
import type { Tx } from "../tx.js";

// Nodes of release 0.4.0 ask for NFS write delegations. Later ones recall those that they find.

export const WRITE = LeaseBit.read | LeaseBit.write;

/** A write delegation lets its client read too, so an open for writing alone gets none. */
export function getsWriteDelegation(tx: Tx, opened: HandleRow, leaseMask: number): boolean {
  const { session, share, fileId, grantedAccess } = opened;
  if (tx.has("nfsRecalls") || accessGroups(grantedAccess) !== (Group.read | Group.write)) return false;
  return (leaseMask & WRITE) === WRITE && isAlone(tx, session, share, fileId);
}

export function isAlone({ store }: Tx, session: SessionRow, share: string, fileId: string): boolean {
  return store.handles.ofFile(share, fileId).every((other) => other.session === session);
}

/** The holder of a write delegation may make such a change before it returns it. */
export function setsOnlySizeOrTimes({ kind, posixAttributes }: v1.IEffectRecord): boolean {
  if (kind !== v1.EffectKind.EFFECT_TRUNCATE && kind !== v1.EffectKind.EFFECT_SET_ATTRIBUTES) return false;
  try {
    const { posix } = v1.SetAttributesRequest.decode(posixAttributes ?? new Uint8Array(0));
    return (posix?.mode ?? posix?.uid ?? posix?.gid ?? null) === null;
  } catch {
    // No command may make the state throw.
    return false;
  }
}
