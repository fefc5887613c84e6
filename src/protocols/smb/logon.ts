import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { byNtlm } from "../../auth/users/logins.js";
import {
  type Authentication,
  type Exchange,
  challengeMessage,
  exchangesKey,
  mechanismChecksum,
  messageType,
  readAuthentication,
} from "../../auth/ntlm.js";
import { type ClientToken, challengeToken, chooseNtlm, doneToken, readToken } from "../../auth/spnego.js";
import { closeAll } from "./close.js";
import { cmacUnder } from "./cmac.js";
import type { Connection } from "./connection.js";
import { hashOn, sessionKeys } from "./keys.js";
import { body, part, u16, u64, u8 } from "./layout.js";
import type { Body, Request } from "./request.js";
import { Seals } from "./sealing.js";
import { Session } from "./session.js";
import { signings } from "./signing.js";
import { SmbError, Status } from "./errors.js";
import { windowsTime } from "./times.js";
import { emptyBody } from "./trees.js";

const setupRequest = body(25, {
  flags: u8(2),
  tokenOffset: u16(12),
  tokenLength: u16(14),
  previousSession: u64(16),
});
const setupAnswer = body(9, { flags: u16(2), tokenOffset: u16(4), tokenLength: u16(6) });

const BIND = 1;
const MUST_ENCRYPT = 4;
const TOKEN_AT = 72;
const CHALLENGE = 8;
/** A terminal server sends the sessions of all its users over one connection (MS-SMB2 3.2.4.2). */
export const SESSIONS_PER_CONNECTION_MAX = 2_048;

/** A logon that is under way. */
export interface Logon {
  /** It gives a session another connection. */
  readonly joins: boolean;
  /** Over the negotiation and the logon so far. */
  hash: Buffer;
  /** The ways to log on that the client has offered. */
  mechanisms: Buffer | null;
  exchange: Omit<Exchange, "last"> | null;
}

/** One step of a logon, the first or a later one: of a new session, one that is there, or another connection for one. */
export async function sessionSetup(request: Request): Promise<Body> {
  const { connection, chain, message } = request;
  const { flags, tokenOffset, tokenLength, previousSession } = setupRequest.read(request.body);
  const token = readToken(part(message, tokenOffset, tokenLength));
  const joins = (flags & BIND) !== 0;
  if (joins) checkJoins(request);
  const session = sessionFor(request, joins);
  chain.session = session;
  const { hash } = connection.terms;
  const logon = connection.logons.get(session.id) ?? { joins, hash, mechanisms: null, exchange: null };
  connection.logons.set(session.id, logon);
  logon.hash = hashOn(logon.hash, [message]);
  try {
    if (token === null)
      reject(request, Status.INVALID_PARAMETER, "the security token is neither SPNEGO nor NTLM");
    logon.mechanisms = token.mechanisms ?? logon.mechanisms;
    const type = token.ntlm === null ? 0 : messageType(token.ntlm);
    if (type === 3) {
      connection.logons.delete(session.id);
      return await finish(request, logon, token, Number(previousSession));
    }
    request.status = Status.MORE_PROCESSING_REQUIRED;
    request.onAnswer = (pieces) => {
      logon.hash = hashOn(logon.hash, pieces);
    };
    return answer(0, token.ntlm === null ? chooseNtlm() : challenge(request, logon, token.ntlm, token.bare));
  } catch (thrown) {
    connection.logons.delete(session.id);
    // Also of one that was in use: a client whose renewed logon fails must not go on.
    if (!joins) session.end();
    throw thrown;
  }
}

function sessionFor(request: Request, joins: boolean): Session {
  const { connection, header } = request;
  if (header.sessionId === 0n) return begin(request);
  if (!joins && !connection.sessions.has(header.sessionId)) throw new SmbError(Status.USER_SESSION_DELETED);
  return request.session;
}

/** Another connection of a session has to be of the same client and kind, and is asked for in the name of the session. */
function checkJoins(request: Request): void {
  if (!request.isSmb3 || request.connection.server.multichannel === false)
    throw new SmbError(Status.REQUEST_NOT_ACCEPTED);
  const { connection, session, signed } = request;
  const { dialect, signing, cipher } = session.connection.terms;
  const { terms, sessions } = connection;
  if (sessions.has(session.id) || session.user === null) throw new SmbError(Status.REQUEST_NOT_ACCEPTED);
  if (!signed || terms.dialect !== dialect || terms.signing !== signing || terms.cipher !== cipher)
    throw new SmbError(Status.INVALID_PARAMETER);
  if (session.isFull) throw new SmbError(Status.INSUFFICIENT_RESOURCES);
  if (!connection.logons.has(session.id)) checkSessionLimits(connection);
}

/** Sessions that are not authenticated yet have a lower limit: anybody can begin one. */
function checkSessionLimits(connection: Connection): void {
  const { sessions } = connection;
  let unauthenticated = 0;
  for (const { user } of sessions.values()) if (user === null) unauthenticated += 1;
  if (unauthenticated < limits.smbSessionsMax && sessions.size < SESSIONS_PER_CONNECTION_MAX) return;
  const reason = `the connection has ${sessions.size} sessions, ${unauthenticated} of them not authenticated yet`;
  connection.logRefusal(reason);
  throw new SmbError(Status.INSUFFICIENT_RESOURCES);
}

function begin({ connection }: Request): Session {
  checkSessionLimits(connection);
  const random = connection.server.runtime.random.bytes(8);
  // Random, and of the numbers that the cluster leaves to front ends.
  const number = Buffer.from(random).readUIntLE(0, 6);
  const session = new Session(connection, BigInt(limits.proposedSessionIdMin + number));
  connection.sessions.set(session.id, session);
  return session;
}

function challenge({ connection }: Request, logon: Logon, first: Buffer, bare: boolean): Buffer {
  const { runtime, name } = connection.server;
  const now = windowsTime(runtime.clock.wallMs());
  const made = challengeMessage(first, name, runtime.random.bytes(CHALLENGE), now);
  // Both outlive their messages, whose memory the socket may use again.
  logon.exchange = { first: Buffer.from(first), challenge: made };
  return bare ? made : challengeToken(made);
}

async function finish(
  request: Request,
  { joins, hash, exchange, mechanisms }: Logon,
  token: ClientToken,
  previousSession: number,
): Promise<Body> {
  const { connection, session } = request;
  const { server, address, terms } = connection;
  if (exchange === null || token.ntlm === null) throw new SmbError(Status.INVALID_PARAMETER);
  const last = token.ntlm;
  const claim = readAuthentication({ ...exchange, last });
  const proven = await server.guard.judge(address, () => (claim === null ? null : prove(request, claim)));
  if (claim === null)
    reject(request, Status.LOGON_FAILURE, "anonymous or NTLMv1: a user name and NTLMv2 are required");
  if (proven === null) reject(request, Status.LOGON_FAILURE, whyNotProven(request, claim), claim.user);
  if (server.encrypt && terms.cipher === null)
    reject(request, Status.ACCESS_DENIED, "smb.encrypt is set, and the client cannot encrypt", claim.user);
  const { user, key } = proven;
  if (session.user !== null && session.user.principal !== user.principal)
    reject(request, Status.ACCESS_DENIED, "the session belongs to another user", claim.user);
  const isNew = session.user === null;
  if (isNew) {
    const previous = previousSession < limits.proposedSessionIdMin ? 0 : previousSession;
    await session.open(user, claim.workstation, Number.isSafeInteger(previous) ? previous : 0);
  }
  if (isNew || joins) {
    const keys = sessionKeys(key, terms.hashed ? hash : null, terms.cipher?.keyBytes ?? 16);
    // SMB 2.x signs with the session key itself (MS-SMB2 3.1.4.1).
    const signingKey = request.isSmb3 ? keys.signing : key;
    session.join(connection, signings.get(terms.signing)?.(signingKey) ?? cmacUnder(signingKey));
    if (isNew) session.seals = terms.cipher === null ? null : new Seals(terms.cipher, keys, session.id);
    request.signed = true;
  }
  const flags = server.encrypt ? MUST_ENCRYPT : 0;
  if (token.bare) return answer(flags, Buffer.alloc(0));
  const wanted = mechanisms !== null && token.checksum !== null;
  const sum = (from: "client-to-server" | "server-to-client") =>
    mechanismChecksum(key, mechanisms ?? Buffer.alloc(0), from, exchangesKey(last));
  if (wanted && !sum("client-to-server").equals(token.checksum))
    reject(request, Status.INVALID_PARAMETER, "the SPNEGO mechListMIC is wrong", claim.user);
  return answer(flags, doneToken(wanted ? sum("server-to-client") : null));
}

function prove({ connection }: Request, claim: Authentication) {
  const user = connection.server.users.find(claim.user);
  const key = user?.ntHash ? claim.keyOf(user.ntHash) : null;
  return user?.ntHash && key ? { user: byNtlm(user, user.ntHash), key } : null;
}

/** For the log alone: the client gets one status for all of these. */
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

function answer(flags: number, token: Buffer): Buffer {
  const head = setupAnswer.write({ flags, tokenOffset: TOKEN_AT, tokenLength: token.length });
  return Buffer.concat([head, token]);
}

/** Durable and persistent handles outlive it: their client may come back for them. */
export async function logoff(request: Request): Promise<Body> {
  const { session } = request;
  const plain = [...session.opens].filter(({ kind }) => kind === v1.HandleKind.PLAIN);
  await closeAll(request, plain);
  session.end();
  return emptyBody.write({});
}
