import { offer } from "../../auth/spnego.js";
import type { Connection } from "./connection.js";
import { Dialect, dialectName, DIALECTS } from "./dialects.js";
import { MalformedMessage } from "./header.js";
import { hashOn, NO_HASH } from "./keys.js";
import { body, bytes, part, struct, u16, u32, u64 } from "./layout.js";
import type { Body, Request } from "./request.js";
import { CCM_128, type Cipher, ciphers } from "./sealing.js";
import type { SmbServer } from "./server.js";
import { CMAC, HMAC, signings } from "./signing.js";
import { SmbError, Status } from "./errors.js";
import { windowsTime } from "./times.js";
import { limits } from "../../wire/limits.js";

/** SMB2_GLOBAL_CAP_* (MS-SMB2 2.2.4). */
const Capability = {
  LEASING: 2,
  LARGE_MTU: 4,
  MULTI_CHANNEL: 8,
  PERSISTENT_HANDLES: 0x10,
  DIRECTORY_LEASING: 0x20,
  ENCRYPTION: 0x40,
} as const;
/** MaxTransactSize, MaxReadSize and MaxWriteSize without LARGE_MTU. */
const SINGLE_CREDIT_BYTES = 65_536;
/** Signing is on and required. */
const SECURITY_MODE = 3;

const Context = { INTEGRITY: 1, ENCRYPTION: 2, SIGNING: 8 } as const;
const SHA_512 = 1;
const SALT = 32;

const negotiateRequest = body(36, {
  dialectCount: u16(2),
  securityMode: u16(4),
  capabilities: u32(8),
  clientGuid: bytes(12, 16),
  contextOffset: u32(28),
  contextCount: u16(32),
});
const negotiateAnswer = body(65, {
  securityMode: u16(2),
  dialect: u16(4),
  contextCount: u16(6),
  serverGuid: bytes(8, 16),
  capabilities: u32(24),
  transactMax: u32(28),
  readMax: u32(32),
  writeMax: u32(36),
  now: u64(40),
  tokenOffset: u16(56),
  tokenLength: u16(58),
  contextOffset: u32(60),
});
const contextHeader = struct(8, { type: u16(0), length: u16(2) });

/** What client and server have agreed on. */
export interface Terms {
  readonly dialect: number;
  readonly clientGuid: Buffer;
  /** The client's NEGOTIATE request, for FSCTL_VALIDATE_NEGOTIATE_INFO; null: it has sent none, but negotiated in SMB 1. */
  readonly said: {
    readonly clientGuid: Buffer;
    readonly securityMode: number;
    readonly capabilities: number;
    readonly dialects: readonly number[];
  } | null;
  /** As the server has answered them. */
  readonly capabilities: number;
  readonly signing: number;
  readonly cipher: Cipher | null;
  /** The client knows persistent handles. */
  readonly keepsHandles: boolean;
  /** SMB 3.1.1: keys follow from a hash over the negotiation and the logon. */
  readonly hashed: boolean;
  hash: Buffer;
}

export const NOTHING_AGREED: Terms = {
  dialect: 0,
  clientGuid: Buffer.alloc(16),
  said: null,
  capabilities: 0,
  signing: CMAC,
  cipher: null,
  keepsHandles: false,
  hashed: false,
  hash: NO_HASH,
};

/** MS-SMB2 3.3.5.4. */
export function negotiate(request: Request): Body {
  const { connection, message } = request;
  const { dialectCount, contextOffset, contextCount, ...said } = negotiateRequest.read(request.body);
  const list = part(request.body, 36, dialectCount * 2);
  const dialects = Array.from({ length: dialectCount }, (_, i) => list.readUInt16LE(2 * i));
  const dialect = commonDialect(connection.server, dialects);
  if (dialect === undefined) {
    logNoDialect(connection, dialects.slice(0, 8).map(dialectName).join(", ") || "nothing");
    throw new SmbError(dialectCount === 0 ? Status.INVALID_PARAMETER : Status.NOT_SUPPORTED);
  }
  const clientGuid = Buffer.from(said.clientGuid);
  if (dialect < Dialect.SMB_3_0) return agreeOnSmb2(connection, dialect, { ...said, clientGuid, dialects });
  const hashed = dialect === Dialect.SMB_3_1_1;
  const contexts = hashed ? readContexts(message, contextOffset, contextCount) : new Map<number, Buffer[]>();
  if (hashed) checkIntegrity(contexts.get(Context.INTEGRITY));
  const encrypts = (said.capabilities & Capability.ENCRYPTION) !== 0;
  const cipher = hashed
    ? choice(contexts.get(Context.ENCRYPTION), ciphers.keys(), 0)
    : encrypts
      ? CCM_128
      : 0;
  const signing = choice(contexts.get(Context.SIGNING), signings.keys(), CMAC) ?? CMAC;
  const capabilities =
    capabilitiesOf(connection.server, dialect) | (!hashed && encrypts ? Capability.ENCRYPTION : 0);
  const terms: Terms = {
    dialect,
    clientGuid,
    said: { ...said, clientGuid, dialects },
    capabilities,
    signing,
    cipher: ciphers.get(cipher ?? 0) ?? null,
    keepsHandles: (said.capabilities & Capability.PERSISTENT_HANDLES) !== 0,
    hashed,
    hash: NO_HASH,
  };
  connection.terms = terms;
  connection.client = connection.server.clients.join(connection, terms.clientGuid);
  if (!hashed) return answer(connection, dialect, capabilities, []);
  request.onAnswer = (pieces) => {
    terms.hash = hashOn(hashOn(NO_HASH, [message]), pieces);
  };
  const salt = Buffer.from(connection.server.runtime.random.bytes(SALT));
  return answer(connection, dialect, capabilities, [
    context(Context.INTEGRITY, Buffer.concat([numbers(1, SALT, SHA_512), salt])),
    ...(cipher === null ? [] : [context(Context.ENCRYPTION, numbers(1, cipher))]),
    ...(contexts.has(Context.SIGNING) ? [context(Context.SIGNING, numbers(1, signing))] : []),
  ]);
}

/** SMB 2.x signs with HMAC-SHA256, and has neither encryption nor persistent handles. */
function agreeOnSmb2(connection: Connection, dialect: number, said: Terms["said"]): Buffer {
  const { server } = connection;
  const capabilities = capabilitiesOf(server, dialect);
  // SMB 2.0.2 has no ClientGuid: all its clients would count as one.
  const clientGuid =
    said === null || dialect === Dialect.SMB_2_0_2
      ? Buffer.from(server.runtime.random.bytes(limits.guidBytes))
      : said.clientGuid;
  connection.terms = { ...NOTHING_AGREED, dialect, clientGuid, said, capabilities, signing: HMAC };
  connection.client = server.clients.join(connection, clientGuid);
  return answer(connection, dialect, capabilities, []);
}

function minDialectOf({ minDialect = Dialect.SMB_2_0_2, encrypt }: SmbServer): number {
  return encrypt ? Math.max(minDialect, Dialect.SMB_3_0) : minDialect;
}

function commonDialect(server: SmbServer, offered: readonly number[]): number | undefined {
  return Object.values(DIALECTS).find((each) => each >= minDialectOf(server) && offered.includes(each));
}

function logNoDialect(connection: Connection, offered: string): void {
  const { server } = connection;
  const floor = minDialectOf(server);
  const setting = floor > (server.minDialect ?? 0) && server.encrypt ? "smb.encrypt" : "smb.minDialect";
  const needs = floor === Dialect.SMB_2_0_2 ? "the server" : setting;
  const reason = `the client offers ${offered}; ${needs} requires SMB ${dialectName(floor)} or later`;
  connection.logRefusal(reason, { message: "SMB negotiation refused" });
}

function capabilitiesOf({ multichannel = true }: SmbServer, dialect: number): number {
  if (dialect === Dialect.SMB_2_0_2) return 0;
  const common = Capability.LEASING | Capability.LARGE_MTU;
  if (dialect < Dialect.SMB_3_0) return common;
  const channels = multichannel ? Capability.MULTI_CHANNEL : 0;
  return common | channels | Capability.PERSISTENT_HANDLES | Capability.DIRECTORY_LEASING;
}

function answer(
  connection: Connection,
  dialect: number,
  capabilities: number,
  contexts: readonly Buffer[],
): Buffer {
  const { guid, runtime } = connection.server;
  // Behind the token, at a multiple of eight.
  const list = Buffer.concat(contexts.map((each, i) => (i < contexts.length - 1 ? filled(each) : each)));
  const token = contexts.length > 0 ? filled(offer) : offer;
  const bytesMax = capabilities & Capability.LARGE_MTU ? limits.pieceBytesMax : SINGLE_CREDIT_BYTES;
  const head = negotiateAnswer.write({
    securityMode: SECURITY_MODE,
    dialect,
    contextCount: contexts.length,
    serverGuid: guid,
    capabilities,
    transactMax: bytesMax,
    readMax: bytesMax,
    writeMax: bytesMax,
    now: windowsTime(runtime.clock.wallMs()),
    tokenOffset: 128,
    tokenLength: offer.length,
    contextOffset: contexts.length > 0 ? 128 + token.length : 0,
  });
  return Buffer.concat([head, token, list]);
}

function filled(bytes: Buffer): Buffer {
  return Buffer.concat([bytes, Buffer.alloc(-bytes.length & 7)]);
}

function context(type: number, data: Buffer): Buffer {
  return Buffer.concat([contextHeader.write({ type, length: data.length }), data]);
}

function numbers(...values: readonly number[]): Buffer {
  const buffer = Buffer.alloc(2 * values.length);
  values.forEach((value, i) => buffer.writeUInt16LE(value, 2 * i));
  return buffer;
}

/** The contexts by their types. Those of unknown types are skipped: each new client adds some. */
function readContexts(message: Buffer, offset: number, count: number): Map<number, Buffer[]> {
  const contexts = new Map<number, Buffer[]>();
  for (let at = offset, i = 0; i < count; i++) {
    const { type, length } = contextHeader.read(part(message, at, 8));
    const data = part(message, at + 8, length);
    contexts.set(type, [...(contexts.get(type) ?? []), data]);
    at += 8 + length + (-length & 7);
  }
  return contexts;
}

function checkIntegrity(contexts: readonly Buffer[] | undefined): void {
  const [only, ...more] = contexts ?? [];
  if (only === undefined || more.length > 0) throw new SmbError(Status.INVALID_PARAMETER);
  // Count, length of the salt, hashes.
  if (!listOf(only, 4).includes(SHA_512)) throw new SmbError(Status.NO_PREAUTH_INTEGRITY_HASH_OVERLAP);
}

/** Our first choice among what the client can do; null: it has not said. */
function choice(
  contexts: readonly Buffer[] | undefined,
  preferred: Iterable<number>,
  otherwise: number,
): number | null {
  const [data] = contexts ?? [];
  if (data === undefined) return null;
  const offered = listOf(data, 2);
  return [...preferred].find((each) => offered.includes(each)) ?? otherwise;
}

function listOf(data: Buffer, at: number): number[] {
  const count = part(data, 0, at).readUInt16LE(0);
  const list = part(data, at, 2 * count);
  return Array.from({ length: count }, (_, i) => list.readUInt16LE(2 * i));
}

const SMB_COM_NEGOTIATE = 0x72;
/** Behind the SMB 1 header, WordCount and ByteCount (MS-CIFS 2.2.4.52.1). */
const SMB1_DIALECTS_AT = 35;

/** The body of the SMB2 response to an SMB 1 negotiate (MS-SMB2 3.3.5.3); null: there is no common dialect. */
export function multiProtocolNegotiate(connection: Connection, message: Buffer): Buffer | null {
  if (message[4] !== SMB_COM_NEGOTIATE) throw new MalformedMessage("an SMB 1 request that is no negotiate");
  const { server } = connection;
  const offers = (name: string) => message.includes(`\x02${name}\0`, SMB1_DIALECTS_AT, "latin1");
  if (offers("SMB 2.???"))
    return answer(connection, Dialect.WILDCARD, capabilitiesOf(server, Dialect.WILDCARD), []);
  if (offers("SMB 2.002") && minDialectOf(server) === Dialect.SMB_2_0_2)
    return agreeOnSmb2(connection, Dialect.SMB_2_0_2, null);
  logNoDialect(connection, offers("SMB 2.002") ? "2.0.2" : "only SMB 1");
  return null;
}

const validateRequest = struct(24, {
  capabilities: u32(0),
  clientGuid: bytes(4, 16),
  securityMode: u16(20),
  dialectCount: u16(22),
});
const validateAnswer = struct(24, {
  capabilities: u32(0),
  serverGuid: bytes(4, 16),
  securityMode: u16(20),
  dialect: u16(22),
});

/** Before SMB 3.1.1 a client asks, signed, whether anybody has changed its negotiation on the way (MS-SMB2 3.3.5.15.12). */
export function validateNegotiation({ connection }: Request, input: Buffer): Buffer {
  const { terms, server } = connection;
  const { dialectCount, clientGuid, ...again } = validateRequest.read(input);
  const list = part(input, 24, 2 * dialectCount);
  const dialects = Array.from({ length: dialectCount }, (_, i) => list.readUInt16LE(2 * i));
  const { said } = terms;
  const same =
    said === null
      ? commonDialect(server, dialects) === terms.dialect
      : !terms.hashed &&
        clientGuid.equals(said.clientGuid) &&
        again.capabilities === said.capabilities &&
        again.securityMode === said.securityMode &&
        dialects.join() === said.dialects.join();
  if (!same) throw new MalformedMessage("somebody has changed the negotiation");
  return validateAnswer.write({
    capabilities: terms.capabilities,
    serverGuid: server.guid,
    securityMode: SECURITY_MODE,
    dialect: terms.dialect,
  });
}
