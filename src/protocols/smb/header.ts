import { SmbError, Status } from "./errors.js";
import { part, struct, u16, u32, u64 } from "./layout.js";

/** The commands by their numbers. */
export const Command = {
  NEGOTIATE: 0,
  SESSION_SETUP: 1,
  LOGOFF: 2,
  TREE_CONNECT: 3,
  TREE_DISCONNECT: 4,
  CREATE: 5,
  CLOSE: 6,
  FLUSH: 7,
  READ: 8,
  WRITE: 9,
  LOCK: 10,
  IOCTL: 11,
  CANCEL: 12,
  ECHO: 13,
  QUERY_DIRECTORY: 14,
  CHANGE_NOTIFY: 15,
  QUERY_INFO: 16,
  SET_INFO: 17,
  OPLOCK_BREAK: 18,
} as const;
export type Command = (typeof Command)[keyof typeof Command];

export const Flag = {
  ANSWER: 1,
  ASYNC: 2,
  RELATED: 4,
  SIGNED: 8,
  PRIORITY: 0x70,
  REPLAY: 0x20000000,
} as const;

/** First four bytes of a message. */
export const Protocol = { SMB2: 0x424d53fe, SMB1: 0x424d53ff, SEALED: 0x424d53fd } as const;

export const HEADER = 64;
export const SIGNATURE_AT = 48;
/** "The one of the request before" where an id stands, and "none" in a notice. */
export const ALL_ONES = 0xffff_ffff_ffff_ffffn;

/** `asyncId` stands in the place of `treeId` where the flag says so. */
export const header = struct(HEADER, {
  protocol: u32(0),
  size: u16(4),
  creditCharge: u16(6),
  /** Of an answer. In a request the lower half is the channel sequence. */
  status: u32(8),
  channelSequence: u16(8),
  command: u16(12),
  credits: u16(14),
  flags: u32(16),
  next: u32(20),
  messageId: u64(24),
  asyncId: u64(32),
  treeId: u32(36),
  sessionId: u64(40),
});

export type Header = ReturnType<typeof header.read>;

/** As `header.read`, at a fraction of its cost: each request has one. */
function readHeader(from: Buffer): Header {
  if (from.length < HEADER) throw new SmbError(Status.INVALID_PARAMETER);
  const { fields } = header;
  return {
    protocol: fields.protocol.read(from),
    size: fields.size.read(from),
    creditCharge: fields.creditCharge.read(from),
    status: fields.status.read(from),
    channelSequence: fields.channelSequence.read(from),
    command: fields.command.read(from),
    credits: fields.credits.read(from),
    flags: fields.flags.read(from),
    next: fields.next.read(from),
    messageId: fields.messageId.read(from),
    asyncId: fields.asyncId.read(from),
    treeId: fields.treeId.read(from),
    sessionId: fields.sessionId.read(from),
  };
}

/** The header of an answer or a notice. */
export function writeHeader(values: Parameters<typeof header.write>[0]): Buffer {
  const written = header.write(values);
  written.writeUInt32LE(Protocol.SMB2, 0);
  written.writeUInt16LE(HEADER, 4);
  return written;
}

/** One request of a message: its header, and its bytes from the header on, the filling before the next one included. */
export interface Part {
  readonly header: Header;
  readonly bytes: Buffer;
}

/** Requests of one message, which may all be served in one turn of the event loop. Clients send a handful. */
export const COMPOUND_MAX = 128;

/** The requests of a message. Throws SmbError where they are not well formed. */
export function partsOf(message: Buffer): Part[] {
  const parts: Part[] = [];
  for (let at = 0; ; ) {
    const rest = message.subarray(at);
    const head = readHeader(rest);
    const length = head.next === 0 ? rest.length : head.next;
    if (head.protocol !== Protocol.SMB2 || head.size !== HEADER || head.next % 8 !== 0 || length < HEADER)
      throw new MalformedMessage("no SMB 2 header");
    parts.push({ header: head, bytes: part(rest, 0, length) });
    if (head.next === 0) return parts;
    if (parts.length === COMPOUND_MAX)
      throw new MalformedMessage(`a compound of more than ${COMPOUND_MAX} requests`);
    at += length;
  }
}

/** What no client sends that means well: the connection ends, without an answer. */
export class MalformedMessage extends Error {
  override readonly name = "MalformedMessage";
}
