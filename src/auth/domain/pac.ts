/** The logon information in a ticket's PAC: KERB_VALIDATION_INFO (MS-PAC 2.5), serialized with NDR (MS-RPCE 2.2.6). */
import { decodeSid } from "../../wire/sid.js";
import { AuthenticationError } from "../mechanism.js";

/** A user as the domain describes it. */
export interface DomainUser {
  readonly name: string;
  /** The NetBIOS name. */
  readonly domain: string;
  /** The user's SID, the primary group's, then the other groups'. */
  readonly sids: readonly string[];
}

/** Windows rejects the logon of a user who has more than 1,024. */
export const SIDS_MAX = 2_048;
const NAME_LENGTH_MAX = 1_024;

/** Version 1, little-endian, 8 bytes of common header. */
const SERIALIZATION = 0x0008_1001;
/** The common and the private header, and the pointer to the structure. */
const HEADER_BYTES = 20;
const FIXED_BYTES = 216;

/** Offsets in the fixed part. */
const Field = {
  EFFECTIVE_NAME: 48,
  USER_ID: 100,
  PRIMARY_GROUP_ID: 104,
  GROUP_IDS: 112,
  LOGON_SERVER: 136,
  LOGON_DOMAIN_NAME: 144,
  LOGON_DOMAIN_ID: 152,
  EXTRA_SIDS: 200,
  RESOURCE_GROUP_DOMAIN_SID: 204,
  RESOURCE_GROUP_IDS: 212,
} as const;
/** FullName, LogonScript, ProfilePath, HomeDirectory, HomeDirectoryDrive. */
const UNUSED_STRINGS = [56, 64, 72, 80, 88];

/** Throws AuthenticationError if the buffer is malformed. */
export function readLogonInfo(buffer: Buffer): DomainUser {
  const ndr = new NdrReader(buffer);
  if (ndr.take(HEADER_BYTES).readUInt32LE() !== SERIALIZATION) throw malformed("is not little-endian NDR");
  const fixed = ndr.take(FIXED_BYTES);
  // What the pointers of the fixed part refer to follows it, in their order.
  const isSet = (pointer: number) => fixed.readUInt32LE(pointer) !== 0;
  const string = (field: number) => (isSet(field + 4) ? ndr.string() : "");
  const sid = (field: number) => (isSet(field) ? ndr.sid() : null);
  const array = (field: number) => (isSet(field) ? ndr.attributedArray() : []);

  const name = string(Field.EFFECTIVE_NAME);
  UNUSED_STRINGS.forEach(string);
  const groupIds = array(Field.GROUP_IDS);
  string(Field.LOGON_SERVER);
  const domain = string(Field.LOGON_DOMAIN_NAME);
  const domainSid = sid(Field.LOGON_DOMAIN_ID);
  const extraSids = array(Field.EXTRA_SIDS).flatMap((pointer) => (pointer === 0 ? [] : [ndr.sid()]));
  const resourceDomainSid = sid(Field.RESOURCE_GROUP_DOMAIN_SID);
  const resourceIds = array(Field.RESOURCE_GROUP_IDS);

  // Without a UserId the first extra SID is the user's.
  const userId = fixed.readUInt32LE(Field.USER_ID);
  const [user] = userId === 0 ? extraSids : below(domainSid, [userId]);
  if (user === undefined) throw malformed("names no user");
  const groups = below(domainSid, [fixed.readUInt32LE(Field.PRIMARY_GROUP_ID), ...groupIds]);
  const sids = [...new Set([user, ...groups, ...extraSids, ...below(resourceDomainSid, resourceIds)])];
  if (sids.length > SIDS_MAX) throw tooMany();
  return { name, domain, sids };
}

function below(domainSid: string | null, rids: readonly number[]): string[] {
  if (domainSid === null && rids.length > 0) throw malformed("has RIDs without their domain");
  return rids.map((rid) => `${domainSid}-${rid}`);
}

class NdrReader {
  private at = 0;

  constructor(private readonly buffer: Buffer) {}

  /** Everything that is read here begins at a multiple of four. */
  take(length: number): Buffer {
    const begin = Math.ceil(this.at / 4) * 4;
    this.at = begin + length;
    if (this.at > this.buffer.length) throw malformed("is truncated");
    return this.buffer.subarray(begin, this.at);
  }

  /** A conformant varying string: maximum count, offset, actual count, UTF-16. */
  string(): string {
    const length = this.take(12).readUInt32LE(8);
    return this.take(2 * length).toString("utf16le", 0, 2 * NAME_LENGTH_MAX);
  }

  /** An RPC_SID, after its count of sub-authorities. */
  sid(): string {
    const bytes = this.take(8 + 4 * this.take(4).readUInt32LE());
    const decoded = decodeSid(bytes);
    if (decoded?.length !== bytes.length) throw malformed("has a malformed SID");
    return decoded.sid;
  }

  /** The RIDs of GROUP_MEMBERSHIP or the pointers of KERB_SID_AND_ATTRIBUTES, without their attributes. */
  attributedArray(): number[] {
    const count = this.take(4).readUInt32LE();
    if (count > SIDS_MAX) throw tooMany();
    const items = this.take(8 * count);
    return Array.from({ length: count }, (_, i) => items.readUInt32LE(8 * i));
  }
}

function tooMany(): AuthenticationError {
  return malformed(`has more than ${SIDS_MAX} SIDs`);
}

function malformed(what: string): AuthenticationError {
  return new AuthenticationError("rejected", `the ticket's PAC ${what}`);
}
