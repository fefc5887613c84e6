import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { LeaseBit } from "../../wire/lease-state.js";
import { Command } from "./header.js";
import { body, bytes, u16, u32, u8 } from "./layout.js";
import type { Client } from "./clients.js";
import type { Connection } from "./connection.js";
import type { Open } from "./opens.js";
import type { Body, Request } from "./request.js";
import type { Session } from "./session.js";
import { SmbError, Status } from "./errors.js";

export const Oplock = { NONE: 0, LEVEL_2: 1, EXCLUSIVE: 8, BATCH: 9, LEASE: 0xff } as const;

const leaseNotice = body(44, {
  epoch: u16(2),
  flags: u32(4),
  key: bytes(8, 16),
  current: u32(24),
  next: u32(28),
});
const LEASE_ANSWER = 36;
const leaseAnswer = body(LEASE_ANSWER, { key: bytes(8, 16), state: u32(24) });
const oplockBreak = body(24, { level: u8(2), file: bytes(8, 16) });

const ACKNOWLEDGE = 1;
const READ_WRITE = LeaseBit.read | LeaseBit.write;
const EVERYTHING = READ_WRITE | LeaseBit.handle;

/** An oplock is a lease of its own; its key is made of the handle's id and this. */
const OPLOCK_MARK = Buffer.from("oplock\0\0", "latin1");

export function isOplockKey(key: Uint8Array | null | undefined): boolean {
  return OPLOCK_MARK.equals((key ?? OPLOCK_MARK).subarray(8));
}

/** The key of a handle's oplock. */
export function oplockKey(fileId: Uint8Array): Buffer {
  return Buffer.concat([fileId.subarray(0, 8), OPLOCK_MARK]);
}

/** The states of a lease that oplocks stand for. */
export const OPLOCK_STATES = new Map<number, number>([
  [Oplock.BATCH, EVERYTHING],
  [Oplock.EXCLUSIVE, READ_WRITE],
  [Oplock.LEVEL_2, LeaseBit.read],
]);

export function levelOf(state: number): number {
  if (state === EVERYTHING) return Oplock.BATCH;
  if (state === READ_WRITE) return Oplock.EXCLUSIVE;
  return state & LeaseBit.read ? Oplock.LEVEL_2 : Oplock.NONE;
}

/**
 * Linux answers the loss of write caching by sending the locks that it has cached, once. If it is still storing the new id of a
 * reclaimed handle, it sends the old one or nothing, and the locks are lost. So such a break waits for a pause in its reclaims.
 */
export const AFTER_RECLAIM_MS = 250;

/** The cluster takes back a part of a lease. */
export function onLeaseBreak(session: Session, notice: v1.ILeaseBreak): void {
  const { client } = session;
  const key = Buffer.from(notice.key ?? []);
  const name = key.toString("hex");
  const creating = client.creating.get(name);
  if (creating?.isNew) return void creating.held.push(() => onLeaseBreak(session, notice));
  const { clock, scheduler } = session.connection.server.runtime;
  const waitMs = (client.reclaimedMs ?? -Infinity) + AFTER_RECLAIM_MS - clock.monotonicMs();
  if (waitMs > 0 && notice.ackRequired && (notice.current ?? 0) & LeaseBit.write)
    return void scheduler.after(waitMs, () => onLeaseBreak(session, notice));
  const lease = client.leases.get(name);
  const [open] = lease?.opens ?? [];
  const epoch = notice.epoch ?? 0;
  if (lease === undefined || open === undefined) return;
  if (lease.told?.epoch === epoch && client.connections.includes(lease.told.by)) return;
  const by = isOplockKey(key) ? tellOplock(open, notice) : tellLease(client, open, key, notice);
  lease.told = { epoch, by, asked: notice.ackRequired ?? false };
}

function tellLease(client: Client, open: Open, key: Buffer, notice: v1.ILeaseBreak): Connection {
  const oldest = client.connections[0] ?? open.session.connection;
  const acknowledge = notice.ackRequired ?? false;
  const message = leaseNotice.write({
    epoch: open.leaseVersion === 1 ? 0 : (notice.epoch ?? 0),
    flags: acknowledge ? ACKNOWLEDGE : 0,
    key,
    // What ends without an answer is over already; clients want to hear what it was, and that is the right to read.
    current: acknowledge ? (notice.current ?? 0) : LeaseBit.read,
    next: notice.breakTo ?? 0,
  });
  oldest.notify(Command.OPLOCK_BREAK, message);
  return oldest;
}

function tellOplock(open: Open, notice: v1.ILeaseBreak): Connection {
  const { connection, id } = open.session;
  const keepsReading = notice.ackRequired && (notice.breakTo ?? 0) & LeaseBit.read;
  const level = keepsReading ? Oplock.LEVEL_2 : Oplock.NONE;
  connection.notify(Command.OPLOCK_BREAK, oplockBreak.write({ level, file: open.id }), id);
  return connection;
}

/**
 * Runs a create. Breaks of the lease that it asks for wait until it is answered: a client ignores one of a lease that it does
 * not know yet, and everybody would wait for its answer.
 */
export async function holdingBreaks<T>(
  request: Request,
  leaseKey: string,
  run: () => Promise<T>,
): Promise<T> {
  if (leaseKey === "") return run();
  const { creating, leases } = request.session.client;
  const present = creating.get(leaseKey) ?? { count: 0, isNew: !leases.has(leaseKey), held: [] };
  creating.set(leaseKey, present);
  present.count += 1;
  request.onAnswer = () => {
    present.count -= 1;
    if (present.count > 0) return;
    creating.delete(leaseKey);
    for (const tell of present.held) tell();
  };
  return run();
}

/** The client answers a break: of a lease by its key, of an oplock by the file. */
export async function acknowledge(request: Request): Promise<Body> {
  const ofLease = request.body.length >= 2 && request.body.readUInt16LE(0) === LEASE_ANSWER;
  if (!ofLease) return acknowledgeOplock(request);
  const { key, state } = leaseAnswer.read(request.body);
  await request.ask({ ackLease: { key, state } });
  return leaseAnswer.write({ key, state });
}

async function acknowledgeOplock(request: Request): Promise<Body> {
  const { level, file } = oplockBreak.read(request.body);
  const open = request.file(file);
  const key = Buffer.from(open.leaseKey, "hex");
  if (!isOplockKey(key)) throw new SmbError(Status.INVALID_DEVICE_STATE);
  const isLevel = level === Oplock.NONE || level === Oplock.LEVEL_2;
  const give = async (state: number) => request.ask({ ackLease: { key, state } });
  try {
    await give(isLevel ? level : 0);
  } catch (thrown) {
    const { code } = HoldfastError.from(thrown);
    // It answers what it was only told of.
    const lease = request.session.client.leases.get(open.leaseKey);
    if (lease?.told?.asked === false) throw new SmbError(Status.INVALID_OPLOCK_PROTOCOL);
    if (code !== ErrorCode.REQUEST_NOT_ACCEPTED) throw new SmbError(Status.INVALID_DEVICE_STATE);
    await give(0);
    throw new SmbError(Status.INVALID_OPLOCK_PROTOCOL);
  }
  if (level === Oplock.LEASE) throw new SmbError(Status.INVALID_PARAMETER);
  if (!isLevel) throw new SmbError(Status.INVALID_OPLOCK_PROTOCOL);
  return oplockBreak.write({ level, file: open.id });
}
