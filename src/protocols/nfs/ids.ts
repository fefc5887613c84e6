/** Every id that a client is given is derived, so that each node can read it without a record. */
import { hash } from "node:crypto";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { XdrReader, XdrWriter } from "./wire/xdr.js";

export function digestOf(length: number, ...parts: readonly (string | number | bigint)[]): Buffer {
  return hash("sha256", parts.join("\0"), "buffer").subarray(0, length);
}

/** A host, through its reboots. With the address in it, cloned hosts of one name do not end each other's state. */
export function clientGuidOf(address: string, owner: Buffer): Buffer {
  return digestOf(limits.guidBytes, address, owner.toString("hex"));
}

/** One boot of a host. */
export function clientIdOf(guid: Buffer, verifier: Buffer): bigint {
  return digestOf(8, guid.toString("hex"), verifier.toString("hex")).readBigUInt64BE();
}

/**
 * Of the file node's session in which a client acts as this principal. A restored cluster has another uid, and may lack locks that
 * the client holds: it has to learn that its state is gone.
 */
export function fileSessionIdOf(clusterUid: string, clientId: bigint, principal: string): number {
  return (
    limits.proposedSessionIdMin +
    Number(digestOf(8, clusterUid, clientId, principal).readBigUInt64BE() >> 12n)
  );
}

/** sessionid4. */
export interface SessionId {
  readonly clientId: bigint;
  /** The sequence id of its CREATE_SESSION. */
  readonly number: number;
  /** Sessions that a client has at the same time differ in it, and so use different slots of the log. */
  readonly lane: number;
  readonly slots: number;
}

const LANE_UNIT = 2 ** 16;

export function readSessionId(reader: XdrReader): SessionId {
  const clientId = reader.u64();
  const number = reader.u32();
  const rest = reader.u32();
  return { clientId, number, lane: Math.floor(rest / LANE_UNIT), slots: rest % LANE_UNIT };
}

export function writeSessionId(writer: XdrWriter, { clientId, number, lane, slots }: SessionId): XdrWriter {
  return writer
    .u64(clientId)
    .u32(number)
    .u32(lane * LANE_UNIT + slots);
}

export const FIRST_SESSION = 1;

/** Each takes 2^36 sequences of the 2^53 that a request id has. */
export const SESSION_NUMBER_MAX = 2 ** 17 - 1;

/** The request id of an operation: it grows with the session, the slot's sequence id and the place in the compound. */
export function requestIdOf(
  session: SessionId,
  slot: number,
  sequenceId: number,
  place: number,
): v1.IRequestId {
  return {
    slot: session.lane * limits.slotsPerSession + slot,
    sequence: (session.number * 2 ** 32 + sequenceId) * limits.nfsOperationsMax + place,
  };
}

/** Of the two halves of a stateid's `other`. */
export const KEY_BYTES = 6;

/** stateid4. `open` names the handle, and `lockOwner` is zero in the stateid of the open itself. */
export interface Stateid {
  readonly seqid: number;
  readonly open: number;
  readonly lockOwner: number;
}

/** The two halves of `other` share its middle word. */
export function readStateid(reader: XdrReader): Stateid {
  const seqid = reader.u32();
  const high = reader.u32();
  const middle = reader.u32();
  return {
    seqid,
    open: high * 2 ** 16 + (middle >>> 16),
    lockOwner: (middle & 0xffff) * 2 ** 32 + reader.u32(),
  };
}

export function writeStateid(writer: XdrWriter, { seqid, open, lockOwner }: Stateid): XdrWriter {
  const middle = (open % 2 ** 16) * 2 ** 16 + Math.floor(lockOwner / 2 ** 32);
  return writer
    .u32(seqid)
    .u32(Math.floor(open / 2 ** 16))
    .u32(middle)
    .u32(lockOwner >>> 0);
}

/** Special stateids have zeros or ones in both halves. */
export const KEY_MAX = 2 ** (8 * KEY_BYTES) - 1;

/** A delegation has a handle of its own. Its stateid has ones in place of a lock owner, and never changes. */
export function delegationStateidOf(handleId: Uint8Array): Stateid {
  return { seqid: 1, open: Buffer.from(handleId).readUIntBE(0, KEY_BYTES), lockOwner: KEY_MAX };
}

export function isDelegation({ lockOwner }: Stateid): boolean {
  return lockOwner === KEY_MAX;
}

/** A half of a stateid that is not special. */
export function keyOf(...parts: readonly (string | number)[]): number {
  return 1 + (digestOf(KEY_BYTES, ...parts).readUIntBE(0, KEY_BYTES) % (KEY_MAX - 1));
}

export function bytesOfKey(key: number): Buffer {
  const bytes = Buffer.allocUnsafe(KEY_BYTES);
  bytes.writeUIntBE(key, 0, KEY_BYTES);
  return bytes;
}
