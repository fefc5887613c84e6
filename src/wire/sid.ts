/** Security identifiers (MS-DTYP 2.4.2). In memory a SID is its canonical string, so equal SIDs are equal strings. */
import { ErrorCode, HoldfastError } from "./errors.js";

/** Well-known SIDs (MS-DTYP 2.4.2.4). */
export const WellKnownSid = {
  EVERYONE: "S-1-1-0",
  CREATOR_OWNER: "S-1-3-0",
  CREATOR_GROUP: "S-1-3-1",
  OWNER_RIGHTS: "S-1-3-4",
  NETWORK: "S-1-5-2",
  AUTHENTICATED_USERS: "S-1-5-11",
  LOCAL_SYSTEM: "S-1-5-18",
  BUILTIN_ADMINISTRATORS: "S-1-5-32-544",
  BUILTIN_USERS: "S-1-5-32-545",
} as const;

export const SUB_AUTHORITIES_MAX = 15;
const HEADER_BYTES = 8;
const UINT32_MAX = 0xffff_ffff;
const SID_STRING = /^S-1-(\d{1,10}|0x[0-9a-f]{12})((?:-\d{1,10}){0,15})$/i;

interface Parts {
  readonly authority: number;
  readonly subAuthorities: readonly number[];
}

/** The canonical form of a SID string (MS-DTYP 2.4.2.1); null if the text is not a SID. */
export function parseSid(text: string): string | null {
  const parts = partsOf(text);
  return parts && format(parts);
}

/** The binary form (MS-DTYP 2.4.2.2). Throws INVALID_ARGUMENT if the text is not a SID. */
export function encodeSid(sid: string): Buffer {
  const parts = partsOf(sid);
  if (parts === null)
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${JSON.stringify(sid.slice(0, 200))} is not a SID`);
  const bytes = Buffer.alloc(HEADER_BYTES + 4 * parts.subAuthorities.length);
  bytes[0] = 1;
  bytes[1] = parts.subAuthorities.length;
  bytes.writeUIntBE(parts.authority, 2, 6);
  parts.subAuthorities.forEach((value, i) => bytes.writeUInt32LE(value, HEADER_BYTES + 4 * i));
  return bytes;
}

/** The binary SID at `offset` and its length in bytes; null if it is malformed or truncated. */
export function decodeSid(data: Uint8Array, offset = 0): { sid: string; length: number } | null {
  const count = data[offset + 1];
  if (data[offset] !== 1 || count === undefined || count > SUB_AUTHORITIES_MAX) return null;
  const length = HEADER_BYTES + 4 * count;
  if (offset + length > data.length) return null;
  const bytes = Buffer.from(data.buffer, data.byteOffset + offset, length);
  const subAuthorities = Array.from({ length: count }, (_, i) => bytes.readUInt32LE(HEADER_BYTES + 4 * i));
  return { sid: format({ authority: bytes.readUIntBE(2, 6), subAuthorities }), length };
}

function partsOf(text: string): Parts | null {
  const [, authority, rest] = SID_STRING.exec(text) ?? [];
  if (authority === undefined || rest === undefined) return null;
  const subAuthorities = rest.split("-").slice(1).map(Number);
  return subAuthorities.some((value) => value > UINT32_MAX)
    ? null
    : { authority: Number(authority), subAuthorities };
}

function format({ authority, subAuthorities }: Parts): string {
  const head = authority > UINT32_MAX ? `0x${authority.toString(16).padStart(12, "0")}` : authority;
  return ["S-1", head, ...subAuthorities].join("-");
}
