import { BusyMap } from "../../runtime/busy-map.js";
import type { Timer } from "../../runtime/api.js";
import { limits } from "../../wire/limits.js";
import type { Client } from "./clients.js";
import { maySend, whoMaySend } from "./authorize.js";
import { handlerOf } from "./commands.js";
import { Credits } from "./credits.js";
import { Dialect } from "./dialects.js";
import {
  ALL_ONES,
  Command,
  Flag,
  type Header,
  MalformedMessage,
  type Part,
  partsOf,
  Protocol,
  writeHeader,
} from "./header.js";
import { closeGracefully } from "./graceful-close.js";
import { multiProtocolNegotiate, NOTHING_AGREED, type Terms } from "./negotiate.js";
import type { Open } from "./opens.js";
import { type Body, type Chain, NEEDS_NO_TREE, Request } from "./request.js";
import { errorResponse, Responder } from "./responder.js";
import { Room } from "./room.js";
import { sealedFor } from "./sealing.js";
import type { Logon } from "./logon.js";
import type { SmbServer } from "./server.js";
import type { Session } from "./session.js";
import { isSigned } from "./signing.js";
import { SmbError, Status, statusOf } from "./errors.js";

/** The other end: a socket, or an array in tests. */
export interface Wire {
  /** The address here that the client has reached. */
  readonly here?: string;
  /** Bytes that the client has not taken yet. */
  unsent?(): number;
  send(message: readonly Uint8Array[]): void;
  close(): void;
}

/** A request that takes longer gets an interim response. */
const INTERIM_AFTER_MS = 20;
/**
 * Inside a compound, Windows and Samba let only a CREATE go asynchronous (MS-SMB2 3.3.5.2.7). Other requests do so here only to keep
 * the client's request timer from expiring.
 */
export const INTERIM_IN_COMPOUND_AFTER_MS = 5_000;

/** A client's connection: takes whole messages, has their requests answered, and keeps the rules that hold for all of them. */
export class Connection {
  terms: Terms = NOTHING_AGREED;
  /** Null before the negotiation. */
  client: Client | null = null;
  readonly sessions = new Map<bigint, Session>();
  /** Those under way, by their sessions. */
  readonly logons = new Map<bigint, Logon>();
  /** By message id, which also is the id of those that the client was told to wait for. */
  private readonly running = new BusyMap<bigint, Request>();
  readonly credits = new Credits();
  readonly room: Room;
  /** The named pipes that were opened here; some may be closed by now. */
  pipes: readonly Open[] = [];
  private ended = false;
  private closing: Promise<void> | null = null;
  /** False once a graceful close takes no more requests. */
  isReading = true;
  /** Messages so far. */
  received = 0;
  /** The requests in them. */
  requests = 0;
  /** Runs when responses have gone out, and at the end. */
  onProgress: (() => void) | null = null;
  /** Bytes of requests that are not answered yet. */
  load = 0;

  constructor(
    readonly server: SmbServer,
    readonly wire: Wire,
    readonly address: string,
  ) {
    this.room = new Room(() => wire.unsent?.() ?? 0);
    server.runtime.scheduler.after(limits.smbLogonWithinMs, () => {
      if (![...this.sessions.values()].some(({ user }) => user !== null)) this.end();
    });
  }

  /** Takes a message. What is wrong with it ends as an error answer, or as the end of the connection. */
  async receive(message: Buffer): Promise<void> {
    if (!this.isReading) return;
    this.received += 1;
    this.load += message.length;
    try {
      await this.serve(message);
    } catch (thrown) {
      this.abort(thrown);
    } finally {
      this.load -= message.length;
    }
  }

  /** Anybody can cause such a line without a login, so their rate is bounded. */
  logRefusal(reason: string, { user = "", message }: { user?: string; message?: string } = {}): void {
    this.server.refusals.note({ protocol: "smb", address: this.address, user, reason }, message);
  }

  /** Ends the connection for what the client has sent. */
  abort(thrown: unknown): void {
    const { address, server } = this;
    if (thrown instanceof MalformedMessage || thrown instanceof SmbError)
      this.logRefusal(thrown.message, { message: "an SMB client was cut off" });
    else server.runtime.log.error({ address, error: (thrown as Error).stack }, "internal error");
    this.end();
  }

  private async serve(whole: Buffer): Promise<void> {
    const protocol = whole.length < 4 ? 0 : whole.readUInt32LE(0);
    if (protocol === Protocol.SMB1 && this.terms === NOTHING_AGREED) return this.serveSmb1(whole);
    const sealer = protocol === Protocol.SEALED ? this.sealer(whole) : null;
    const parts = partsOf(sealer?.seals?.open(whole) ?? whole);
    this.requests += parts.length;
    const responder = new Responder(this, sealer);
    let chain: Chain = { session: null, tree: null, file: null, refused: 0 };
    for (const [i, part] of parts.entries()) {
      if (part.header.command === Command.CANCEL) {
        this.cancel(part, sealer);
        continue;
      }
      this.pay(part.header);
      const request = new Request(this, part, { ...chain });
      const refusal = this.refusal(request, part, sealer);
      const timer = this.scheduleInterim(request, responder, i === parts.length - 1);
      this.running.set(part.header.messageId, request);
      try {
        const body = await this.handle(request, refusal);
        responder.add(request, Buffer.isBuffer(body) ? [body] : body);
      } finally {
        timer?.cancel();
        this.running.delete(part.header.messageId);
      }
      chain = request.chain;
    }
    responder.flush();
    this.onProgress?.();
  }

  private scheduleInterim(request: Request, responder: Responder, isLast: boolean): Timer | null {
    const { command } = request.header;
    if (NEVER_ASYNC.has(command)) return null;
    const sendInterim = () => {
      responder.sendInterim(request);
      this.onProgress?.();
    };
    if (isLast) request.pending = sendInterim;
    const afterMs = isLast || command === Command.CREATE ? INTERIM_AFTER_MS : INTERIM_IN_COMPOUND_AFTER_MS;
    return this.server.runtime.scheduler.after(afterMs, sendInterim);
  }

  /** Of SMB 1, only the negotiate that asks for SMB 2 is served (MS-SMB2 3.3.5.3). */
  private serveSmb1(message: Buffer): void {
    if (!this.credits.take(0, 1)) throw new MalformedMessage("a second negotiation in SMB 1");
    const body = multiProtocolNegotiate(this, message);
    if (body === null) this.end();
    else this.send([writeHeader({ flags: Flag.ANSWER, credits: this.credits.grant(1) }), body]);
  }

  private sealer(message: Buffer): Session {
    const session = this.sessions.get(sealedFor(message));
    if (session?.seals) return session;
    throw new MalformedMessage("sealed for a session that is not here");
  }

  private pay({ messageId, creditCharge, command }: Header): void {
    if ((this.terms === NOTHING_AGREED) !== (command === Command.NEGOTIATE))
      throw new MalformedMessage("one negotiation comes first, and only then");
    // CreditCharge is reserved in SMB 2.0.2.
    const charge = this.terms.dialect === Dialect.SMB_2_0_2 ? 1 : creditCharge;
    if (!this.credits.take(Number(messageId), charge))
      throw new MalformedMessage(`message id ${messageId} was not granted`);
  }

  /** Finds session and tree of a request, and checks who sent it; answers what it is refused with, or zero. */
  private refusal(request: Request, part: Part, sealer: Session | null): number {
    const { chain, header } = request;
    const related = (header.flags & Flag.RELATED) !== 0;
    if (handlerOf(header.command) === undefined) return Status.INVALID_PARAMETER;
    if (related && chain.session === null) return Status.INVALID_PARAMETER;
    if (!related) {
      const session = this.sessions.get(header.sessionId) ?? this.elsewhere(header);
      if (sealer !== null && session !== sealer && header.sessionId !== 0n)
        throw new MalformedMessage("sealed for another session");
      chain.session = session;
      chain.tree = session?.trees.get(header.treeId) ?? null;
      chain.file = null;
      chain.refused = 0;
    }
    const { session } = chain;
    const sign = session?.signOf(this);
    if (request.signed && sign && !sealer && !isSigned(part, sign)) return Status.ACCESS_DENIED;
    if (whoMaySend(header.command) === "anybody") return Status.SUCCESS;
    if (!session?.user) return Status.USER_SESSION_DELETED;
    if (!sealer && (!request.signed || this.server.encrypt)) return Status.ACCESS_DENIED;
    if (chain.tree === null && !NEEDS_NO_TREE.has(header.command)) return Status.NETWORK_NAME_DELETED;
    return maySend(session, chain.tree, header.command) ? Status.SUCCESS : Status.ACCESS_DENIED;
  }

  /** The session that another connection of the client has, and that this one is to join. */
  private elsewhere({ command, sessionId }: Header): Session | null {
    if (command !== Command.SESSION_SETUP || sessionId === 0n) return null;
    for (const { sessions } of this.client?.connections ?? []) {
      const session = sessions.get(sessionId);
      if (session !== undefined) return session;
    }
    return null;
  }

  /** The body of the response; its status is the request's. */
  private async handle(request: Request, refusal: number): Promise<Body> {
    try {
      const handler = handlerOf(request.header.command);
      if (refusal !== 0 || handler === undefined) throw new SmbError(refusal);
      return await handler(request);
    } catch (thrown) {
      if (thrown instanceof MalformedMessage) throw thrown;
      request.status = statusOf(thrown);
      // A session that has left this node ends the connection first: no client sees that status.
      if (request.status === Status.INTERNAL_ERROR && !(thrown instanceof SmbError) && !this.ended)
        this.server.runtime.log.error({ error: (thrown as Error).stack }, "internal error");
      if (request.header.command === Command.CREATE) request.chain.refused = request.status;
      return errorResponse(this, thrown instanceof SmbError ? thrown.data : undefined);
    }
  }

  private cancel({ header, bytes }: Part, sealer: Session | null): void {
    const session = this.sessions.get(header.sessionId);
    const sign = session?.signOf(this);
    const proven = sealer !== null || (sign && isSigned({ header, bytes }, sign));
    const id = (header.flags & Flag.ASYNC) !== 0 ? header.asyncId : header.messageId;
    const request = this.running.get(id);
    if (proven && request?.chain.session === session) request?.cancel();
  }

  /** Sends something unasked. */
  notify(command: Command, body: Buffer, sessionId = 0n): void {
    const head = { command, flags: Flag.ANSWER, messageId: ALL_ONES, sessionId };
    this.send([writeHeader(head), body]);
  }

  send(message: readonly Uint8Array[]): void {
    if (!this.ended) this.wire.send(message);
  }

  inFlight(): readonly Request[] {
    return this.running.values();
  }

  get isClosing(): boolean {
    return this.closing !== null;
  }

  get isEnded(): boolean {
    return this.ended;
  }

  /** Ends the connection once every request that has arrived has its response. */
  closeGracefully(): Promise<void> {
    if (this.closing !== null) return this.closing;
    this.closing = closeGracefully(this);
    this.server.onClosing?.();
    return this.closing;
  }

  /** A session is not here any more. */
  forget(session: Session): void {
    this.sessions.delete(session.id);
    this.logons.delete(session.id);
    for (const request of this.running.values()) if (request.chain.session === session) request.cancel();
  }

  /** Ends the connection. What outlives it waits for its client. */
  end(): void {
    if (this.ended) return;
    this.ended = true;
    this.isReading = false;
    this.wire.close();
    this.room.close();
    this.server.clients.leave(this);
    for (const session of [...this.sessions.values()]) session.leave(this);
    this.onProgress?.();
  }
}

const NEVER_ASYNC: ReadonlySet<number> = new Set([Command.NEGOTIATE, Command.SESSION_SETUP]);
