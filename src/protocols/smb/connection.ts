import type { Timer } from "../../runtime/api.js";
import { sleep, within } from "../../runtime/wait.js";
import { limits } from "../../wire/limits.js";
import { Backpressure } from "./backpressure.js";
import { multiProtocolNegotiate } from "./commands/negotiate.js";
import { CompoundProcessor } from "./compound.js";
import { Credits } from "./credits.js";
import {
  type Client,
  type Connection,
  type Negotiated,
  NOT_NEGOTIATED,
  type Open,
  type Session,
  type SessionSetup,
  type SmbServer,
  type Transport,
} from "./model.js";
import { untilServing } from "./readiness.js";
import type { Request } from "./request.js";
import { MalformedMessage, SmbError } from "./wire/errors.js";
import {
  ALL_ONES,
  ProtocolId,
  SMB2_CHANGE_NOTIFY,
  SMB2_FLAGS_SERVER_TO_REDIR,
  SMB2_OPLOCK_BREAK,
  writeHeader,
} from "./wire/header.js";

/** A client that has sent nothing for so long is unlikely to have a request on the wire. */
const QUIET_MS = 10;
/** How long such a pause is waited for. */
const QUIET_WITHIN_MS = 250;
/** How long a client that always has requests in flight is served on. */
const IDLE_WITHIN_MS = 1_500;
/** How long its last requests may take. Those that wait longer wait for another client. */
const LAST_WITHIN_MS = 1_000;

/** The life of a connection, from the first message to the disconnect. */
export class ServerConnection implements Connection {
  negotiated: Negotiated = NOT_NEGOTIATED;
  client: Client | null = null;
  readonly sessions = new Map<bigint, Session>();
  readonly setups = new Map<bigint, SessionSetup>();
  readonly credits = new Credits();
  readonly backpressure: Backpressure;
  pipes: readonly Open[] = [];
  isReading = true;
  isEnded = false;
  /** Bytes of the requests in flight. */
  load = 0;
  private readonly compounds = new CompoundProcessor(this, () => this.onProgress?.());
  private closing: Promise<void> | null = null;
  private messageCount = 0;
  private logonTimer: Timer;
  /** Of the first message, and of any that arrive while it waits. */
  private admission: Promise<void> | null = null;
  /** Called when responses have been sent, and at the disconnect. */
  private onProgress: (() => void) | null = null;

  constructor(
    readonly server: SmbServer,
    readonly transport: Transport,
    readonly address: string,
  ) {
    this.backpressure = new Backpressure(() => transport.unsent?.() ?? 0, server.runtime.scheduler);
    this.logonTimer = this.expectLogon();
  }

  private expectLogon(): Timer {
    return this.server.runtime.scheduler.after(limits.smbLogonWithinMs, () => {
      if (![...this.sessions.values()].some(({ user }) => user !== null)) this.end();
    });
  }

  get requestCount(): number {
    return this.compounds.requestCount;
  }

  get isClosing(): boolean {
    return this.closing !== null;
  }

  /** Never rejects: a bad message gets an error response, or ends the connection. `onServed` runs when it no longer counts as load. */
  receive(message: Buffer, onServed?: () => void): Promise<void> {
    if (!this.isReading) return Promise.resolve();
    this.messageCount += 1;
    this.load += message.length;
    const served = () => {
      this.load -= message.length;
      onServed?.();
    };
    const serving =
      this.negotiated === NOT_NEGOTIATED ? this.receiveEarly(message) : this.compounds.process(message);
    return serving.then(served, (thrown: unknown) => {
      this.abort(thrown);
      served();
    });
  }

  /** A message that comes before the negotiation has ended. */
  private async receiveEarly(message: Buffer): Promise<void> {
    await (this.admission ??= this.admit());
    if (this.isEnded) return;
    const isSmb1 = message.length >= 4 && message.readUInt32LE(0) === ProtocolId.SMB1;
    if (isSmb1 && this.negotiated === NOT_NEGOTIATED) this.receiveSmb1(message);
    else await this.compounds.process(message);
  }

  /** The time that the node takes does not count against the client's login. */
  private async admit(): Promise<void> {
    this.logonTimer.cancel();
    if (await untilServing(this)) this.logonTimer = this.expectLogon();
    else this.end();
  }

  /** Of SMB 1, only the negotiate that asks for SMB 2 is served (MS-SMB2 3.3.5.3). */
  private receiveSmb1(message: Buffer): void {
    if (!this.credits.take(0, 1)) throw new MalformedMessage("a second negotiation in SMB 1");
    const body = multiProtocolNegotiate(this, message);
    if (body === null) this.end();
    else
      this.send([writeHeader({ Flags: SMB2_FLAGS_SERVER_TO_REDIR, Credits: this.credits.grant(1) }), body]);
  }

  logRejection(reason: string, { user = "", message }: { user?: string; message?: string } = {}): void {
    this.server.rejections.note({ protocol: "smb", address: this.address, user, reason }, message);
  }

  /** Disconnects because of what the client has sent. */
  abort(thrown: unknown): void {
    const { address, server } = this;
    if (thrown instanceof MalformedMessage || thrown instanceof SmbError)
      this.logRejection(thrown.message, { message: "an SMB client was cut off" });
    else server.runtime.log.error({ address, error: (thrown as Error).stack }, "internal error");
    this.end();
  }

  notify(notification: Buffer, SessionId = 0n): void {
    const header = {
      Command: SMB2_OPLOCK_BREAK,
      Flags: SMB2_FLAGS_SERVER_TO_REDIR,
      MessageId: ALL_ONES,
      SessionId,
    };
    this.send([writeHeader(header), notification]);
  }

  send(message: readonly Uint8Array[]): void {
    if (!this.isEnded) this.transport.send(message);
  }

  inFlight(): readonly Request[] {
    return this.compounds.inFlight();
  }

  forget(session: Session): void {
    this.sessions.delete(session.id);
    this.setups.delete(session.id);
    for (const request of this.inFlight()) if (request.compound.session === session) request.cancel();
  }

  closeGracefully(): Promise<void> {
    if (this.closing !== null) return this.closing;
    this.closing = this.closeWhenIdle();
    this.server.onClosing?.();
    return this.closing;
  }

  /**
   * SMB cannot tell a client to stop sending, and Linux fails some calls whose response is lost. So the client is served until it
   * pauses; failing that, until it has nothing in flight. Requests are left unread only if it never does, and those have no effect.
   */
  private async closeWhenIdle(): Promise<void> {
    const { clock, scheduler } = this.server.runtime;
    const isNotify = ({ header }: Request) => header.Command === SMB2_CHANGE_NOTIFY;
    const isIdle = () => this.inFlight().every(isNotify);
    const untilMs = clock.monotonicMs() + QUIET_WITHIN_MS;
    for (let isQuiet = false; !isQuiet && !this.isEnded && clock.monotonicMs() < untilMs; ) {
      const { messageCount } = this;
      const wasIdle = isIdle();
      await sleep(scheduler, QUIET_MS);
      isQuiet = wasIdle && messageCount === this.messageCount;
    }
    await within(scheduler, IDLE_WITHIN_MS, this.stopReadingWhen(isIdle));
    this.isReading = false;
    for (const request of this.inFlight()) if (isNotify(request)) request.cancel();
    await within(
      scheduler,
      LAST_WITHIN_MS,
      this.stopReadingWhen(() => this.inFlight().length === 0),
    );
    this.end();
  }

  private stopReadingWhen(condition: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      this.onProgress = () => {
        if (!this.isEnded && !condition()) return;
        this.isReading = false;
        resolve();
      };
      this.onProgress();
    });
  }

  end(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.isReading = false;
    this.transport.close();
    this.backpressure.close();
    this.server.clients.leave(this);
    for (const session of [...this.sessions.values()]) session.removeChannel(this);
    this.onProgress?.();
  }
}
