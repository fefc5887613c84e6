// The SMB2 packet header (MS-SMB2 2.2.1).

import { MalformedMessage, SmbError } from "./errors.js";
import { part, struct, u16, u32, u64, type ValuesOf } from "./layout.js";
import { STATUS_INVALID_PARAMETER } from "./status.js";

export const SMB2_NEGOTIATE = 0x00;
export const SMB2_SESSION_SETUP = 0x01;
export const SMB2_LOGOFF = 0x02;
export const SMB2_TREE_CONNECT = 0x03;
export const SMB2_TREE_DISCONNECT = 0x04;
export const SMB2_CREATE = 0x05;
export const SMB2_CLOSE = 0x06;
export const SMB2_FLUSH = 0x07;
export const SMB2_READ = 0x08;
export const SMB2_WRITE = 0x09;
export const SMB2_LOCK = 0x0a;
export const SMB2_IOCTL = 0x0b;
export const SMB2_CANCEL = 0x0c;
export const SMB2_ECHO = 0x0d;
export const SMB2_QUERY_DIRECTORY = 0x0e;
export const SMB2_CHANGE_NOTIFY = 0x0f;
export const SMB2_QUERY_INFO = 0x10;
export const SMB2_SET_INFO = 0x11;
export const SMB2_OPLOCK_BREAK = 0x12;

const COMMANDS = {
  SMB2_NEGOTIATE,
  SMB2_SESSION_SETUP,
  SMB2_LOGOFF,
  SMB2_TREE_CONNECT,
  SMB2_TREE_DISCONNECT,
  SMB2_CREATE,
  SMB2_CLOSE,
  SMB2_FLUSH,
  SMB2_READ,
  SMB2_WRITE,
  SMB2_LOCK,
  SMB2_IOCTL,
  SMB2_CANCEL,
  SMB2_ECHO,
  SMB2_QUERY_DIRECTORY,
  SMB2_CHANGE_NOTIFY,
  SMB2_QUERY_INFO,
  SMB2_SET_INFO,
  SMB2_OPLOCK_BREAK,
} as const;
export type Command = (typeof COMMANDS)[keyof typeof COMMANDS];

/** "CREATE" for SMB2_CREATE. */
export const COMMAND_NAMES: ReadonlyMap<number, string> = new Map(
  Object.entries(COMMANDS).map(([name, code]) => [code, name.slice("SMB2_".length)]),
);

export const SMB2_FLAGS_SERVER_TO_REDIR = 0x1;
export const SMB2_FLAGS_ASYNC_COMMAND = 0x2;
export const SMB2_FLAGS_RELATED_OPERATIONS = 0x4;
export const SMB2_FLAGS_SIGNED = 0x8;
export const SMB2_FLAGS_PRIORITY_MASK = 0x70;
export const SMB2_FLAGS_REPLAY_OPERATION = 0x20000000;

/** The first four bytes of a message. */
export const ProtocolId = { SMB2: 0x424d53fe, SMB1: 0x424d53ff, TRANSFORM: 0x424d53fd } as const;

export const HEADER = 64;
export const SIGNATURE_AT = 48;
/** As a FileId in a related compound: that of the previous request. As a MessageId: the message is a break notification. */
export const ALL_ONES = 0xffff_ffff_ffff_ffffn;

/** A request has ChannelSequence where a response has Status. With SMB2_FLAGS_ASYNC_COMMAND, AsyncId covers TreeId. */
export const Smb2Header = struct(HEADER, {
  ProtocolId: u32(0),
  StructureSize: u16(4),
  CreditCharge: u16(6),
  Status: u32(8),
  ChannelSequence: u16(8),
  Command: u16(12),
  /** CreditRequest or CreditResponse. */
  Credits: u16(14),
  Flags: u32(16),
  NextCommand: u32(20),
  MessageId: u64(24),
  AsyncId: u64(32),
  TreeId: u32(36),
  SessionId: u64(40),
});

export type Header = ValuesOf<typeof Smb2Header>;

/** `Smb2Header.read`, unrolled: it runs for every request. */
function readHeader(from: Buffer): Header {
  if (from.length < HEADER) throw new SmbError(STATUS_INVALID_PARAMETER);
  const { fields } = Smb2Header;
  return {
    ProtocolId: fields.ProtocolId.read(from),
    StructureSize: fields.StructureSize.read(from),
    CreditCharge: fields.CreditCharge.read(from),
    Status: fields.Status.read(from),
    ChannelSequence: fields.ChannelSequence.read(from),
    Command: fields.Command.read(from),
    Credits: fields.Credits.read(from),
    Flags: fields.Flags.read(from),
    NextCommand: fields.NextCommand.read(from),
    MessageId: fields.MessageId.read(from),
    AsyncId: fields.AsyncId.read(from),
    TreeId: fields.TreeId.read(from),
    SessionId: fields.SessionId.read(from),
  };
}

export function writeHeader(values: Partial<Header>): Buffer {
  const written = Smb2Header.write(values);
  written.writeUInt32LE(ProtocolId.SMB2, 0);
  written.writeUInt16LE(HEADER, 4);
  return written;
}

/** One request of a compound. `bytes` begins with the header and includes the padding before the next request. */
export interface Packet {
  readonly header: Header;
  readonly bytes: Buffer;
}

/** The requests of a compound may all run in one turn of the event loop. Clients send a handful. */
export const COMPOUND_MAX = 128;

/** The requests of a message, by NextCommand. Throws where they are malformed. */
export function splitCompound(message: Buffer): Packet[] {
  const packets: Packet[] = [];
  for (let at = 0; ; ) {
    const rest = at === 0 ? message : message.subarray(at);
    const header = readHeader(rest);
    const { NextCommand, StructureSize } = header;
    const length = NextCommand === 0 ? rest.length : NextCommand;
    if (
      header.ProtocolId !== ProtocolId.SMB2 ||
      StructureSize !== HEADER ||
      NextCommand % 8 !== 0 ||
      length < HEADER
    )
      throw new MalformedMessage("no SMB 2 header");
    packets.push({ header, bytes: part(rest, 0, length) });
    if (NextCommand === 0) return packets;
    if (packets.length === COMPOUND_MAX)
      throw new MalformedMessage(`a compound of more than ${COMPOUND_MAX} requests`);
    at += length;
  }
}
