import { limits } from "../../wire/limits.js";
import type { v1 } from "../../wire/index.js";
import { EventKind } from "../events.js";
import { bytesOf, type Id, idOf, shortHex } from "../ids.js";
import { LeaseBit, leaseText, toLeaseState } from "../../wire/lease-state.js";
import type { HandleRow } from "../tables/handle-row.js";
import { LeaseRow, type LeaseTraits } from "../tables/leases.js";
import type { Tx } from "../tx.js";
import { noteFlushed } from "./names.js";

/** Sends the notification and starts the holder's time. */
export function startBreak(tx: Tx, lease: LeaseRow, to: number): void {
  const r = lease.r;
  r.breaking = true;
  r.stored = false;
  r.breakToRequested = to;
  r.breakToRequired = to;
  countEpoch(lease);
  const persistent = [...lease.handles].some((handle) => handle.isProtected);
  r.breakDeadlineMs = tx.nowMs + (persistent ? limits.breakAckPersistentMs : limits.breakAckMs);
  tx.store.deadlines.schedule(lease, r.breakDeadlineMs);
  tx.store.touch(lease);
  notify(tx, lease, to, true);
}

/** Keeps a break for a holder that is away: what it has stays as it is until it is back (semantics.md C6). */
export function storeBreak(tx: Tx, lease: LeaseRow, required: number): void {
  const r = lease.r;
  r.breaking = true;
  r.stored = true;
  r.breakToRequested = r.state;
  r.breakToRequired = required;
  r.breakDeadlineMs = 0;
  tx.store.touch(lease);
}

/** The holder is back: a stored break goes out now, one whose notification may be lost goes out again. */
export function deliverBreak(tx: Tx, lease: LeaseRow): void {
  if (!lease.r.breaking) return;
  if (lease.r.stored) startBreak(tx, lease, lease.r.breakToRequired);
  else notify(tx, lease, lease.r.breakToRequested, true);
}

/** Tells the holder of a lease, through the node that owns its session, what is left of it; nothing is sent when it is away. */
export function notify(tx: Tx, lease: LeaseRow, to: number, ackRequired: boolean): void {
  const holder = lease.reachable();
  if (holder === null) return;
  const r = lease.r;
  tx.emit(
    EventKind.leaseBreak,
    holder.ownerNode,
    `lease ${shortHex(lease.key)} on ${r.share}:${r.path}: ${leaseText(r.state)} to ${leaseText(to)}`,
    {
      sessionId: holder.session.r.id,
      handleId: bytesOf(holder.id),
      clientGuid: r.clientGuid,
      leaseBreak: {
        clientGuid: r.clientGuid,
        key: r.key,
        current: r.state,
        breakTo: to,
        epoch: r.epoch,
        ackRequired,
        version: r.version,
      },
    },
  );
}

/** Ends a break with this state and lets waiters go on. */
export function endBreak(tx: Tx, lease: LeaseRow, state: number): void {
  const r = lease.r;
  r.breaking = false;
  r.stored = false;
  r.breakToRequested = 0;
  r.breakToRequired = 0;
  r.breakDeadlineMs = 0;
  lowerTo(tx, lease, state);
  tx.store.touch(lease);
  tx.wake(r.share, r.path, r.fileId);
}

/** An acknowledgement that answers the notification; a lower target that came meanwhile needs a second one. */
export function acknowledge(tx: Tx, lease: LeaseRow, state: number): void {
  const required = lease.r.breakToRequired;
  if ((state & ~required) === 0) {
    endBreak(tx, lease, state);
    return;
  }
  lowerTo(tx, lease, state);
  startBreak(tx, lease, toLeaseState(state & required));
  tx.wake(lease.r.share, lease.r.path, lease.r.fileId);
}

function lowerTo(tx: Tx, { r }: LeaseRow, state: number): void {
  if ((r.state & ~state & LeaseBit.write) !== 0) noteFlushed(tx, r.share, r.fileId);
  r.state = toLeaseState(state);
}

/** Changes the state of a lease outside a break. */
export function setState(tx: Tx, lease: LeaseRow, state: number): void {
  if (lease.r.state === state) return;
  lease.r.state = state;
  countEpoch(lease);
  tx.store.touch(lease);
}

/** The epoch lets a client order a break and a reply that overtook each other: every change counts. */
function countEpoch(lease: LeaseRow): void {
  lease.r.epoch = (lease.r.epoch + 1) & 0xffff;
}

/** State that a lease will have when the break in progress is over; its present one without a break. */
export function comingState(lease: LeaseTraits): number {
  return toLeaseState(lease.r.breaking ? lease.r.state & lease.r.breakToRequired : lease.r.state);
}

/** The key by which its client knows a handle's lease; empty for an oplock, whose key only its node knows. */
export function clientsKey(tx: Tx, handle: HandleRow): Id {
  return tx.store.leases.of(handle)?.r.oplock ? "" : handle.leaseKey;
}

/** The same of what is asked for. */
export function askedKey(request: v1.ILeaseRequest | null | undefined): Id {
  return request?.oplock ? "" : idOf(request?.key);
}

/** An oplock goes with its handle to the client that takes that up: another guid of the same user may. */
export function followHandle(tx: Tx, handle: HandleRow, client: Id): void {
  const lease = tx.store.leases.of(handle);
  if (!lease?.r.oplock || handle.client === client) return;
  const { leases, deadlines } = tx.store;
  leases.remove(lease);
  tx.store.drop(lease);
  handle.client = client;
  const moved = new LeaseRow({ ...lease.r, clientGuid: bytesOf(client) });
  moved.handles.add(handle);
  leases.add(moved);
  tx.store.touch(moved);
  if (moved.r.breakDeadlineMs !== 0) deadlines.schedule(moved, moved.r.breakDeadlineMs);
}

/** The last handle of a lease takes the lease with it: that answers a break in progress with "none". */
export function leaveLease(tx: Tx, handle: HandleRow): void {
  const lease = tx.store.leases.of(handle);
  if (lease === undefined) return;
  lease.handles.delete(handle);
  if (lease.handles.size > 0) return;
  if (lease.r.breaking) endBreak(tx, lease, 0);
  tx.store.leases.remove(lease);
  tx.store.drop(lease);
}
