import {
  type Authentication,
  challengeMessage,
  exchangesKey,
  mechanismChecksum,
  messageType,
  readAuthentication,
} from "../../../auth/ntlm.js";
import { challengeToken, chooseNtlm, type ClientToken, doneToken, readToken } from "../../../auth/spnego.js";
import { byNtlm } from "../../../auth/users/logins.js";
import { limits } from "../../../wire/limits.js";
import { cmacUnder } from "../crypto/cmac.js";
import { Encryption } from "../crypto/encryption.js";
import { sessionKeys, updatePreauthHash } from "../crypto/keys.js";
import { SIGNING_ALGORITHMS } from "../crypto/signing.js";
import type { Connection, Session, SessionSetup } from "../model.js";
import type { Body, Request } from "../request.js";
import { ServerSession } from "../session.js";
import { SmbError } from "../wire/errors.js";
import { HEADER } from "../wire/header.js";
import { part } from "../wire/layout.js";
import {
  SessionSetupRequest,
  SessionSetupResponse,
  SMB2_SESSION_FLAG_BINDING,
  SMB2_SESSION_FLAG_ENCRYPT_DATA,
} from "../wire/messages.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_INSUFFICIENT_RESOURCES,
  STATUS_INVALID_PARAMETER,
  STATUS_LOGON_FAILURE,
  STATUS_MORE_PROCESSING_REQUIRED,
  STATUS_REQUEST_NOT_ACCEPTED,
  STATUS_USER_SESSION_DELETED,
} from "../wire/status.js";
import { windowsTime } from "../wire/times.js";

const CHALLENGE_BYTES = 8;
const NTLM_AUTHENTICATE = 3;
/** A terminal server sends the sessions of all its users over one connection (MS-SMB2 3.2.4.2). */
export const SESSIONS_PER_CONNECTION_MAX = 2_048;

/** SMB2_SESSION_SETUP (MS-SMB2 3.3.5.5): one step of an authentication, a reauthentication or a session binding. */
export async function sessionSetup(request: Request): Promise<Body> {
  const { connection, compound, message } = request;
  const { Flags, SecurityBufferOffset, SecurityBufferLength, PreviousSessionId } = SessionSetupRequest.read(
    request.body,
  );
  const token = readToken(part(message, SecurityBufferOffset, SecurityBufferLength));
  const isBinding = (Flags & SMB2_SESSION_FLAG_BINDING) !== 0;
  if (isBinding) validateBinding(request);
  const session = sessionFor(request, isBinding);
  compound.session = session;
  const { preauthHash } = connection.negotiated;
  const setup = connection.setups.get(session.id) ?? {
    isBinding,
    preauthHash,
    mechanisms: null,
    exchange: null,
  };
  connection.setups.set(session.id, setup);
  setup.preauthHash = updatePreauthHash(setup.preauthHash, [message]);
  try {
    if (token === null)
      reject(request, STATUS_INVALID_PARAMETER, "the security token is neither SPNEGO nor NTLM");
    setup.mechanisms = token.mechanisms ?? setup.mechanisms;
    const type = token.ntlm === null ? 0 : messageType(token.ntlm);
    if (type === NTLM_AUTHENTICATE) {
      connection.setups.delete(session.id);
      return await finish(request, setup, token, Number(PreviousSessionId));
    }
    request.status = STATUS_MORE_PROCESSING_REQUIRED;
    request.onResponse = (pieces) => {
      setup.preauthHash = updatePreauthHash(setup.preauthHash, pieces);
    };
    return response(
      0,
      token.ntlm === null ? chooseNtlm() : challenge(request, setup, token.ntlm, token.bare),
    );
  } catch (thrown) {
    connection.setups.delete(session.id);
    // A failed reauthentication ends the session too.
    if (!isBinding) session.end();
    throw thrown;
  }
}

function sessionFor(request: Request, isBinding: boolean): Session {
  const { connection, header } = request;
  if (header.SessionId === 0n) return newSession(request);
  if (!isBinding && !connection.sessions.has(header.SessionId))
    throw new SmbError(STATUS_USER_SESSION_DELETED);
  return request.session;
}

/** Session binding for multichannel: the connection needs the same negotiated parameters, and the request the session's signature. */
function validateBinding(request: Request): void {
  if (!request.isSmb3 || request.connection.server.multichannel === false)
    throw new SmbError(STATUS_REQUEST_NOT_ACCEPTED);
  const { connection, session, signed } = request;
  const { dialect, signingAlgorithm, cipher } = session.connection.negotiated;
  const { negotiated, sessions } = connection;
  if (sessions.has(session.id) || session.user === null) throw new SmbError(STATUS_REQUEST_NOT_ACCEPTED);
  if (
    !signed ||
    negotiated.dialect !== dialect ||
    negotiated.signingAlgorithm !== signingAlgorithm ||
    negotiated.cipher !== cipher
  )
    throw new SmbError(STATUS_INVALID_PARAMETER);
  if (session.hasMaxChannels) throw new SmbError(STATUS_INSUFFICIENT_RESOURCES);
  if (!connection.setups.has(session.id)) checkSessionLimits(connection);
}

/** Unauthenticated sessions have a lower limit: any client can begin one. */
function checkSessionLimits(connection: Connection): void {
  const { sessions } = connection;
  let unauthenticated = 0;
  for (const { user } of sessions.values()) if (user === null) unauthenticated += 1;
  if (unauthenticated < limits.smbSessionsMax && sessions.size < SESSIONS_PER_CONNECTION_MAX) return;
  const reason = `the connection has ${sessions.size} sessions, ${unauthenticated} of them not authenticated yet`;
  connection.logRefusal(reason);
  throw new SmbError(STATUS_INSUFFICIENT_RESOURCES);
}

function newSession({ connection }: Request): Session {
  checkSessionLimits(connection);
  const random = connection.server.runtime.random.bytes(8);
  // Random, in the range that the cluster reserves for protocols.
  const number = Buffer.from(random).readUIntLE(0, 6);
  const session = new ServerSession(connection, BigInt(limits.proposedSessionIdMin + number));
  connection.sessions.set(session.id, session);
  return session;
}

function challenge({ connection }: Request, setup: SessionSetup, first: Buffer, bare: boolean): Buffer {
  const { runtime, name } = connection.server;
  const now = windowsTime(runtime.clock.wallMs());
  const made = challengeMessage(first, name, runtime.random.bytes(CHALLENGE_BYTES), now);
  // Both outlive their messages, whose memory the socket may use again.
  setup.exchange = { first: Buffer.from(first), challenge: made };
  return bare ? made : challengeToken(made);
}

async function finish(
  request: Request,
  { isBinding, preauthHash, exchange, mechanisms }: SessionSetup,
  token: ClientToken,
  previousSession: number,
): Promise<Body> {
  const { connection, session } = request;
  const { server, address, negotiated } = connection;
  if (exchange === null || token.ntlm === null) throw new SmbError(STATUS_INVALID_PARAMETER);
  const last = token.ntlm;
  const claim = readAuthentication({ ...exchange, last });
  const proven = await server.guard.judge(address, () => (claim === null ? null : prove(request, claim)));
  if (claim === null)
    reject(request, STATUS_LOGON_FAILURE, "anonymous or NTLMv1: a user name and NTLMv2 are required");
  if (proven === null) reject(request, STATUS_LOGON_FAILURE, whyNotProven(request, claim), claim.user);
  if (server.encrypt && negotiated.cipher === null)
    reject(request, STATUS_ACCESS_DENIED, "smb.encrypt is set, and the client cannot encrypt", claim.user);
  const { user, key } = proven;
  if (session.user !== null && session.user.principal !== user.principal)
    reject(request, STATUS_ACCESS_DENIED, "the session belongs to another user", claim.user);
  const isNew = session.user === null;
  if (isNew) {
    const previous = previousSession < limits.proposedSessionIdMin ? 0 : previousSession;
    await session.open(user, claim.workstation, Number.isSafeInteger(previous) ? previous : 0);
  }
  if (isNew || isBinding) {
    const keys = sessionKeys(
      key,
      negotiated.hasPreauthIntegrity ? preauthHash : null,
      negotiated.cipher?.keyBytes ?? 16,
    );
    // SMB 2.x signs with the session key itself (MS-SMB2 3.1.4.1).
    const signingKey = request.isSmb3 ? keys.signing : key;
    session.addChannel(
      connection,
      SIGNING_ALGORITHMS.get(negotiated.signingAlgorithm)?.(signingKey) ?? cmacUnder(signingKey),
    );
    if (isNew)
      session.encryption =
        negotiated.cipher === null ? null : new Encryption(negotiated.cipher, keys, session.id);
    request.signed = true;
  }
  const flags = server.encrypt ? SMB2_SESSION_FLAG_ENCRYPT_DATA : 0;
  if (token.bare) return response(flags, Buffer.alloc(0));
  const wanted = mechanisms !== null && token.checksum !== null;
  const sum = (from: "client-to-server" | "server-to-client") =>
    mechanismChecksum(key, mechanisms ?? Buffer.alloc(0), from, exchangesKey(last));
  if (wanted && !sum("client-to-server").equals(token.checksum))
    reject(request, STATUS_INVALID_PARAMETER, "the SPNEGO mechListMIC is wrong", claim.user);
  return response(flags, doneToken(wanted ? sum("server-to-client") : null));
}

function prove({ connection }: Request, claim: Authentication) {
  const user = connection.server.users.find(claim.user);
  const key = user?.ntHash ? claim.keyOf(user.ntHash) : null;
  return user?.ntHash && key ? { user: byNtlm(user, user.ntHash), key } : null;
}

/** Only for the log: the client gets one status for all of these. */
function whyNotProven({ connection }: Request, claim: Authentication): string {
  const user = connection.server.users.find(claim.user);
  if (!user) return "unknown user";
  return user.ntHash
    ? "wrong password"
    : "the user has no NT hash: set the password with `holdfast users passwd`";
}

function reject({ connection }: Request, status: number, reason: string, user = ""): never {
  connection.logRefusal(reason, { user });
  throw new SmbError(status);
}

function response(flags: number, token: Buffer): Buffer {
  const head = SessionSetupResponse.write({
    SessionFlags: flags,
    SecurityBufferOffset: HEADER + SessionSetupResponse.length,
    SecurityBufferLength: token.length,
  });
  return Buffer.concat([head, token]);
}
