// An NFS delegation is a lease with a handle of its own, which outlives the open that it came with (semantics.md P10).
//
// Its client opens and locks the file without telling any node. So the lease is never lowered: whatever conflicts recalls it, and
// waits until that handle is closed. By then the client has sent the opens and locks that it still has.

import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { LeaseBit, type NfsDelegation } from "../../wire/lease-state.js";
import { limits } from "../../wire/limits.js";
import { idOf } from "../ids.js";
import { getsWriteDelegation, isAlone, setsOnlySizeOrTimes, WRITE } from "../legacy/nfs-write-delegations.js";
import { accessGroups, accessOf, Group, touchesContent } from "../rules/access.js";
import type { Store } from "../store.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { HandleTraits } from "../tables/handles.js";
import { LeaseRow } from "../tables/leases.js";
import type { SessionRow } from "../tables/sessions.js";
import { ShareBit } from "../tables/small-fields.js";
import { fail, type Tx } from "../tx.js";
import { isAwaited } from "./early.js";
import type { Aspirant, Step } from "./holders.js";
import { leaseMask } from "./lease-grants.js";
import { notify } from "./lease-rows.js";
import { completeOpen, newHandle } from "./new-handle.js";
import { MOVES } from "./sole.js";

const READ = LeaseBit.read;

/** Adds the delegation that an open has asked for to its result, if the file can be delegated. */
export function withNfsDelegation(
  tx: Tx,
  opened: HandleRow,
  command: Decoded<v1.IOpenHandle>,
  result: v1.ICommandResult,
): v1.ICommandResult {
  const { nfsDelegationId: key } = command;
  if (key.length !== limits.guidBytes || !tx.has("nfsDelegations")) return result;
  const { store } = tx;
  const { session, share, path, fileId } = opened;
  const state = stateFor(tx, opened);
  // An owner that has the file open for writing too gets no more than this open has asked for.
  if (accessGroups(accessOf(command)) !== accessGroups(opened.grantedAccess)) return result;
  if (state === 0 || !hasRoom(store, session) || store.handles.byId.has(idOf(key))) return result;
  if (store.leases.get(session.client, idOf(key)) !== undefined) return result;
  const handle = newHandle(tx, session, command, idOf(key));
  handle.more().openOwner = "";
  handle.grantedAccess = opened.grantedAccess;
  handle.shareBits = ShareBit.read | ShareBit.write | ShareBit.delete;
  completeOpen(tx, handle, { fileId, action: v1.CreateAction.OPENED, directory: false, lease: null });
  // Only after its event: no write has to break this lease, since no other client can write.
  handle.leaseKey = handle.id;
  const { clientGuid } = session.r;
  const lease = new LeaseRow({ clientGuid, key, share, path, fileId, state, nfsDelegation: true });
  lease.handles.add(handle);
  store.leases.add(lease);
  store.touch(lease);
  return { open: { ...result.open, nfsDelegation: state } };
}

function hasRoom({ leases }: Store, session: SessionRow): boolean {
  return (
    session.r.revokedNfsDelegations.length === 0 &&
    leases.nfsDelegationsOf(session.client).size < limits.nfsDelegationsPerClientMax &&
    leases.nfsDelegationCount < limits.nfsDelegationsMax
  );
}

/** Zero: none. */
function stateFor(tx: Tx, opened: HandleRow): number {
  const { handles, leases, effects, pending } = tx.store;
  const { share, path, fileId } = opened;
  const isBusy =
    effects.ofFile(share, fileId).length > 0 ||
    pending.ofFile(share, fileId).length > 0 ||
    isAwaited(tx, share, path) ||
    handles.fileLocks.of(opened).size > 0 ||
    leases.among(share, fileId).some(({ r }) => r.breaking);
  if (isBusy || !opened.followsSession || opened.directory || holdsNfsDelegation(tx, opened)) return 0;
  const mask = leaseMask(tx.store.share(share));
  if (accessGroups(opened.grantedAccess) !== Group.read)
    return getsWriteDelegation(tx, opened, mask) ? WRITE : 0;
  const mayChange = (other: HandleTraits) => other.deleteSet || changes(other.grantedAccess);
  return mask & READ && !handles.among(share, fileId).some(mayChange) ? READ : 0;
}

function changes(access: number): boolean {
  return (accessGroups(access) & (Group.write | Group.delete)) !== 0;
}

export function isNfsDelegation({ store }: Tx, handle: HandleRow): boolean {
  return store.leases.of(handle)?.r.nfsDelegation ?? false;
}

/**
 * True if an effect has to reckon with a handle that it finds by a path. A delegation of the effect's own files has been returned by
 * then, so one that is left is of a file that has lost this path on the storage.
 */
export function holdsPath(tx: Tx, handle: HandleRow): boolean {
  return handle.holds && !(tx.has("nfsRecalls") && isNfsDelegation(tx, handle));
}

/** True if the session of this handle has a delegation of the same file. */
export function holdsNfsDelegation(tx: Tx, { session, share, fileId }: HandleRow): boolean {
  return delegationsOf(tx, share, fileId).some((lease) => isOf(session, lease));
}

function delegationsOf({ store }: Tx, share: string, fileId: string): readonly LeaseRow[] {
  if (store.leases.nfsDelegationCount === 0) return [];
  return store.leases.ofFile(share, fileId, ({ r }) => r.nfsDelegation);
}

function isOf(session: SessionRow, lease: LeaseRow): boolean {
  return [...lease.handles].some((handle) => handle.session === session);
}

/**
 * The holder's own open for writing recalls too: two mounts of a host are one client, but have two caches. Clients expect that open
 * to succeed while they have the delegation, so its writes and exclusive locks wait instead.
 *
 * Nor does an open wait that can only rename or delete. SMB names the target of a rename after that open, and the recall of the target
 * would begin only when that of the source has ended.
 */
export function recallNfsForOpen(
  tx: Tx,
  session: SessionRow,
  { share, fileId, deletesOnClose }: Pick<HandleRow, "share" | "fileId"> & { deletesOnClose: boolean },
  { access, share: tolerates, overwrites }: Aspirant,
): Step {
  if (!touchesContent(access)) return null;
  const hasWriter = () => tx.store.handles.among(share, fileId).some((each) => changes(each.grantedAccess));
  const isOwn = (lease: LeaseRow) => isOf(session, lease) && lease.r.state === READ && changes(access);
  if (tx.has("nfsRecalls")) recall(tx, session, delegationsOf(tx, share, fileId).filter(isOwn));
  const conflicts = (lease: LeaseRow) =>
    isOf(session, lease)
      ? isOwn(lease) && !tx.has("nfsRecalls") && !isAlone(tx, session, share, fileId)
      : changes(access) || !(tolerates & ShareBit.read) || hasWriter();
  const conflicting = delegationsOf(tx, share, fileId).filter(conflicts);
  const step = recall(tx, session, conflicting);
  const isForName = accessGroups(access) === Group.delete && !overwrites && !deletesOnClose;
  const passes = isForName && tolerates & ShareBit.read && conflicting.every(({ r }) => r.state === READ);
  return passes && tx.has("jointRecalls") ? null : step;
}

/** The holder could no longer send its opens of a file that is delete pending. */
export function recallNfsForDisposition(tx: Tx, { session, share, fileId }: HandleRow): Step {
  return tx.has("jointRecalls") ? recall(tx, session, delegationsOf(tx, share, fileId)) : null;
}

/** Other protocols can lock a file exclusively that they have opened only for reading. */
export function recallNfsForLock(tx: Tx, { session, share, fileId }: HandleRow, isExclusive: boolean): Step {
  const conflicts = (lease: LeaseRow) =>
    isOf(session, lease)
      ? isExclusive && lease.r.state === READ && tx.has("nfsRecalls")
      : isExclusive || lease.r.state === WRITE;
  return recall(tx, session, delegationsOf(tx, share, fileId).filter(conflicts));
}

/**
 * The holder's own changes of names and permissions recall too. Afterwards it could no longer send the opens that it has made
 * locally.
 */
export function recallNfsForEffect(tx: Tx, session: SessionRow, effect: v1.IEffectRecord): Step {
  const { paths, nfsDelegationCount } = tx.store.leases;
  if (nfsDelegationCount === 0 || effect.kind === v1.EffectKind.EFFECT_FENCE) return null;
  const [share, path] = [effect.share ?? "", effect.path ?? ""];
  // POSIX handles follow the rename of a directory by a POSIX session, and stop any other.
  const movesDirectory = effect.directory && !effect.posix && MOVES.has(effect.kind ?? 0);
  const met = new Set([
    ...delegationsOf(tx, share, effect.fileId ?? ""),
    ...delegationsOf(tx, share, effect.targetFileId ?? ""),
    ...(tx.has("nfsRecalls") ? [] : [...paths.at(share, path), ...paths.at(share, effect.targetPath ?? "")]),
    ...(movesDirectory ? paths.below(share, path) : []),
  ]);
  const isExempt = (lease: LeaseRow) =>
    lease.r.state === WRITE && isOf(session, lease) && setsOnlySizeOrTimes(effect);
  const conflicting = [...met].filter((lease) => lease.r.nfsDelegation && !isExempt(lease));
  return recall(
    tx,
    session,
    conflicting.sort((a, b) => (a.id < b.id ? -1 : 1)),
  );
}

/**
 * The break has no deadline: only the holder's node knows whether the client is waiting for the storage, so that node revokes.
 *
 * The call of an NFS client is not parked. Linux lets all its requests end before it binds its back channel again, so two clients
 * that waited for each other's delegations would never hear of the recalls.
 */
function recall(tx: Tx, caller: SessionRow, leases: readonly LeaseRow[]): Step {
  const [first] = leases;
  if (first === undefined) return null;
  for (const lease of leases.filter(({ r }) => !r.breaking)) {
    lease.r.breaking = true;
    tx.store.touch(lease);
    notify(tx, lease, 0, true);
  }
  const file = `${first.r.share}:${first.r.path}`;
  if (caller.r.clientRecord.length === 0) return { waitFor: `the return of the NFS delegation of ${file}` };
  const { recallWaitedMs } = first.r;
  const end = recallWaitedMs > 0 && { retryAfterMs: Math.max(1, limits.nfsRecallMs - recallWaitedMs) };
  return {
    refuse: fail(ErrorCode.FILE_NOT_AVAILABLE, `the NFS delegation of ${file} is being recalled`, {
      errno: "EWOULDBLOCK",
      ...end,
    }),
  };
}

export function* nfsDelegationsOf(store: Store, sessionId: number): Iterable<NfsDelegation> {
  const session = store.sessions.byId.get(sessionId);
  for (const { handles } of store.leases.nfsDelegationsOf(session?.client ?? ""))
    for (const handle of handles) {
      const delegation = handle.session === session && nfsDelegationOf(store, handle);
      if (delegation) yield delegation;
    }
}

export function isNfsRecalling(store: Store, sessionId: number, share: string, fileId: string): boolean {
  if (store.leases.nfsDelegationCount === 0) return false;
  const recalled = store.leases.ofFile(
    share,
    fileId,
    ({ r }) => r.nfsDelegation && r.breaking && r.state === READ,
  );
  return recalled.some(({ handles }) => [...handles].some(({ session }) => session.r.id === sessionId));
}

export function nfsDelegationOf(store: Store, handle: HandleRow | undefined): NfsDelegation | undefined {
  const lease = handle?.isOpen ? store.leases.of(handle)?.r : undefined;
  if (handle === undefined || !lease?.nfsDelegation) return undefined;
  return {
    handleId: lease.key,
    share: handle.share,
    path: handle.path,
    fileId: handle.fileId,
    isForWriting: lease.state === WRITE,
    isRecalled: lease.breaking,
    waitedMs: lease.recallWaitedMs,
    ageMs: store.cluster.r.clusterTimeMs - handle.openedMs,
  };
}
