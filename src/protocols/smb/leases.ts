// Leases and oplocks are granted and broken by the replicated state (docs/internals/semantics.md). This file sends the notifications.

import { within } from "../../runtime/wait.js";
import type { v1 } from "../../wire/index.js";
import { LeaseBit } from "../../wire/lease-state.js";
import type { Client, Connection, Open, RequestInFlight, Session } from "./model.js";
import type { Request } from "./request.js";
import {
  SMB2_OPLOCK_LEVEL_BATCH,
  SMB2_OPLOCK_LEVEL_EXCLUSIVE,
  SMB2_OPLOCK_LEVEL_II,
  SMB2_OPLOCK_LEVEL_NONE,
} from "./wire/create.js";
import { SMB2_CLOSE, SMB2_SET_INFO } from "./wire/header.js";
import {
  LeaseBreakNotification,
  OplockBreak,
  SMB2_NOTIFY_BREAK_LEASE_FLAG_ACK_REQUIRED,
} from "./wire/messages.js";

const READ_WRITE = LeaseBit.read | LeaseBit.write;
const READ_WRITE_HANDLE = READ_WRITE | LeaseBit.handle;

/** An oplock is a lease of its own, whose key is the persistent half of the FileId and this suffix. */
const OPLOCK_SUFFIX = Buffer.from("oplock\0\0", "latin1");

export function isOplockKey(key: Uint8Array | null | undefined): boolean {
  return OPLOCK_SUFFIX.equals((key ?? OPLOCK_SUFFIX).subarray(8));
}

export function oplockKey(fileId: Uint8Array): Buffer {
  return Buffer.concat([fileId.subarray(0, 8), OPLOCK_SUFFIX]);
}

/** The lease state for each oplock level. */
export const OPLOCK_STATES = new Map<number, number>([
  [SMB2_OPLOCK_LEVEL_BATCH, READ_WRITE_HANDLE],
  [SMB2_OPLOCK_LEVEL_EXCLUSIVE, READ_WRITE],
  [SMB2_OPLOCK_LEVEL_II, LeaseBit.read],
]);

export function oplockLevelOf(state: number): number {
  if (state === READ_WRITE_HANDLE) return SMB2_OPLOCK_LEVEL_BATCH;
  if (state === READ_WRITE) return SMB2_OPLOCK_LEVEL_EXCLUSIVE;
  return state & LeaseBit.read ? SMB2_OPLOCK_LEVEL_II : SMB2_OPLOCK_LEVEL_NONE;
}

/**
 * Linux answers the loss of write caching by sending the locks that it has cached, once. If it is still storing the new id of a
 * reclaimed handle, it sends the old one or nothing, and the locks are lost. So such a break waits for a pause in its reclaims.
 */
export const AFTER_RECLAIM_MS = 250;

/** The cluster breaks a lease or an oplock of this session's client. */
export function onLeaseBreak(session: Session, notice: v1.ILeaseBreak, mayWait = true): void {
  const { client } = session;
  const key = Buffer.from(notice.key ?? []);
  const name = key.toString("hex");
  const creating = client.creating.get(name);
  if (creating?.isNew) return void creating.deferred.push(() => onLeaseBreak(session, notice));
  const { clock, scheduler } = session.connection.server.runtime;
  const waitMs = (client.reclaimedMs ?? -Infinity) + AFTER_RECLAIM_MS - clock.monotonicMs();
  if (waitMs > 0 && notice.ackRequired && (notice.current ?? 0) & LeaseBit.write)
    return void scheduler.after(waitMs, () => onLeaseBreak(session, notice));
  const lease = client.leases.get(name);
  const [open] = lease?.opens ?? [];
  const epoch = notice.epoch ?? 0;
  if (lease === undefined || open === undefined) return;
  if (lease.notified?.epoch === epoch && client.connections.includes(lease.notified.on)) return;
  const changing = mayWait && open.directory && !notice.breakTo ? changeInFlight(client) : undefined;
  if (changing !== undefined)
    return void within(scheduler, AFTER_CHANGE_MS, responseTo(changing)).then(() =>
      onLeaseBreak(session, notice, false),
    );
  const on = isOplockKey(key) ? sendOplockBreak(open, notice) : sendLeaseBreak(client, open, key, notice);
  lease.notified = { epoch, on, ackRequired: notice.ackRequired ?? false };
}

/** The response to a change precedes the directory lease break that it causes, as smbtorture's dirlease tests expect. It may wait for that break, though. */
const AFTER_CHANGE_MS = 20;

function changeInFlight({ connections }: Client): RequestInFlight | undefined {
  return connections
    .flatMap((connection) => connection.inFlight())
    .find(
      ({ header, isAsync }) =>
        !isAsync && (header.Command === SMB2_SET_INFO || header.Command === SMB2_CLOSE),
    );
}

function responseTo(request: RequestInFlight): Promise<void> {
  const earlier = request.onResponse;
  return new Promise((resolve) => {
    request.onResponse = (response) => {
      earlier?.(response);
      resolve();
    };
  });
}

/** MS-SMB2 3.3.4.7 */
function sendLeaseBreak(client: Client, open: Open, LeaseKey: Buffer, notice: v1.ILeaseBreak): Connection {
  const oldest = client.connections[0] ?? open.session.connection;
  oldest.notify(
    LeaseBreakNotification.write({
      NewEpoch: open.leaseVersion === 1 ? 0 : (notice.epoch ?? 0),
      Flags: notice.ackRequired ? SMB2_NOTIFY_BREAK_LEASE_FLAG_ACK_REQUIRED : 0,
      LeaseKey,
      // A break without acknowledgment is already complete. Clients expect the state before it, which is read caching.
      CurrentLeaseState: notice.ackRequired ? (notice.current ?? 0) : LeaseBit.read,
      NewLeaseState: notice.breakTo ?? 0,
    }),
  );
  return oldest;
}

/** MS-SMB2 3.3.4.6 */
function sendOplockBreak(open: Open, notice: v1.ILeaseBreak): Connection {
  const { connection, id } = open.session;
  const keepsReading = notice.ackRequired && (notice.breakTo ?? 0) & LeaseBit.read;
  const OplockLevel = keepsReading ? SMB2_OPLOCK_LEVEL_II : SMB2_OPLOCK_LEVEL_NONE;
  connection.notify(OplockBreak.write({ OplockLevel, FileId: open.id }), id);
  return connection;
}

/**
 * Defers breaks of the lease that a CREATE requests until its response is sent. A client ignores the break of a lease that it does not
 * know yet, and other clients would wait for the acknowledgment.
 */
export function deferBreaks(request: Request, lease: v1.ILeaseRequest | null): void {
  const key = Buffer.from(lease?.key ?? []).toString("hex");
  if (key === "") return;
  const { creating, leases } = request.session.client;
  const creates = creating.get(key) ?? { count: 0, isNew: !leases.has(key), deferred: [] };
  creating.set(key, creates);
  creates.count += 1;
  request.onResponse = () => {
    creates.count -= 1;
    if (creates.count > 0) return;
    creating.delete(key);
    for (const send of creates.deferred) send();
  };
}
