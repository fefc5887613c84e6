import { BusyMap } from "../../runtime/busy-map.js";
import { limits } from "../../wire/limits.js";
import type { Client } from "./clients.js";
import { handlerOf } from "./commands.js";
import { Credits } from "./credits.js";
import {
  ALL_ONES,
  Command,
  Flag,
  type Header,
  HEADER,
  MalformedMessage,
  type Part,
  partsOf,
  Protocol,
  writeHeader,
} from "./header.js";
import { gap } from "./layout.js";
import { isOldNegotiate, NOTHING_AGREED, oldNegotiate, type Terms } from "./negotiate.js";
import { type Body, type Chain, NEEDS_NO_TREE, Request } from "./request.js";
import { Room } from "./room.js";
import { sealedFor } from "./sealing.js";
import type { Logon } from "./logon.js";
import type { SmbServer } from "./server.js";
import type { Session } from "./session.js";
import { GMAC, isSigned, signed } from "./signing.js";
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

/** After this long the client is told that an answer takes longer. */
const PENDING_AFTER_MS = 20;

/** One answer, or a notice, as it goes onto the wire: the header first. */
interface Outgoing {
  readonly head: Parameters<typeof writeHeader>[0];
  readonly body: readonly Uint8Array[];
  /** What it answers; null: nothing. */
  readonly request: Request | null;
}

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
  private readonly credits = new Credits();
  readonly room: Room;
  private ended = false;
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
    if (this.ended) return;
    this.load += message.length;
    try {
      await this.serve(message);
    } catch (thrown) {
      const { log } = this.server.runtime;
      const { address } = this;
      if (thrown instanceof MalformedMessage || thrown instanceof SmbError)
        log.info({ address, error: thrown.message }, "an SMB client was cut off");
      else log.error({ address, error: (thrown as Error).stack }, "internal error");
      this.end();
    } finally {
      this.load -= message.length;
    }
  }

  private async serve(whole: Buffer): Promise<void> {
    const protocol = whole.length < 4 ? 0 : whole.readUInt32LE(0);
    if (protocol === Protocol.SMB1 && this.terms === NOTHING_AGREED && isOldNegotiate(whole))
      return this.answerOld();
    const sealer = protocol === Protocol.SEALED ? this.sealer(whole) : null;
    const parts = partsOf(sealer?.seals?.open(whole) ?? whole);
    let chain: Chain = { session: null, tree: null, file: null, refused: 0 };
    const before: Outgoing[] = [];
    for (const [i, part] of parts.entries()) {
      if (part.header.command === Command.CANCEL) {
        this.cancel(part, sealer);
        continue;
      }
      this.pay(part.header);
      const request = new Request(this, part, { ...chain });
      const isLast = i === parts.length - 1;
      this.running.set(part.header.messageId, request);
      try {
        const refusal = this.refusal(request, part, sealer);
        if (isLast) await this.answerLast(request, refusal, before, sealer);
        else before.push(await this.answer(request, refusal));
      } finally {
        this.running.delete(part.header.messageId);
      }
      chain = request.chain;
    }
  }

  /** A client that speaks SMB 1 too asks by its negotiation whether there is more; the next one is in SMB 2. */
  private answerOld(): void {
    if (!this.credits.take(0, 1)) throw new MalformedMessage("a second negotiation in SMB 1");
    const head = { flags: Flag.ANSWER, credits: this.credits.grant(1) };
    this.send([{ head, body: [oldNegotiate(this)], request: null }]);
  }

  private sealer(message: Buffer): Session {
    const session = this.sessions.get(sealedFor(message));
    if (session?.seals) return session;
    throw new MalformedMessage("sealed for a session that is not here");
  }

  private pay({ messageId, creditCharge, command }: Header): void {
    if ((this.terms === NOTHING_AGREED) !== (command === Command.NEGOTIATE))
      throw new MalformedMessage("one negotiation comes first, and only then");
    if (!this.credits.take(Number(messageId), creditCharge))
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
    if (NEEDS_NO_SESSION.has(header.command)) return Status.SUCCESS;
    if (!session?.user) return Status.USER_SESSION_DELETED;
    if (!sealer && (!request.signed || this.server.encrypt)) return Status.ACCESS_DENIED;
    if (chain.tree === null && !NEEDS_NO_TREE.has(header.command)) return Status.NETWORK_NAME_DELETED;
    return Status.SUCCESS;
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

  private async answer(request: Request, refusal: number): Promise<Outgoing> {
    let body: Body;
    try {
      const handler = handlerOf(request.header.command);
      if (refusal !== 0 || handler === undefined) throw new SmbError(refusal);
      body = await handler(request);
    } catch (thrown) {
      if (thrown instanceof MalformedMessage) throw thrown;
      request.status = statusOf(thrown);
      if (request.status === Status.INTERNAL_ERROR)
        this.server.runtime.log.error({ error: (thrown as Error).stack }, "internal error");
      if (request.header.command === Command.CREATE) request.chain.refused = request.status;
      body = this.errorBody(thrown instanceof SmbError ? thrown.data : Buffer.alloc(0));
    }
    const { status } = request;
    return { head: { status }, body: Buffer.isBuffer(body) ? [body] : body, request };
  }

  /** The last request of a message may be answered later than those before it. */
  private async answerLast(
    request: Request,
    refusal: number,
    before: readonly Outgoing[],
    sealer: Session | null,
  ): Promise<void> {
    let isLate = false;
    const tellPending = () => {
      if (isLate) return;
      isLate = true;
      const pending = { head: { status: Status.PENDING }, body: [this.errorBody()], request };
      this.send([...before, pending], sealer);
    };
    request.pending = tellPending;
    const waits = !NEVER_LATE.has(request.header.command);
    const timer = waits ? this.server.runtime.scheduler.after(PENDING_AFTER_MS, tellPending) : null;
    try {
      const answer = await this.answer(request, refusal);
      timer?.cancel();
      if (isLate) this.send([{ ...answer, head: { ...answer.head, flags: Flag.ASYNC } }], sealer);
      else this.send([...before, answer], sealer);
    } finally {
      timer?.cancel();
    }
  }

  private errorBody(data: Buffer = Buffer.alloc(0)): Buffer {
    // With 3.1.1 data stands in a list of error contexts, here of one.
    const wrapped = this.terms.hashed && data.length > 0;
    const head = Buffer.alloc(wrapped ? 16 : 8);
    head.writeUInt16LE(9);
    if (wrapped) {
      head.writeUInt8(1, 2);
      head.writeUInt32LE(data.length, 8);
    }
    head.writeUInt32LE(wrapped ? data.length + 8 : data.length, 4);
    return Buffer.concat([head, data.length === 0 ? Buffer.alloc(1) : data]);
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
    this.send([{ head, body: [body], request: null }]);
  }

  private send(answers: readonly Outgoing[], sealer: Session | null = null): void {
    const message: Uint8Array[] = [];
    for (const [i, answer] of answers.entries())
      message.push(...this.piecesOf(answer, i, i === answers.length - 1, sealer));
    if (!this.ended) this.wire.send(sealer?.seals ? sealer.seals.seal(message) : message);
    for (const { request, head } of answers) {
      if (request === null || head.status === Status.PENDING) continue;
      request.onAnswer?.(message);
      const labels = { command: String(request.header.command), status: request.status.toString(16) };
      this.server.runtime.meter.count("smb_requests_total", 1, labels);
    }
  }

  private piecesOf(
    { head, body, request }: Outgoing,
    place: number,
    isLast: boolean,
    sealer: Session | null,
  ) {
    const length = HEADER + body.reduce((sum, piece) => sum + piece.length, 0);
    const fill = isLast ? 0 : gap(length);
    if (request === null) return [writeHeader(head), ...body];
    const { header, chain } = request;
    const isPending = head.status === Status.PENDING;
    const isFinal = ((head.flags ?? 0) & Flag.ASYNC) !== 0;
    const isAsync = isPending || isFinal;
    // Said even of an error that cannot be signed, as of a session that is gone: clients take it only so.
    // What tells that an answer takes longer has the answer's message id, and GMAC must not sign two messages under one. Otherwise it
    // is signed, too: clients written in Go, as rclone, demand it.
    const maySign = !isPending || this.terms.signing !== GMAC;
    const isSigned = sealer === null && request.signed && maySign;
    const flags =
      Flag.ANSWER |
      (header.flags & Flag.PRIORITY) |
      (isAsync ? Flag.ASYNC : 0) |
      (place > 0 ? Flag.RELATED : 0) |
      (isSigned ? Flag.SIGNED : 0);
    const first = writeHeader({
      command: header.command,
      creditCharge: header.creditCharge,
      credits: isFinal ? 0 : this.credits.grant(header.credits),
      status: head.status ?? 0,
      flags,
      next: isLast ? 0 : length + fill,
      messageId: header.messageId,
      sessionId: chain.session?.id ?? header.sessionId,
      // The id of the tree has the upper half of the same place.
      asyncId: isAsync ? header.messageId : BigInt(chain.tree?.id ?? header.treeId) << 32n,
    });
    const pieces: [Buffer, ...Uint8Array[]] = [first, ...body, ...(fill > 0 ? [Buffer.alloc(fill)] : [])];
    const sign = chain.session?.signOf(this);
    if (isSigned && sign)
      signed(pieces, sign, { messageId: header.messageId, command: header.command, flags });
    return pieces;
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
    this.wire.close();
    this.room.close();
    this.server.clients.leave(this);
    for (const session of [...this.sessions.values()]) session.leave(this);
  }
}

const NEEDS_NO_SESSION: ReadonlySet<number> = new Set([
  Command.NEGOTIATE,
  Command.SESSION_SETUP,
  Command.ECHO,
]);
const NEVER_LATE: ReadonlySet<number> = new Set([Command.NEGOTIATE, Command.SESSION_SETUP]);
