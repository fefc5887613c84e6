/** Security descriptors in their self-relative binary form (MS-DTYP 2.4.6). A SACL is kept, and never evaluated. */
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { decodeSid, encodeSid } from "../wire/sid.js";

/** About 450 entries for domain accounts. */
export const DESCRIPTOR_BYTES_MAX = 16 * 1024;

/** MS-DTYP 2.4.4.1. */
export const AceFlag = {
  OBJECT_INHERIT: 0x1,
  CONTAINER_INHERIT: 0x2,
  NO_PROPAGATE_INHERIT: 0x4,
  INHERIT_ONLY: 0x8,
  INHERITED: 0x10,
} as const;

/** The control bits that describe the DACL. */
export const Control = { AUTO_INHERIT_REQ: 0x100, AUTO_INHERITED: 0x400, PROTECTED: 0x1000 } as const;

/** SECURITY_INFORMATION (MS-DTYP 2.4.7): the parts that a query or a change is about. */
export const Part = {
  OWNER: 0x1,
  GROUP: 0x2,
  DACL: 0x4,
  SACL: 0x8,
  LABEL: 0x10,
  ATTRIBUTE: 0x20,
  SCOPE: 0x40,
} as const;
/** The parts that decide about access. */
export const ACCESS_PARTS = Part.OWNER | Part.GROUP | Part.DACL;
/** The parts that share the SACL, each with its own types of entries. */
export const SACL_PARTS = Part.SACL | Part.LABEL | Part.ATTRIBUTE | Part.SCOPE;
export const ALL_PARTS = ACCESS_PARTS | SACL_PARTS;

/** An access control entry. */
export interface Ace {
  readonly allow: boolean;
  readonly flags: number;
  readonly mask: number;
  readonly sid: string;
}

export interface Descriptor {
  readonly control: number;
  readonly owner: string | null;
  readonly group: string | null;
  /** Null is the NULL DACL, which allows everything. Undefined: the descriptor has no DACL part. */
  readonly dacl: readonly Ace[] | null | undefined;
  readonly sacl?: Sacl | undefined;
}

/** Its entries are as a client has sent them. */
export interface Sacl {
  readonly control: number;
  readonly entries: readonly Buffer[];
}

const HEADER_BYTES = 20;
const ACL_HEADER_BYTES = 8;
const ACE_HEADER_BYTES = 8;
const ACL_REVISION = 2;
const ACL_REVISION_DS = 4;
const DACL_PRESENT = 0x4;
const SACL_PRESENT = 0x10;
/** The bits that describe the SACL are those of the DACL, one place higher. */
const SACL_CONTROL = (Control.AUTO_INHERIT_REQ | Control.AUTO_INHERITED | Control.PROTECTED) << 1;
const PART_OF_TYPE = new Map<unknown, number>([
  [0x11, Part.LABEL],
  [0x12, Part.ATTRIBUTE],
  [0x13, Part.SCOPE],
]);
const SELF_RELATIVE = 0x8000;
const DACL_CONTROL = Control.AUTO_INHERIT_REQ | Control.AUTO_INHERITED | Control.PROTECTED;
const AceType = { ALLOWED: 0, DENIED: 1 } as const;
/** Where the header has the offset of each part. */
const At = { OWNER: 4, GROUP: 8, SACL: 12, DACL: 16 } as const;

/** `start`: the length of what will precede it, where offsets count from there. Throws LIMIT_EXCEEDED. */
export function encodeDescriptor({ control, owner, group, dacl, sacl }: Descriptor, start = 0): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header[0] = 1;
  const ofSacl = sacl ? SACL_PRESENT | sacl.control : 0;
  header.writeUInt16LE(
    SELF_RELATIVE | ofSacl | (dacl === undefined ? 0 : DACL_PRESENT | (control & DACL_CONTROL)),
    2,
  );
  const parts: Buffer[] = [header];
  let length = HEADER_BYTES;
  const append = (at: number, ...pieces: Buffer[]) => {
    header.writeUInt32LE(start + length, at);
    for (const piece of pieces) length += piece.length;
    parts.push(...pieces);
  };
  const appendAcl = (at: number, entries: readonly Buffer[]) => {
    const acl = Buffer.alloc(ACL_HEADER_BYTES);
    const aces = Buffer.concat(entries);
    append(at, acl, aces);
    if (length > DESCRIPTOR_BYTES_MAX) throw tooLarge(length);
    acl[0] = ACL_REVISION;
    acl.writeUInt16LE(ACL_HEADER_BYTES + aces.length, 2);
    acl.writeUInt16LE(entries.length, 4);
  };
  if (owner !== null) append(At.OWNER, encodeSid(owner));
  if (group !== null) append(At.GROUP, encodeSid(group));
  if (sacl) appendAcl(At.SACL, sacl.entries);
  if (dacl) appendAcl(At.DACL, dacl.map(encodeAce));
  return Buffer.concat(parts);
}

function encodeAce({ allow, flags, mask, sid }: Ace): Buffer {
  const ace = Buffer.concat([Buffer.alloc(ACE_HEADER_BYTES), encodeSid(sid)]);
  ace[0] = allow ? AceType.ALLOWED : AceType.DENIED;
  ace[1] = flags;
  ace.writeUInt16LE(ace.length, 2);
  ace.writeUInt32LE(mask >>> 0, 4);
  return ace;
}

/**
 * Reads the descriptor at `start`; its offsets count from the beginning of `data`. Throws INVALID_PARAMETER, LIMIT_EXCEEDED, or
 * NOT_SUPPORTED for an entry that is neither a plain allow nor a plain deny: ignoring one could grant what it denies.
 */
export function decodeDescriptor(data: Uint8Array, start = 0): Descriptor {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
  if (bytes.length - start > DESCRIPTOR_BYTES_MAX) throw tooLarge(bytes.length - start);
  if (bytes.length < start + HEADER_BYTES || bytes[start] !== 1) throw malformed("header");
  const control = bytes.readUInt16LE(start + 2);
  const offsetOf = (at: number) => {
    const offset = bytes.readUInt32LE(start + at);
    if (offset !== 0 && offset < start + HEADER_BYTES) throw malformed("header");
    return offset;
  };
  const sidAt = (at: number, what: string) => (offsetOf(at) === 0 ? null : sidOf(bytes, offsetOf(at), what));
  const daclAt = offsetOf(At.DACL);
  const dacl =
    daclAt !== 0
      ? entriesOf(bytes, daclAt, "DACL").map(decodeAce)
      : (control & DACL_PRESENT) !== 0
        ? null
        : undefined;
  const saclAt = control & SACL_PRESENT ? offsetOf(At.SACL) : 0;
  return {
    ...(saclAt !== 0 && {
      sacl: {
        control: control & SACL_CONTROL,
        entries: entriesOf(bytes, saclAt, "SACL").map((entry) => Buffer.from(entry)),
      },
    }),
    control: dacl === undefined ? 0 : control & DACL_CONTROL,
    owner: sidAt(At.OWNER, "owner"),
    group: sidAt(At.GROUP, "group"),
    dacl,
  };
}

function entriesOf(bytes: Buffer, offset: number, name: string): Buffer[] {
  const revision = bytes[offset] ?? 0;
  if (offset + ACL_HEADER_BYTES > bytes.length || revision < ACL_REVISION || revision > ACL_REVISION_DS)
    throw malformed(name);
  const end = offset + bytes.readUInt16LE(offset + 2);
  if (end > bytes.length) throw malformed(name);
  const entries: Buffer[] = [];
  for (let at = offset + ACL_HEADER_BYTES, left = bytes.readUInt16LE(offset + 4); left > 0; left--) {
    const size = at + ACE_HEADER_BYTES > end ? 0 : bytes.readUInt16LE(at + 2);
    if (size < ACE_HEADER_BYTES || at + size > end) throw malformed(`entry ${entries.length + 1}`);
    entries.push(bytes.subarray(at, at + size));
    at += size;
  }
  return entries;
}

function decodeAce(entry: Buffer, index: number): Ace {
  const what = `entry ${index + 1}`;
  const type = entry.readUInt8(0);
  if (type !== AceType.ALLOWED && type !== AceType.DENIED)
    throw new HoldfastError(
      ErrorCode.NOT_SUPPORTED,
      `${what} of the ACL has type ${type}; only allow and deny entries are supported`,
    );
  return {
    allow: type === AceType.ALLOWED,
    flags: entry.readUInt8(1),
    mask: entry.readUInt32LE(4),
    sid: sidOf(entry, ACE_HEADER_BYTES, what),
  };
}

function sidOf(bytes: Buffer, offset: number, what: string): string {
  const decoded = decodeSid(bytes, offset);
  if (decoded === null) throw malformed(what);
  return decoded.sid;
}

/** The descriptor with only these parts. */
export function selectParts({ control, owner, group, dacl, sacl }: Descriptor, parts: number): Descriptor {
  const entries = saclEntries(sacl, parts);
  const hasSacl = sacl && (parts & Part.SACL || entries.length > 0);
  return {
    ...(hasSacl && { sacl: { control: parts & Part.SACL ? sacl.control : 0, entries } }),
    control,
    owner: parts & Part.OWNER ? owner : null,
    group: parts & Part.GROUP ? group : null,
    dacl: parts & Part.DACL ? dacl : undefined,
  };
}

/** The entries that belong to these parts. */
export function saclEntries(sacl: Sacl | undefined, parts: number): Buffer[] {
  return sacl?.entries.filter((entry) => parts & (PART_OF_TYPE.get(entry[0]) ?? Part.SACL)) ?? [];
}

function malformed(what: string): HoldfastError {
  return new HoldfastError(ErrorCode.INVALID_PARAMETER, `the security descriptor's ${what} is malformed`);
}

function tooLarge(bytes: number): HoldfastError {
  return new HoldfastError(
    ErrorCode.LIMIT_EXCEEDED,
    `the security descriptor has ${bytes} bytes; the limit is ${DESCRIPTOR_BYTES_MAX}`,
    { next: "name groups in place of single users" },
  );
}
