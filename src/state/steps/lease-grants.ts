import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { isRemoved } from "../../wire/paths.js";
import { bytesOf, idOf } from "../ids.js";
import { accessGroups, touchesContent } from "../rules/access.js";
import { type GrantSituation, grantLease } from "../rules/lease-grant.js";
import { toLeaseState } from "../../wire/lease-state.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { HandleTraits } from "../tables/handles.js";
import { LeaseRow } from "../tables/leases.js";
import type { SessionRow } from "../tables/sessions.js";
import { fail, type Tx } from "../tx.js";
import { comingState, setState } from "./lease-rows.js";
import { isChanging } from "./write-barriers.js";

const LEASE_STATES = [0, 1, 3, 5, 7] as const;
const ALL_RIGHTS = 7;
const READ_ONLY_CACHE = 1;

/** One key is for one file (semantics.md F3): the same key for another one is a bug of the client. */
export function leaseKeyProblem(
  tx: Tx,
  session: SessionRow,
  command: Decoded<v1.IOpenHandle>,
): v1.ICommandResult | null {
  const lease = tx.store.leases.get(session.client, idOf(command.lease?.key));
  if (lease === undefined) return null;
  const fileId = command.observed?.exists ? command.observed.fileId : "";
  if (lease.r.share === command.share && lease.r.fileId === fileId && !lease.r.nfsDelegation) return null;
  if (isDeletePending(lease)) return null;
  // Its client cannot know that a POSIX session has given the name to another file.
  if (isRemoved(lease.r.path) && tx.has("sharedDeletion")) return null;
  return fail(ErrorCode.INVALID_PARAMETER, `the lease key is in use for ${lease.r.share}:${lease.r.path}`, {
    next: "use a lease key of its own for each file",
  });
}

function isDeletePending(lease: LeaseRow): boolean {
  for (const handle of lease.handles) if (handle.deleteSet) return true;
  return false;
}

/** False for an open for attributes alone. */
export function disturbsLeases(tx: Tx, access: number): boolean {
  return tx.has("exactLeaseGrants") ? touchesContent(access) : accessGroups(access) !== 0;
}

/** The most that a lease on this share may get: a scale-out share has no owner that could be asked to give back more. */
export function leaseMask(share: v1.IShareRecord | undefined): number {
  const mask = share?.leaseMask || ALL_RIGHTS;
  return share?.scaleOut ? mask & READ_ONLY_CACHE : mask;
}

/**
 * Gives a handle that has just been opened its lease, new or shared with other handles of the same key. Without a key, or
 * when the key still names a file that is being deleted, it has none.
 */
export function grantTo(
  tx: Tx,
  handle: HandleRow,
  request: v1.ILeaseRequest | null,
  promised = false,
): LeaseRow | null {
  const key = idOf(request?.key);
  if (request === null || key === "") return null;
  const { store } = tx;
  const known = store.leases.get(handle.client, key);
  if (known === undefined) {
    const lease = firstLease(tx, handle, request, promised);
    store.leases.add(lease);
    store.touch(lease);
    return lease;
  }
  if (known.r.share !== handle.share || known.r.fileId !== handle.fileId) return null;
  const granted = grantLease(situation(tx, handle, request, known, isOplock(tx, request)));
  noteKey(handle, request);
  known.handles.add(handle);
  setState(tx, known, granted);
  return known;
}

/** True if `grantTo` would let the session cache a file that it does not cache under this key yet. */
export function startsCaching(tx: Tx, handle: HandleRow, request: v1.ILeaseRequest): boolean {
  const known = tx.store.leases.get(handle.client, idOf(request.key));
  const caches = known?.r.state && known.reachable()?.session === handle.session;
  if (!request.key?.length || caches) return false;
  return grantLease(situation(tx, handle, request, known, isOplock(tx, request))) !== 0;
}

/** The lease that a handle gets under a key that is not in use. It is in no table yet. */
export function firstLease(tx: Tx, handle: HandleRow, request: v1.ILeaseRequest, promised = false): LeaseRow {
  const oplock = isOplock(tx, request);
  const granted = promised
    ? (request.state ?? 0)
    : grantLease(situation(tx, handle, request, undefined, oplock));
  noteKey(handle, request);
  const lease = new LeaseRow({
    clientGuid: bytesOf(handle.client),
    key: bytesOf(handle.leaseKey),
    parentKey: request.parentKey ?? null,
    share: handle.share,
    fileId: handle.fileId,
    path: handle.path,
    state: granted,
    // Counted from the client's, so that it can order this grant against what it knew; nothing granted counts nothing.
    epoch: ((request.epoch ?? 0) + (granted === 0 ? 0 : 1)) & 0xffff,
    version: handle.leaseVersion,
    directory: handle.directory,
    oplock,
  });
  lease.handles.add(handle);
  return lease;
}

function noteKey(handle: HandleRow, request: v1.ILeaseRequest): void {
  handle.leaseKey = idOf(request.key);
  handle.leaseVersion = request.version || 2;
}

function isOplock(tx: Tx, request: v1.ILeaseRequest): boolean {
  return tx.has("oplocks") && (request.oplock ?? false);
}

function situation(
  tx: Tx,
  handle: HandleRow,
  request: v1.ILeaseRequest,
  known: LeaseRow | undefined,
  oplock: boolean,
): GrantSituation {
  const { store } = tx;
  const handles = store.handles.among(handle.share, handle.fileId);
  const sameLease: ReadonlySet<HandleTraits> | undefined = known?.handles;
  const isOther = (other: HandleTraits) => other !== handle && other.holds && !sameLease?.has(other);
  const leases = store.leases.among(handle.share, handle.fileId);
  return {
    asked: request.state ?? 0,
    held: known === undefined ? null : toLeaseState(known.r.state),
    breaking: known?.r.breaking ?? false,
    directory: handle.directory,
    mask: leaseMask(store.share(handle.share)),
    otherOpens: handles.some((other) => isOther(other) && disturbsLeases(tx, other.grantedAccess)),
    otherLeases: LEASE_STATES.filter((state) =>
      leases.some((lease) => lease !== known && comingState(lease) === state),
    ),
    otherLocks: handles.some((other) => isOther(other) && other.hasLocks),
    changing: tx.has("leaseBarriers") && isChanging(tx, handle),
    deleteMarked: handles.some((other) => other.deleteSet),
    oplock,
    wholeUpgrades: tx.has("exactLeaseGrants"),
    otherOplocks: leases.some((lease) => lease !== known && lease.r.oplock && comingState(lease) !== 0),
  };
}
