import type { Timer } from "../../runtime/api.js";
import { BusyMap } from "../../runtime/busy-map.js";
import { limits } from "../../wire/limits.js";
import { mayReach, maySend, whoMaySend } from "./authorize.js";
import { cancel } from "./commands/cancel.js";
import { handlerOf } from "./commands/index.js";
import { transformSessionId } from "./crypto/encryption.js";
import { signMessage, verifySignature } from "./crypto/signing.js";
import { type Connection, NOT_NEGOTIATED, type Session } from "./model.js";
import { type Body, type CompoundState, type Interim, Request } from "./request.js";
import { Dialect } from "./wire/dialects.js";
import { MalformedMessage, SmbError, statusName, statusOf } from "./wire/errors.js";
import {
  COMMAND_NAMES,
  HEADER,
  type Header,
  type Packet,
  ProtocolId,
  SMB2_CANCEL,
  SMB2_CLOSE,
  SMB2_CREATE,
  SMB2_ECHO,
  SMB2_FLAGS_ASYNC_COMMAND,
  SMB2_FLAGS_PRIORITY_MASK,
  SMB2_FLAGS_RELATED_OPERATIONS,
  SMB2_FLAGS_SERVER_TO_REDIR,
  SMB2_FLAGS_SIGNED,
  SMB2_LOCK,
  SMB2_LOGOFF,
  SMB2_NEGOTIATE,
  SMB2_OPLOCK_BREAK,
  SMB2_QUERY_DIRECTORY,
  SMB2_QUERY_INFO,
  SMB2_SESSION_SETUP,
  SMB2_TREE_CONNECT,
  splitCompound,
  writeHeader,
} from "./wire/header.js";
import { gap, lengthOf } from "./wire/layout.js";
import { ErrorContextResponse, ErrorResponse } from "./wire/messages.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_CANCELLED,
  STATUS_INTERNAL_ERROR,
  STATUS_INVALID_PARAMETER,
  STATUS_NETWORK_NAME_DELETED,
  STATUS_NETWORK_SESSION_EXPIRED,
  STATUS_PENDING,
  STATUS_SUCCESS,
  STATUS_USER_SESSION_DELETED,
} from "./wire/status.js";

/** A create or a lock gets an interim response once it has waited so long for another client. On a busy node more of them would add to the load. */
const INTERIM_AFTER_MS = 20;
/** Windows sends none for other requests (MS-SMB2 3.3.4.2). Here they get one late, to keep the client's request timer from expiring. */
export const LATE_INTERIM_AFTER_MS = 5_000;
/** Responses beyond this are not held back for the rest of their compound. One read of the largest size stays below it. */
const HELD_BYTES_MAX = 2 * limits.pieceBytesMax;

const NEVER_ASYNC: ReadonlySet<number> = new Set([SMB2_NEGOTIATE, SMB2_SESSION_SETUP]);

const QUERIES: ReadonlySet<number> = new Set([SMB2_QUERY_INFO, SMB2_QUERY_DIRECTORY]);

/** A client whose session has expired can still release what it holds (MS-SMB2 3.3.5.2.9). */
const ALLOWED_AFTER_EXPIRY: ReadonlySet<number> = new Set([SMB2_LOGOFF, SMB2_CLOSE, SMB2_LOCK]);

/** A lease break acknowledgment has no tree connect; that of an oplock fails later without one. */
const NEEDS_NO_TREE: ReadonlySet<number> = new Set([
  SMB2_NEGOTIATE,
  SMB2_SESSION_SETUP,
  SMB2_LOGOFF,
  SMB2_TREE_CONNECT,
  SMB2_ECHO,
  SMB2_OPLOCK_BREAK,
]);

/**
 * Answers the messages of a connection (MS-SMB2 3.3.5.2). Every message is a compound of one or more requests (3.3.5.2.7). They run
 * in order; different messages run concurrently.
 */
export class CompoundProcessor {
  /** By MessageId, which is also the AsyncId of a request that has had an interim response. */
  private readonly running = new BusyMap<bigint, Request>();
  /** One timer serves the late interim responses of all requests, nearly none of which gets one. */
  private lateTimer: Timer | null = null;
  requestCount = 0;

  /** `onSent` is called when responses have been sent. */
  constructor(
    private readonly connection: Connection,
    private readonly onSent: () => void,
  ) {}

  inFlight(): readonly Request[] {
    return this.running.values();
  }

  /** Rejects if the connection has to end. */
  async process(message: Buffer): Promise<void> {
    const encryptedBy = this.encryptingSession(message);
    const packets = splitCompound(encryptedBy?.encryption?.decrypt(message) ?? message);
    this.requestCount += packets.length;
    const response = new CompoundResponse(this.connection, encryptedBy);
    let previous: CompoundState | undefined;
    for (const packet of packets) {
      const { header } = packet;
      if (header.Command === SMB2_CANCEL) {
        cancel(this.connection, packet, encryptedBy !== null, this.running);
        continue;
      }
      this.verifySequenceNumber(header);
      const request = new Request(this.connection, packet, inherited(previous, header), encryptedBy !== null);
      const verdict = this.verify(request, packet, encryptedBy);
      this.scheduleInterim(request, response, header.NextCommand === 0);
      this.running.set(header.MessageId, request);
      try {
        let body: Body;
        try {
          body = await this.handle(request, verdict);
        } catch (thrown) {
          body = this.bodyOfError(request, thrown);
        }
        response.add(request, Buffer.isBuffer(body) ? [body] : body);
      } finally {
        request.interim?.timer?.cancel();
        this.running.delete(header.MessageId);
      }
      previous = request.compound;
    }
    response.finish();
    this.onSent();
  }

  /** MS-SMB2 3.3.5.2.1.1. Null: the message is not encrypted. */
  private encryptingSession(message: Buffer): Session | null {
    if (message.length < 4 || message.readUInt32LE(0) !== ProtocolId.TRANSFORM) return null;
    const session = this.connection.sessions.get(transformSessionId(message));
    if (session?.encryption) return session;
    throw new MalformedMessage("a message is encrypted for an unknown session");
  }

  /** MS-SMB2 3.3.5.2.2, 3.3.5.2.3 */
  private verifySequenceNumber(header: Header): void {
    const { negotiated, credits } = this.connection;
    if ((negotiated === NOT_NEGOTIATED) !== (header.Command === SMB2_NEGOTIATE))
      throw new MalformedMessage("NEGOTIATE must be the first request, and come only once");
    // CreditCharge is reserved in SMB 2.0.2.
    const charge = negotiated.dialect === Dialect.SMB_2_0_2 ? 1 : header.CreditCharge;
    if (!credits.take(Number(header.MessageId), charge))
      throw new MalformedMessage(`message id ${header.MessageId} was not granted`);
  }

  /** Verifies signature (MS-SMB2 3.3.5.2.4), session (3.3.5.2.9) and tree connect (3.3.5.2.11), and authorizes the command. */
  private verify(request: Request, packet: Packet, encryptedBy: Session | null): number {
    const { compound, header, connection } = request;
    const related = (header.Flags & SMB2_FLAGS_RELATED_OPERATIONS) !== 0;
    if (handlerOf(header.Command) === undefined) return STATUS_INVALID_PARAMETER;
    if (related) {
      if (compound.session === null) return STATUS_INVALID_PARAMETER;
      // A SESSION_SETUP can name the session of another connection, whose recorded requests must not run here.
      if (!connection.sessions.has(compound.session.id)) {
        compound.session = null;
        return STATUS_USER_SESSION_DELETED;
      }
    } else {
      const session = connection.sessions.get(header.SessionId) ?? this.sessionToBind(header);
      if (encryptedBy !== null && session !== encryptedBy && header.SessionId !== 0n)
        throw new MalformedMessage("a request is encrypted with the key of another session");
      compound.session = session;
      compound.tree = session?.trees.get(header.TreeId) ?? null;
      compound.fileId = null;
      compound.createStatus = STATUS_SUCCESS;
    }
    const { session } = compound;
    const signer = session?.signerOf(connection);
    if (request.signed && signer && !encryptedBy && !verifySignature(packet.bytes, signer))
      return STATUS_ACCESS_DENIED;
    if (whoMaySend(header.Command) === "anybody") return STATUS_SUCCESS;
    if (!session?.user) return STATUS_USER_SESSION_DELETED;
    if (!encryptedBy && (!request.signed || connection.server.encrypt)) return STATUS_ACCESS_DENIED;
    if (session.isExpired && !ALLOWED_AFTER_EXPIRY.has(header.Command)) return STATUS_NETWORK_SESSION_EXPIRED;
    if (!NEEDS_NO_TREE.has(header.Command)) {
      if (compound.tree === null) return STATUS_NETWORK_NAME_DELETED;
      if (!mayReach(session, compound.tree, header.Command, request.ingress)) return STATUS_ACCESS_DENIED;
    }
    return maySend(session, compound.tree, header.Command) ? STATUS_SUCCESS : STATUS_ACCESS_DENIED;
  }

  /** For session binding: the session on another connection of the same client. */
  private sessionToBind(header: Header): Session | null {
    if (header.Command !== SMB2_SESSION_SETUP || header.SessionId === 0n) return null;
    for (const { sessions } of this.connection.client?.connections ?? []) {
      const session = sessions.get(header.SessionId);
      if (session !== undefined) return session;
    }
    return null;
  }

  private scheduleInterim(request: Request, response: CompoundResponse, isLast: boolean): void {
    const command = request.header.Command;
    if (NEVER_ASYNC.has(command)) return;
    const { clock, scheduler } = this.connection.server.runtime;
    const send = () => {
      response.sendInterim(request);
      this.onSent();
    };
    const interim: Interim = { send, lateMs: clock.monotonicMs() + LATE_INTERIM_AFTER_MS, timer: null };
    request.interim = interim;
    if (isLast) request.goAsync = send;
    // Inside a compound only a CREATE goes asynchronous (MS-SMB2 3.3.5.2.7).
    if (command === SMB2_CREATE || (command === SMB2_LOCK && isLast))
      request.onWait = () => void (interim.timer ??= scheduler.after(INTERIM_AFTER_MS, send));
    this.lateTimer ??= scheduler.after(LATE_INTERIM_AFTER_MS, () => this.sendLateInterims());
  }

  private sendLateInterims(): void {
    const { clock, scheduler } = this.connection.server.runtime;
    const pending = () =>
      this.running.values().flatMap(({ interim, isAsync }) => (isAsync ? [] : (interim ?? [])));
    for (const { lateMs, send } of pending()) if (lateMs <= clock.monotonicMs()) send();
    const [oldest] = pending();
    this.lateTimer = oldest
      ? scheduler.after(Math.max(0, oldest.lateMs - clock.monotonicMs()), () => this.sendLateInterims())
      : null;
  }

  private handle(request: Request, verdict: number): Promise<Body> | Body {
    const handler = handlerOf(request.header.Command);
    if (verdict === STATUS_SUCCESS && handler !== undefined) return handler(request);
    return new Promise((_, reject) => {
      const fail = () => reject(new SmbError(verdict));
      // A client that has cancelled a request just before expects that response first, as Windows and Samba send it.
      if (verdict === STATUS_NETWORK_SESSION_EXPIRED) this.connection.server.runtime.scheduler.soon(fail);
      else fail();
    });
  }

  /** Returns the body of the response, and leaves its status in the request. */
  private bodyOfError(request: Request, thrown: unknown): Body {
    const { connection } = this;
    if (thrown instanceof MalformedMessage) throw thrown;
    request.status = statusOf(thrown);
    // The end of a session cancels its requests. STATUS_CANCELLED would fail the program's call; with this one its client logs on again.
    const { session } = request.compound;
    if (request.status === STATUS_CANCELLED && session !== null && !connection.sessions.has(session.id))
      request.status = STATUS_USER_SESSION_DELETED;
    // A session that has moved to another node ends the connection first: no client sees that status.
    if (request.status === STATUS_INTERNAL_ERROR && !(thrown instanceof SmbError) && !connection.isEnded)
      connection.server.runtime.log.error({ error: (thrown as Error).stack }, "internal error");
    if (request.header.Command === SMB2_CREATE) request.compound.createStatus = request.status;
    return errorResponse(connection, thrown instanceof SmbError ? thrown.data : undefined);
  }
}

/** What a request starts with. `verify` replaces it unless the request is related. */
function inherited(previous: CompoundState | undefined, { Command }: Header): CompoundState {
  return {
    session: previous?.session ?? null,
    tree: previous?.tree ?? null,
    fileId: previous?.fileId ?? null,
    createStatus: previous?.createStatus ?? STATUS_SUCCESS,
    found: QUERIES.has(Command) ? (previous?.found ?? null) : null,
  };
}

interface Response {
  readonly request: Request;
  readonly status: number;
  readonly body: readonly Uint8Array[];
}

/**
 * Collects the responses to one message, and sends them as a compound (MS-SMB2 3.3.4.1.3). If some have to leave early, each goes
 * in a message of its own: macOS takes a message with several responses for the whole compound, and fails the call.
 */
class CompoundResponse {
  private readonly ready: Response[] = [];
  private readyBytes = 0;
  private isSplit = false;

  constructor(
    private readonly connection: Connection,
    /** The session whose key encrypted the message; null: it was not encrypted. */
    private readonly encryptedBy: Session | null,
  ) {}

  add(request: Request, body: readonly Uint8Array[]): void {
    // A frame holds 16 MiB, and what is unsent here does not count for backpressure.
    if (this.readyBytes > HELD_BYTES_MAX) this.split();
    const response = { request, status: request.status, body };
    if (this.isSplit) return this.sendFinal([response]);
    this.ready.push(response);
    this.readyBytes += lengthOf(body);
  }

  /** Called when every request has its response. */
  finish(): void {
    if (this.ready.length > 0) this.sendFinal(this.ready);
  }

  /** Sends the responses collected so far, before the compound has ended. */
  private split(): void {
    this.isSplit ||= this.ready.length > 0;
    for (const response of this.ready.splice(0)) this.sendFinal([response]);
  }

  private sendFinal(responses: readonly Response[]): void {
    const message = this.send(responses);
    for (const { request, status } of responses) {
      request.onResponse?.(message);
      const command = request.header.Command;
      const name = COMMAND_NAMES.get(command);
      // The client chooses the number, and must not get a metric series for each.
      const labels = {
        command: name === undefined ? "unknown" : String(command),
        command_name: name === undefined ? "unknown" : `SMB2_${name}`,
        status: status.toString(16),
        status_name: statusName(status),
      };
      this.connection.server.runtime.meter.count("smb_requests_total", 1, labels);
    }
  }

  /**
   * Sends an interim response (MS-SMB2 3.3.4.2), in a message of its own: Linux discards a whole encrypted message that has
   * STATUS_PENDING in it, and would wait for the other responses for ever.
   */
  sendInterim(request: Request): void {
    if (request.isAsync) return;
    request.isAsync = true;
    this.split();
    this.send([{ request, status: STATUS_PENDING, body: [errorResponse(this.connection)] }]);
  }

  private send(responses: readonly Response[]): Uint8Array[] {
    let message: Uint8Array[] = [];
    for (const response of responses) {
      const pieces = this.encode(response, message.length === 0, response === responses.at(-1));
      message = message.length === 0 ? pieces : message.concat(pieces);
    }
    this.connection.send(this.encryptedBy?.encryption?.encrypt(message) ?? message);
    return message;
  }

  private encode({ request, status, body }: Response, isFirst: boolean, isLast: boolean): Uint8Array[] {
    const { connection } = this;
    const { header, compound, isAsync } = request;
    const length = HEADER + lengthOf(body);
    const padding = isLast ? 0 : gap(length);
    const isInterim = status === STATUS_PENDING;
    // An interim response is signed too: clients written in Go, such as rclone, demand it.
    // The flag is set even where there is no key, as for a deleted session: clients accept the error only so.
    const isSigned = this.encryptedBy === null && request.signed;
    const flags =
      SMB2_FLAGS_SERVER_TO_REDIR |
      (header.Flags & SMB2_FLAGS_PRIORITY_MASK) |
      (isAsync ? SMB2_FLAGS_ASYNC_COMMAND : 0) |
      (isFirst ? 0 : SMB2_FLAGS_RELATED_OPERATIONS) |
      (isSigned ? SMB2_FLAGS_SIGNED : 0);
    const first = writeHeader({
      Command: header.Command,
      CreditCharge: header.CreditCharge,
      Credits: isAsync && !isInterim ? 0 : connection.credits.grant(header.Credits),
      Status: status,
      Flags: flags,
      NextCommand: isLast ? 0 : length + padding,
      MessageId: header.MessageId,
      SessionId: compound.session?.id ?? header.SessionId,
      // TreeId is the upper half of AsyncId.
      AsyncId: isAsync ? header.MessageId : BigInt(compound.tree?.id ?? header.TreeId) << 32n,
    });
    const pieces: [Buffer, ...Uint8Array[]] = [first, ...body];
    if (padding > 0) pieces.push(Buffer.alloc(padding));
    const sign = compound.session?.signerOf(connection);
    if (isSigned && sign) signMessage(pieces, sign);
    return pieces;
  }
}

/** MS-SMB2 3.3.4.4 */
function errorResponse({ negotiated }: Connection, data: Buffer = Buffer.alloc(0)): Buffer {
  if (data.length === 0) return ErrorResponse.write({}, 1);
  if (negotiated.dialect !== Dialect.SMB_3_1_1)
    return Buffer.concat([ErrorResponse.write({ ByteCount: data.length }), data]);
  const context = ErrorContextResponse.write({ ErrorDataLength: data.length });
  return Buffer.concat([
    ErrorResponse.write({ ErrorContextCount: 1, ByteCount: context.length + data.length }),
    context,
    data,
  ]);
}
