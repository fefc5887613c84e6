import { AuthenticationError, type Continued, type Established } from "../../../auth/mechanism.js";
import { smbMechanisms } from "../../../auth/mechanisms.js";
import { spnego } from "../../../auth/spnego.js";
import { limits } from "../../../wire/limits.js";
import { bestIngress, exposureOf } from "../authorize.js";
import { cmacUnder } from "../crypto/cmac.js";
import { Encryption } from "../crypto/encryption.js";
import { sessionKeys, shortSessionKey, updatePreauthHash } from "../crypto/keys.js";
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
  STATUS_NO_LOGON_SERVERS,
  STATUS_REQUEST_NOT_ACCEPTED,
  STATUS_USER_SESSION_DELETED,
} from "../wire/status.js";

const STATUS_OF_FAILURE = {
  malformed: STATUS_INVALID_PARAMETER,
  rejected: STATUS_LOGON_FAILURE,
  unavailable: STATUS_NO_LOGON_SERVERS,
};
/** A terminal server sends the sessions of all its users over one connection (MS-SMB2 3.2.4.2). */
export const SESSIONS_PER_CONNECTION_MAX = 2_048;

/** SMB2_SESSION_SETUP (MS-SMB2 3.3.5.5): one step of an authentication, a reauthentication or a session binding. */
export async function sessionSetup(request: Request): Promise<Body> {
  const { connection, compound, message } = request;
  const { Flags, SecurityBufferOffset, SecurityBufferLength, PreviousSessionId } = SessionSetupRequest.read(
    request.body,
  );
  const token = part(message, SecurityBufferOffset, SecurityBufferLength);
  const isBinding = (Flags & SMB2_SESSION_FLAG_BINDING) !== 0;
  if (isBinding) validateBinding(request);
  const session = sessionFor(request, isBinding);
  compound.session = session;
  const { preauthHash } = connection.negotiated;
  const setup = connection.setups.get(session.id) ?? {
    isBinding,
    preauthHash,
    context: spnego(smbMechanisms(connection.server)).begin(connection.address),
  };
  connection.setups.set(session.id, setup);
  setup.preauthHash = updatePreauthHash(setup.preauthHash, [message]);
  try {
    const step = await authenticate(request, setup, token);
    if (step.login !== null) {
      connection.setups.delete(session.id);
      await establish(request, setup, step, Number(PreviousSessionId));
      return response(connection.server.encrypt ? SMB2_SESSION_FLAG_ENCRYPT_DATA : 0, step.token);
    }
    request.status = STATUS_MORE_PROCESSING_REQUIRED;
    request.onResponse = (pieces) => {
      setup.preauthHash = updatePreauthHash(setup.preauthHash, pieces);
    };
    return response(0, step.token);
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
  // The client would spread its requests over a channel on which they are denied.
  for (const { share } of session.trees.values()) {
    const rejection = share && exposureOf(session, share).rejection(bestIngress(session, connection));
    if (rejection) reject(request, STATUS_REQUEST_NOT_ACCEPTED, rejection, session.user.name);
  }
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
  connection.logRejection(reason);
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

async function authenticate(
  request: Request,
  { context }: SessionSetup,
  token: Buffer,
): Promise<Continued | Established> {
  try {
    return await context.step(token);
  } catch (error) {
    if (!(error instanceof AuthenticationError)) throw error;
    if (error.token.length === 0)
      reject(request, error.ntStatus || STATUS_OF_FAILURE[error.kind], error.message, error.user);
    // An error response has no room for a token.
    request.connection.logRejection(error.message, { user: error.user });
    return { login: null, token: error.token };
  }
}

/** MS-SMB2 3.3.5.5.3, once the client is authenticated. */
async function establish(
  request: Request,
  { isBinding, preauthHash }: SessionSetup,
  { login, sessionKey, workstation = "" }: Established,
  previousSession: number,
): Promise<void> {
  const { connection, session } = request;
  const { server, negotiated } = connection;
  if (server.encrypt && negotiated.cipher === null)
    reject(request, STATUS_ACCESS_DENIED, "smb.encrypt is set, and the client cannot encrypt", login.name);
  if (session.user !== null && session.user.principal !== login.principal)
    reject(request, STATUS_ACCESS_DENIED, "the session belongs to another user", login.name);
  const isNew = session.user === null;
  // A reauthentication keeps the keys.
  if (!isNew && !isBinding) return session.reauthenticate(login);
  if (isNew) {
    if (usesOtherDialect(connection))
      reject(
        request,
        STATUS_USER_SESSION_DELETED,
        "its ClientGuid is in use with another dialect",
        login.name,
      );
    const previous = previousSession < limits.proposedSessionIdMin ? 0 : previousSession;
    await session.open(login, workstation, Number.isSafeInteger(previous) ? previous : 0);
  }
  const hash = negotiated.hasPreauthIntegrity ? preauthHash : null;
  const keys = sessionKeys(sessionKey, hash, negotiated.cipher?.keyBytes ?? 16);
  // SMB 2.x signs with the session key itself (MS-SMB2 3.1.4.1).
  const signingKey = request.isSmb3 ? keys.signing : shortSessionKey(sessionKey);
  session.addChannel(
    connection,
    SIGNING_ALGORITHMS.get(negotiated.signingAlgorithm)?.(signingKey) ?? cmacUnder(signingKey),
  );
  if (isNew)
    session.encryption =
      negotiated.cipher === null ? null : new Encryption(negotiated.cipher, keys, session.id);
  request.signed = true;
}

/** The connections of a client share its leases, whose rules depend on the dialect. Only those with a login count. */
function usesOtherDialect({ client, negotiated }: Connection): boolean {
  return (client?.connections ?? []).some(
    (other) =>
      other.negotiated.dialect !== negotiated.dialect &&
      [...other.sessions.values()].some(({ user }) => user !== null),
  );
}

function reject({ connection }: Request, status: number, reason: string, user = ""): never {
  connection.logRejection(reason, { user });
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
