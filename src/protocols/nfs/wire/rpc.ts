/** ONC RPC over TCP (RFC 5531). */
import { limits } from "../../../wire/limits.js";
import { LengthFramer } from "../../framer.js";
import { BadXdr, XdrReader, XdrWriter } from "./xdr.js";
import { type Credentials, NOBODY } from "../../../modes/rules.js";

export const RPC_VERSION = 2;
export const CALL = 0;
const REPLY = 1;
const MSG_ACCEPTED = 0;
const MSG_DENIED = 1;
const RPC_MISMATCH = 0;
const AUTH_ERROR = 1;
const LAST_FRAGMENT = 2 ** 31;
export const AUTH_BYTES_MAX = 400;
export const AUTH_SYS_GIDS_MAX = 16;

export const AUTH_NONE = 0;
export const AUTH_SYS = 1;

export const AcceptStat = {
  SUCCESS: 0,
  PROG_UNAVAIL: 1,
  PROG_MISMATCH: 2,
  PROC_UNAVAIL: 3,
  GARBAGE_ARGS: 4,
} as const;

export const AuthStat = { AUTH_BADCRED: 1, AUTH_TOOWEAK: 5 } as const;

/** Joins the fragments that a socket brings into records (section 11). Throws BadXdr for one beyond the limits. */
export function recordFramer(onRecord: (record: Buffer) => void): LengthFramer {
  let fragments: Buffer[] = [];
  let bytes = 0;
  let isLast = false;
  const end = () => {
    const record = fragments.length === 1 ? (fragments[0] as Buffer) : Buffer.concat(fragments);
    fragments = [];
    bytes = 0;
    onRecord(record);
  };
  const lengthOf = (head: number) => {
    const length = head % LAST_FRAGMENT;
    isLast = head >= LAST_FRAGMENT;
    bytes += length;
    if (bytes > limits.nfsRecordBytesMax) throw new BadXdr(`a record of ${bytes} bytes`);
    if (fragments.length === limits.nfsFragmentsMax) throw new BadXdr("a record of too many fragments");
    if (isLast && length === 0) end();
    return length;
  };
  return new LengthFramer(lengthOf, (fragment) => {
    fragments.push(fragment);
    if (isLast) end();
  });
}

/** A record of one fragment, whose mark `endRecord` fills in. */
export function beginRecord(xid: number, type: number): XdrWriter {
  return new XdrWriter().u32(0).u32(xid).u32(type);
}

export function endRecord(record: XdrWriter): Uint8Array[] {
  record.patch(0, LAST_FRAGMENT + record.length - 4);
  return record.pieces();
}

export interface CallHeader {
  readonly xid: number;
  readonly rpcVersion: number;
  readonly program: number;
  readonly version: number;
  readonly procedure: number;
  /** Null: of a flavor that is not served. */
  readonly credential: Credentials | null;
}

export function readCall(reader: XdrReader): CallHeader {
  const xid = reader.u32();
  if (reader.u32() !== CALL) throw new BadXdr("a message that is no RPC call");
  const call = {
    xid,
    rpcVersion: reader.u32(),
    program: reader.u32(),
    version: reader.u32(),
    procedure: reader.u32(),
    credential: credentialOf(reader.u32(), reader.opaque(AUTH_BYTES_MAX)),
  };
  // The verifier, which neither flavor uses.
  reader.u32();
  reader.skipOpaque(AUTH_BYTES_MAX);
  return call;
}

function credentialOf(flavor: number, body: Buffer): Credentials | null {
  if (flavor !== AUTH_SYS) return flavor === AUTH_NONE ? NOBODY : null;
  const reader = new XdrReader(body);
  // The stamp and the machine's name.
  reader.u32();
  reader.skipOpaque();
  const credential = { uid: reader.u32(), gid: reader.u32(), gids: [] as number[] };
  const count = reader.u32();
  if (count > AUTH_SYS_GIDS_MAX) throw new BadXdr(`a credential with ${count} groups`);
  while (credential.gids.length < count) credential.gids.push(reader.u32());
  return credential;
}

export function isReply(record: Buffer): boolean {
  return record.length >= 8 && record.readUInt32BE(4) === REPLY;
}

/** Reads a reply up to its results. False: the call was not executed. */
export function readReply(reader: XdrReader): boolean {
  const [, , stat] = [reader.u32(), reader.u32(), reader.u32()];
  if (stat !== MSG_ACCEPTED) return false;
  // The verifier.
  reader.u32();
  reader.opaque(AUTH_BYTES_MAX);
  return reader.u32() === AcceptStat.SUCCESS;
}

export function accepted(xid: number, stat: keyof typeof AcceptStat): XdrWriter {
  return beginRecord(xid, REPLY).u32(MSG_ACCEPTED).u32(AUTH_NONE).u32(0).u32(AcceptStat[stat]);
}

export function authError(xid: number, stat: keyof typeof AuthStat): XdrWriter {
  return beginRecord(xid, REPLY).u32(MSG_DENIED).u32(AUTH_ERROR).u32(AuthStat[stat]);
}

export function rpcMismatch(xid: number): XdrWriter {
  return beginRecord(xid, REPLY).u32(MSG_DENIED).u32(RPC_MISMATCH).u32(RPC_VERSION).u32(RPC_VERSION);
}
