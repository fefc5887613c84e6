import { smbMechanisms } from "../../../auth/mechanisms.js";
import { spnegoOffer } from "../../../auth/spnego.js";
import { limits } from "../../../wire/limits.js";
import { AES_128_CCM, CIPHERS } from "../crypto/encryption.js";
import { NO_HASH, updatePreauthHash } from "../crypto/keys.js";
import { AES_CMAC, HMAC_SHA256, SIGNING_ALGORITHMS } from "../crypto/signing.js";
import { type Connection, type Negotiated, NOT_NEGOTIATED, type SmbServer } from "../model.js";
import type { Body, Request } from "../request.js";
import { Dialect, dialectName, DIALECTS } from "../wire/dialects.js";
import { MalformedMessage, SmbError } from "../wire/errors.js";
import { ValidateNegotiateInfoRequest, ValidateNegotiateInfoResponse } from "../wire/fsctl.js";
import { HEADER } from "../wire/header.js";
import { gap, part } from "../wire/layout.js";
import {
  NegotiateContext,
  NegotiateRequest,
  NegotiateResponse,
  SMB2_ENCRYPTION_CAPABILITIES,
  SMB2_GLOBAL_CAP_DIRECTORY_LEASING,
  SMB2_GLOBAL_CAP_ENCRYPTION,
  SMB2_GLOBAL_CAP_LARGE_MTU,
  SMB2_GLOBAL_CAP_LEASING,
  SMB2_GLOBAL_CAP_MULTI_CHANNEL,
  SMB2_GLOBAL_CAP_PERSISTENT_HANDLES,
  SMB2_NEGOTIATE_SIGNING_ENABLED,
  SMB2_NEGOTIATE_SIGNING_REQUIRED,
  SMB2_PREAUTH_INTEGRITY_CAPABILITIES,
  SMB2_SIGNING_CAPABILITIES,
} from "../wire/messages.js";
import {
  STATUS_INVALID_PARAMETER,
  STATUS_NO_PREAUTH_INTEGRITY_HASH_OVERLAP,
  STATUS_NOT_SUPPORTED,
} from "../wire/status.js";
import { windowsTime } from "../wire/times.js";

/** MaxTransactSize, MaxReadSize and MaxWriteSize without LARGE_MTU. */
const SINGLE_CREDIT_BYTES = 65_536;
const SECURITY_MODE = SMB2_NEGOTIATE_SIGNING_ENABLED | SMB2_NEGOTIATE_SIGNING_REQUIRED;

const SHA_512 = 1;
const SALT_BYTES = 32;

/** SMB2_NEGOTIATE (MS-SMB2 3.3.5.4). */
export function negotiate(request: Request): Body {
  const { connection, message } = request;
  const { DialectCount, NegotiateContextOffset, NegotiateContextCount, ...fields } = NegotiateRequest.read(
    request.body,
  );
  const list = part(request.body, NegotiateRequest.length, DialectCount * 2);
  const dialects = Array.from({ length: DialectCount }, (_, i) => list.readUInt16LE(2 * i));
  const dialect = commonDialect(connection.server, dialects);
  if (dialect === undefined) {
    logNoDialect(connection, dialects.slice(0, 8).map(dialectName).join(", ") || "nothing");
    throw new SmbError(DialectCount === 0 ? STATUS_INVALID_PARAMETER : STATUS_NOT_SUPPORTED);
  }
  const clientGuid = Buffer.from(fields.ClientGuid);
  const offer = { ...fields, ClientGuid: clientGuid, Dialects: dialects };
  if (dialect < Dialect.SMB_3_0) return negotiateSmb2(connection, dialect, offer);
  const is311 = dialect === Dialect.SMB_3_1_1;
  const contexts = is311
    ? readNegotiateContexts(message, NegotiateContextOffset, NegotiateContextCount)
    : new Map<number, Buffer[]>();
  if (is311) validatePreauthIntegrity(contexts.get(SMB2_PREAUTH_INTEGRITY_CAPABILITIES));
  const encrypts = (fields.Capabilities & SMB2_GLOBAL_CAP_ENCRYPTION) !== 0;
  const cipher = is311
    ? choice(contexts.get(SMB2_ENCRYPTION_CAPABILITIES), CIPHERS.keys(), 0)
    : encrypts
      ? AES_128_CCM
      : 0;
  const signing =
    choice(contexts.get(SMB2_SIGNING_CAPABILITIES), SIGNING_ALGORITHMS.keys(), AES_CMAC) ?? AES_CMAC;
  const capabilities =
    capabilitiesOf(connection.server, dialect, fields.Capabilities) |
    (!is311 && encrypts ? SMB2_GLOBAL_CAP_ENCRYPTION : 0);
  const negotiated: Negotiated = {
    dialect,
    clientGuid,
    offer,
    serverCapabilities: capabilities,
    signingAlgorithm: signing,
    cipher: CIPHERS.get(cipher ?? 0) ?? null,
    supportsPersistentHandles: (fields.Capabilities & SMB2_GLOBAL_CAP_PERSISTENT_HANDLES) !== 0,
    hasPreauthIntegrity: is311,
    preauthHash: NO_HASH,
  };
  connection.negotiated = negotiated;
  connection.client = connection.server.clients.join(connection, negotiated.clientGuid);
  if (!is311) return response(connection, dialect, capabilities, []);
  request.onResponse = (pieces) => {
    negotiated.preauthHash = updatePreauthHash(updatePreauthHash(NO_HASH, [message]), pieces);
  };
  const salt = Buffer.from(connection.server.runtime.random.bytes(SALT_BYTES));
  return response(connection, dialect, capabilities, [
    context(SMB2_PREAUTH_INTEGRITY_CAPABILITIES, Buffer.concat([numbers(1, SALT_BYTES, SHA_512), salt])),
    ...(cipher === null ? [] : [context(SMB2_ENCRYPTION_CAPABILITIES, numbers(1, cipher))]),
    ...(contexts.has(SMB2_SIGNING_CAPABILITIES)
      ? [context(SMB2_SIGNING_CAPABILITIES, numbers(1, signing))]
      : []),
  ]);
}

/** SMB 2.x signs with HMAC-SHA256, and has neither encryption nor persistent handles. */
function negotiateSmb2(connection: Connection, dialect: number, offer: Negotiated["offer"]): Buffer {
  const { server } = connection;
  const capabilities = capabilitiesOf(server, dialect);
  // SMB 2.0.2 has no ClientGuid: all its clients would count as one.
  const clientGuid =
    offer === null || dialect === Dialect.SMB_2_0_2
      ? Buffer.from(server.runtime.random.bytes(limits.guidBytes))
      : offer.ClientGuid;
  connection.negotiated = {
    ...NOT_NEGOTIATED,
    dialect,
    clientGuid,
    offer,
    serverCapabilities: capabilities,
    signingAlgorithm: HMAC_SHA256,
  };
  connection.client = server.clients.join(connection, clientGuid);
  return response(connection, dialect, capabilities, []);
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
  connection.logRejection(reason, { message: "SMB negotiation refused" });
}

/** Those of SMB 3 are announced only to a client that has `offered` them (MS-SMB2 3.3.5.4). */
function capabilitiesOf({ multichannel = true }: SmbServer, dialect: number, offered = 0): number {
  if (dialect === Dialect.SMB_2_0_2) return 0;
  const common = SMB2_GLOBAL_CAP_LEASING | SMB2_GLOBAL_CAP_LARGE_MTU;
  if (dialect < Dialect.SMB_3_0) return common;
  const channels = multichannel ? SMB2_GLOBAL_CAP_MULTI_CHANNEL : 0;
  return (
    common | (offered & (channels | SMB2_GLOBAL_CAP_PERSISTENT_HANDLES | SMB2_GLOBAL_CAP_DIRECTORY_LEASING))
  );
}

function response(
  connection: Connection,
  dialect: number,
  capabilities: number,
  contexts: readonly Buffer[],
): Buffer {
  const { guid, runtime } = connection.server;
  // The contexts follow the security buffer, 8-byte aligned.
  const list = Buffer.concat(contexts.map((each, i) => (i < contexts.length - 1 ? padded(each) : each)));
  const mechanisms = spnegoOffer(smbMechanisms(connection.server));
  const token = contexts.length > 0 ? padded(mechanisms) : mechanisms;
  const bytesMax = capabilities & SMB2_GLOBAL_CAP_LARGE_MTU ? limits.pieceBytesMax : SINGLE_CREDIT_BYTES;
  const at = HEADER + NegotiateResponse.length;
  const head = NegotiateResponse.write({
    SecurityMode: SECURITY_MODE,
    DialectRevision: dialect,
    NegotiateContextCount: contexts.length,
    ServerGuid: guid,
    Capabilities: capabilities,
    MaxTransactSize: bytesMax,
    MaxReadSize: bytesMax,
    MaxWriteSize: bytesMax,
    SystemTime: windowsTime(runtime.clock.wallMs()),
    SecurityBufferOffset: at,
    SecurityBufferLength: mechanisms.length,
    NegotiateContextOffset: contexts.length > 0 ? at + token.length : 0,
  });
  return Buffer.concat([head, token, list]);
}

function padded(bytes: Buffer): Buffer {
  return Buffer.concat([bytes, Buffer.alloc(gap(bytes.length))]);
}

function context(type: number, data: Buffer): Buffer {
  return Buffer.concat([NegotiateContext.write({ ContextType: type, DataLength: data.length }), data]);
}

function numbers(...values: readonly number[]): Buffer {
  const buffer = Buffer.alloc(2 * values.length);
  values.forEach((value, i) => buffer.writeUInt16LE(value, 2 * i));
  return buffer;
}

/** The contexts by their types. Those of unknown types are skipped: each new client adds some. */
function readNegotiateContexts(message: Buffer, offset: number, count: number): Map<number, Buffer[]> {
  const contexts = new Map<number, Buffer[]>();
  for (let at = offset, i = 0; i < count; i++) {
    const { ContextType: type, DataLength: length } = NegotiateContext.read(part(message, at, 8));
    const data = part(message, at + 8, length);
    contexts.set(type, [...(contexts.get(type) ?? []), data]);
    at += 8 + length + gap(length);
  }
  return contexts;
}

function validatePreauthIntegrity(contexts: readonly Buffer[] | undefined): void {
  const [only, ...more] = contexts ?? [];
  if (only === undefined || more.length > 0) throw new SmbError(STATUS_INVALID_PARAMETER);
  // HashAlgorithmCount, SaltLength, HashAlgorithms.
  if (!listOf(only, 4).includes(SHA_512)) throw new SmbError(STATUS_NO_PREAUTH_INTEGRITY_HASH_OVERLAP);
}

/** The server's first choice among what the client supports; null: it has sent no such context. */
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
export function multiProtocolNegotiate(connection: Connection, request: Buffer): Buffer | null {
  if (request[4] !== SMB_COM_NEGOTIATE) throw new MalformedMessage("an SMB 1 request that is no negotiate");
  const { server } = connection;
  const offers = (name: string) => request.includes(`\x02${name}\0`, SMB1_DIALECTS_AT, "latin1");
  if (offers("SMB 2.???"))
    return response(connection, Dialect.WILDCARD, capabilitiesOf(server, Dialect.WILDCARD), []);
  if (offers("SMB 2.002") && minDialectOf(server) === Dialect.SMB_2_0_2)
    return negotiateSmb2(connection, Dialect.SMB_2_0_2, null);
  logNoDialect(connection, offers("SMB 2.002") ? "2.0.2" : "only SMB 1");
  return null;
}

/** MS-SMB2 3.3.5.15.12. Before SMB 3.1.1, this signed request detects a negotiation that was tampered with. */
export function validateNegotiateInfo(
  { connection }: Request,
  _: Buffer,
  input: Buffer,
  maxOutput: number,
): Buffer {
  const { negotiated, server } = connection;
  if (maxOutput < ValidateNegotiateInfoResponse.length)
    throw new MalformedMessage("FSCTL_VALIDATE_NEGOTIATE_INFO leaves no room for its response");
  const { DialectCount, Guid, ...again } = ValidateNegotiateInfoRequest.read(input);
  const list = part(input, ValidateNegotiateInfoRequest.length, 2 * DialectCount);
  const dialects = Array.from({ length: DialectCount }, (_, i) => list.readUInt16LE(2 * i));
  const { offer } = negotiated;
  const same =
    offer === null
      ? commonDialect(server, dialects) === negotiated.dialect
      : !negotiated.hasPreauthIntegrity &&
        Guid.equals(offer.ClientGuid) &&
        again.Capabilities === offer.Capabilities &&
        again.SecurityMode === offer.SecurityMode &&
        dialects.join() === offer.Dialects.join();
  if (!same) throw new MalformedMessage("FSCTL_VALIDATE_NEGOTIATE_INFO does not match the negotiation");
  return ValidateNegotiateInfoResponse.write({
    Capabilities: negotiated.serverCapabilities,
    Guid: server.guid,
    SecurityMode: SECURITY_MODE,
    Dialect: negotiated.dialect,
  });
}
