/** The sessions of one client (RFC 8881, 18.36), and the record in which the log keeps them for the next node. */
import { limits } from "../../wire/limits.js";
import { BackChannel } from "./back-channel.js";
import { FIRST_SESSION, SESSION_NUMBER_MAX, type SessionId } from "./ids.js";
import { Slot } from "./slots.js";
import { NfsError } from "./wire/status.js";
import { XdrReader, XdrWriter } from "./wire/xdr.js";

/** channel_attrs4, in its order. */
export interface ChannelLimits {
  readonly requestBytes: number;
  readonly responseBytes: number;
  readonly cachedBytes: number;
  readonly operations: number;
  readonly slots: number;
}

export const SERVER_LIMITS: ChannelLimits = {
  requestBytes: limits.nfsRecordBytesMax,
  responseBytes: limits.nfsRecordBytesMax,
  cachedBytes: limits.nfsCachedReplyBytesMax,
  operations: limits.nfsOperationsMax,
  slots: limits.slotsPerSession,
};

export interface Session {
  readonly id: SessionId;
  readonly limits: ChannelLimits;
  readonly slots: readonly Slot[];
  backChannel?: BackChannel;
}

const RECORD_FORMAT = 1;

export class SessionTable {
  /** The log has not been given the latest change. */
  isChanged = false;
  /** The callbacks that the next node has to send, for `LockWaiters`. The record has as many as fit. */
  owedCallbacks: readonly Buffer[] = [];
  /** The oldest first. */
  private sessions: Session[] = [];

  /** `lastNumber`: of the last CREATE_SESSION. Null: the client has no record, which cluster versions before 11 do not keep. */
  constructor(
    private readonly clientId: bigint,
    private lastNumber: number | null,
  ) {}

  /** Each account of a client has a copy of the record, and one that was not exported for a while has an old one. */
  static fromRecords(clientId: bigint, records: readonly Uint8Array[]): SessionTable {
    const tables = records.filter(({ length }) => length > 0).map((record) => this.read(clientId, record));
    tables.sort((a, b) => b.nextNumber - a.nextNumber || a.sessions.length - b.sessions.length);
    return tables[0] ?? new SessionTable(clientId, null);
  }

  private static read(clientId: bigint, record: Uint8Array): SessionTable {
    const from = new XdrReader(Buffer.from(record));
    if (from.u32() !== RECORD_FORMAT) return new SessionTable(clientId, null);
    const table = new SessionTable(clientId, from.u32());
    table.sessions = from.array(limits.nfsSessionsPerClientMax, () => {
      const [number, lane, agreed] = [from.u32(), from.u32(), readLimits(from)];
      return sessionOf({ clientId, number, lane, slots: agreed.slots }, agreed, null);
    });
    if (from.isAtEnd) return table;
    for (const session of table.sessions)
      if (from.bool()) session.backChannel = BackChannel.read(session.id, from);
    const owed: Buffer[] = [];
    while (!from.isAtEnd) owed.push(from.opaque());
    table.owedCallbacks = owed;
    return table;
  }

  toRecord(): Buffer {
    const to = new XdrWriter().u32(RECORD_FORMAT).u32(this.nextNumber - 1);
    to.u32(this.sessions.length);
    for (const { id, limits } of this.sessions) writeLimits(to.u32(id.number).u32(id.lane), limits);
    if (!this.sessions.some(({ backChannel }) => backChannel)) return to.since(0);
    for (const { backChannel } of this.sessions) {
      to.bool(backChannel !== undefined);
      backChannel?.write(to);
    }
    for (const callback of this.owedCallbacks)
      if (to.length + callback.length < limits.largeClientRecordBytesMax) to.opaque(callback);
    return to.since(0);
  }

  /** Of the newest session that can be called. */
  get backChannel(): BackChannel | undefined {
    return this.sessions.findLast(({ backChannel }) => backChannel?.isUp)?.backChannel;
  }

  get isEmpty(): boolean {
    return this.sessions.length === 0;
  }

  /** The sequence id of the next CREATE_SESSION. */
  get nextNumber(): number {
    return (this.lastNumber ?? FIRST_SESSION - 1) + 1;
  }

  /** Its retry changes nothing. With all lanes taken, the oldest session goes: some clients give one up without destroying it. */
  create(number: number, agreed: ChannelLimits): Session {
    const last = this.sessions.at(-1);
    if (last?.id.number === number && number === this.lastNumber) return last;
    const isInOrder = this.lastNumber === null ? number >= FIRST_SESSION : number === this.nextNumber;
    if (!isInOrder || number > SESSION_NUMBER_MAX) throw new NfsError("SEQ_MISORDERED");
    const taken = this.sessions.map(({ id }) => id.lane);
    const lane =
      [...Array(limits.nfsSessionsPerClientMax).keys()].find((each) => !taken.includes(each)) ??
      taken[0] ??
      0;
    return this.add(sessionOf({ clientId: this.clientId, number, lane, slots: agreed.slots }, agreed, 0));
  }

  /** A session that is newer than the record was created at a node that could not write one. */
  find(id: SessionId): Session {
    if (id.number >= this.nextNumber)
      return this.add(sessionOf(id, { ...SERVER_LIMITS, slots: id.slots }, null));
    const session = this.sessions.find((each) => each.id.number === id.number);
    if (session?.id.lane !== id.lane || session.id.slots !== id.slots) throw new NfsError("BADSESSION");
    return session;
  }

  destroy(id: SessionId): void {
    const session = this.find(id);
    this.sessions = this.sessions.filter((each) => each !== session);
    this.isChanged = true;
  }

  private add(session: Session): Session {
    this.sessions = [...this.sessions.filter(({ id }) => id.lane !== session.id.lane), session];
    this.lastNumber = session.id.number;
    this.isChanged = true;
    return session;
  }
}

function sessionOf(id: SessionId, agreed: ChannelLimits, sequenceId: number | null): Session {
  return { id, limits: agreed, slots: Array.from({ length: id.slots }, () => new Slot(sequenceId)) };
}

/** Within this server's own. */
export function readLimits(from: XdrReader): ChannelLimits {
  const atMost = (name: keyof ChannelLimits) => Math.min(from.u32(), SERVER_LIMITS[name]);
  return {
    requestBytes: atMost("requestBytes"),
    responseBytes: atMost("responseBytes"),
    cachedBytes: atMost("cachedBytes"),
    operations: atMost("operations"),
    slots: atMost("slots"),
  };
}

export function writeLimits(to: XdrWriter, agreed: ChannelLimits): XdrWriter {
  to.u32(agreed.requestBytes).u32(agreed.responseBytes).u32(agreed.cachedBytes);
  return to.u32(agreed.operations).u32(agreed.slots);
}
