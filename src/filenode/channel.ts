import { copyOf } from "../wire/copy.js";
import { auditedUser, Trail } from "../runtime/audit.js";
import { BusyMap } from "../runtime/busy-map.js";
import { sleep, within } from "../runtime/wait.js";
import { ErrorCode, errorDetail, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { OUTDATED_LOCKER } from "../wire/named-locks.js";
import type { LockChannel } from "../wire/named-locks.js";
import type { CallOrigin, Check, PeerInfo } from "./api.js";
import { auditCall } from "./calls/audit.js";
import { bindChannel, checkTakesSessions, openSession, sessionInfo } from "./calls/attach.js";
import { type Call, cancelParked, cancelRequest, needPosix, type Reply } from "./calls/call.js";
import { hashOfCall } from "./calls/call-hash.js";
import { checkCall } from "./calls/check.js";
import { dispatch } from "./calls/dispatch.js";
import { heardFrom, orphansOf } from "./calls/orphans.js";
import { closeUnlogged } from "./calls/unlogged-read.js";
import { type Resumed, resumeSession } from "./calls/resume.js";
import { withConfiguredShare } from "./calls/share-names.js";
import { handleToTakeIn, takeIn } from "./calls/take-in.js";
import { targetOf } from "./calls/target.js";
import type { NodeCore } from "./core.js";
import { connectedSession } from "./sessions/load-session.js";
import { rejectWhileFrozen } from "./sessions/release.js";
import { Silence } from "./sessions/silence.js";
import { missingReconnects } from "./sessions/unattended.js";
import { sameBytes } from "../wire/same-bytes.js";
import type { OwnedSession, UnloggedHandle, SessionChannel } from "./sessions/sessions.js";

const LEAVING_MS = 100;
/** How long the response to a call that has timed out waits for the commit of its cancel. */
const CANCEL_MS = 400;
/** Handles of a client without a stream that are reconnected at a time. */
const RECONNECTS_AT_ONCE = 64;

/** What comes with a call beside its request. */
type CallScope = Pick<Call, "ingress" | "trail" | "onWait" | "authSys">;

/** One client connection. It serves one session; a session has one channel or several, all of them equal. */
export class Channel implements SessionChannel {
  private owned: OwnedSession | null = null;
  /**
   * What the log has connected for this channel: reported as disconnected if the channel ends before it is
   * attached.
   */
  private taken: { readonly session: OwnedSession; readonly connection: number } | null = null;
  readonly unloggedReads = new Map<string, UnloggedHandle>();
  private readonly calls = new BusyMap<number, Call>();
  /** The session's connection when this channel was attached. */
  private connection = 0;
  /** What this node had applied before the client could send its next open. */
  private revision: number;
  private closed = false;
  private namedLocks: LockChannel | null = null;

  constructor(
    private readonly core: NodeCore,
    private readonly peer: PeerInfo,
    readonly notify: (response: v1.IFileResponse) => void,
    private readonly onClosed: (channel: Channel) => void,
  ) {
    this.revision = core.revision;
  }

  get session(): v1.ISessionRecord | null {
    return this.owned?.record ?? null;
  }

  call(request: v1.IFileRequest, from: CallOrigin = this.peer, trail?: Trail): Promise<v1.IFileResponse> {
    const { acquireNamedLock, releaseNamedLock, renewNamedLocks, observeNamedLock } = request;
    if (acquireNamedLock ?? releaseNamedLock ?? renewNamedLocks ?? observeNamedLock)
      return this.onNamedLocks(request);
    const { owned } = this;
    const handleId = owned && handleToTakeIn(owned, this, request);
    if (!owned || !handleId) return this.audited(request, from, trail);
    // Permissions and the audit log go by the handle's share and path.
    return takeIn(this.core, owned, handleId).then(
      () => this.audited(request, from, trail),
      (thrown: unknown) => ({ id: request.id ?? 0, error: this.detail(thrown) }),
    );
  }

  private async onNamedLocks(request: v1.IFileRequest): Promise<v1.IFileResponse> {
    const id = request.id ?? 0;
    const { acquireNamedLock, releaseNamedLock, renewNamedLocks, observeNamedLock } = request;
    try {
      if (this.closed) throw connectionGone();
      const locks = (this.namedLocks ??= this.core.locks.connect(this.peer, (namedLock) =>
        this.notify({ notice: { namedLock } }),
      ));
      if (acquireNamedLock) return { id, namedLocks: { statuses: [await locks.acquire(acquireNamedLock)] } };
      if (renewNamedLocks)
        return { id, namedLocks: { statuses: await locks.renew(renewNamedLocks.holders ?? []) } };
      if (observeNamedLock) return { id, lockView: await locks.observe(observeNamedLock) };
      await locks.release(releaseNamedLock ?? {});
      return { id, done: {} };
    } catch (thrown) {
      return { id, error: this.detail(thrown) };
    }
  }

  private audited(
    asked: v1.IFileRequest,
    { address, ingress, onWait, authSys }: CallOrigin,
    given?: Trail,
  ): Promise<v1.IFileResponse> {
    const request = withConfiguredShare(this.core, asked);
    const { audit } = this.core.options.runtime;
    const { protocol, principal, loginName } = this.peer;
    if (audit === undefined || protocol === undefined)
      return this.respond(request, { ingress, trail: given, onWait, authSys });
    const target = this.owned === null ? { kind: "attach" as const } : targetOf(this.owned, this, request);
    const trail = new Trail();
    return this.respond(request, { ingress, trail, onWait, authSys }).then((response) => {
      const client = {
        protocol,
        ...auditedUser(principal, loginName),
        ...(authSys && { uid: authSys.uid }),
        ...(this.owned?.identity?.isOperator && { asOperator: true }),
        address,
      };
      if (target !== null) auditCall(audit, client, { target, request, response, trail });
      return response;
    });
  }

  async check(check: Check, trail?: Trail): Promise<void> {
    await checkCall(this.core, { session: this.attached({}), directories: [], trail }, check);
  }

  private async respond(request: v1.IFileRequest, scope: CallScope): Promise<v1.IFileResponse> {
    const id = request.id ?? 0;
    const responded = this.core.pauses.begin(this.owned?.id ?? 0, request);
    let call: Call | undefined;
    try {
      const own = this.onConnection(request);
      if (own !== null) return copyOf(own instanceof Promise ? await own : own, { id });
      call = this.begin(this.sessionFor(request), request, id, scope);
      const running = dispatch(this.core, call, request);
      const reply = await (call.deadlineMs === undefined
        ? running
        : this.before(call, running, !!request.lock));
      // A reconnect is part of the failover, not the client's first real call.
      if (!request.reconnect) this.core.pauses.noteResponse(call.session.id);
      this.core.rejectedOpens.served(call.session.id, request);
      return copyOf(reply, { id });
    } catch (thrown) {
      const error = this.detail(thrown);
      if (this.owned === null) return { id, error };
      this.core.rejectedOpens.note(this.owned.id, request, error);
      this.core.pauses.noteRejection(this.owned.id, error);
      return { id, error };
    } finally {
      if (this.calls.get(id) === call) this.calls.delete(id);
      responded?.();
    }
  }

  close(): void {
    if (this.closed) return;
    this.closed = true;
    this.onClosed(this);
    this.namedLocks?.close();
    closeUnlogged(this.unloggedReads);
    if (this.owned === null) this.disconnectTaken();
    // With another channel left the session is unaffected: calls here end, and the client replays them there.
    else if (this.owned.channels.delete(this)) this.disconnect(this.owned, this.owned.record.connection ?? 0);
  }

  // The log has the session as connected. Left so, its handles would block other clients until this node ends.
  private disconnectTaken(): void {
    if (this.taken !== null) this.disconnect(this.taken.session, this.taken.connection);
  }

  private disconnect(session: OwnedSession, connection: number): void {
    if (session.channels.size === 0) void this.sayAway(session, connection);
  }

  // Reported only after the session's calls have drained: then its client may go elsewhere. Best effort: a
  // node that crashes reports nothing either, and the state ends up the same (semantics.md A3).
  private async sayAway(session: OwnedSession, connection: number): Promise<void> {
    // A stopping node is about to transfer all its sessions, which is quicker than this.
    if (this.core.leaving) await sleep(this.core.options.runtime.scheduler, LEAVING_MS);
    await session.running.drained();
    if (session.gone || session.channels.size > 0) return;
    const silentMs = session.silence?.ms ?? 0;
    await this.core.options.coordinator.execute({
      disconnectSession: { fence: session.fence(), connection, ...(silentMs > 0 && { silentMs }) },
    });
  }

  /** See `FileRequest.silence_limit_ms`. Zero: no limit. */
  private limitSilence(session: OwnedSession, limitMs: number): void {
    if (limitMs === (session.silence?.limitMs ?? 0)) return;
    session.silence?.stop();
    const onSilent = () => {
      if (session.gone || session.channels.size === 0) return;
      session.notify({ closing: `no request came for ${limitMs} ms` });
      session.channels.clear();
      this.disconnect(session, session.record.connection ?? 0);
    };
    session.silence = limitMs === 0 ? null : new Silence(this.core.options.runtime, limitMs, onSilent);
  }

  /** Serves the requests that concern the connection itself. Null: it is a call of the session. */
  private onConnection(request: v1.IFileRequest): Promise<Reply> | Reply | null {
    (this.owned?.peer ?? this.peer).checkIdentity?.();
    if (this.owned !== null && !request.reconnect) heardFrom(this.core, this.owned);
    this.owned?.silence?.heard();
    // Only a program that takes named locks as files asks where those are.
    if (request.ping?.lockShare) throw HoldfastError.fromDetail(OUTDATED_LOCKER);
    if (request.ping && request.silenceLimitMs) return this.keepAlive(request);
    if (request.ping && this.owned?.channels.has(this)) this.limitSilence(this.owned, 0);
    if (request.ping) return request.ping.connected ? this.noteConnection(request) : this.ping();
    if (request.attach) return this.attach(request.attach);
    if (request.cancel) return this.cancel(request.cancel);
    if (!request.pauseReport) return null;
    this.core.pauses.reported(this.sessionFor(request).id, request.pauseReport.gapUs ?? 0);
    return { done: {} };
  }

  private sessionFor(request: v1.IFileRequest): OwnedSession {
    const session = this.attached(request);
    if (request.silenceLimitMs)
      this.limitSilence(session, Math.min(request.silenceLimitMs, limits.handleTimeoutMsMax));
    return session;
  }

  // With a session it checks that session: a client that hears "alive" from a node which has lost it would
  // never reconnect, and the session would expire with all its handles and locks. Nor may it hear only that the
  // lease is missing, which it waits out: a node whose log disk hangs never gets another.
  private ping(): Reply {
    if (this.owned?.gone) throw hasLeft(this.owned);
    if (this.owned?.silence && !this.owned.channels.has(this)) this.attached({});
    if (this.owned === null) checkTakesSessions(this.core);
    else this.core.assertOwner(this.owned);
    return { done: {} };
  }

  // The client counts on its locks from this response, so none of its handles may have begun to time out, or be about to move.
  private keepAlive(request: v1.IFileRequest): Reply {
    const session = this.attached(request);
    // An attach that its client had given up can be committed late, and leaves the handles disconnected.
    if (session.connection !== this.connection)
      throw new HoldfastError(ErrorCode.CANCELLED, `session ${session.id} has connected again since`);
    this.limitSilence(session, Math.min(request.silenceLimitMs ?? 0, limits.handleTimeoutMsMax));
    rejectWhileFrozen(this.core, session);
    return this.ping();
  }

  private async noteConnection(request: v1.IFileRequest): Promise<Reply> {
    const session = this.attached(request);
    needPosix(session, "a further connection");
    await this.core.execute({ noteConnection: { fence: session.fence() } });
    return this.ping();
  }

  private async attach(request: v1.IAttachRequest): Promise<Reply> {
    if (this.owned !== null)
      throw new HoldfastError(
        ErrorCode.INVALID_ARGUMENT,
        "this stream has a session already; open another stream",
      );
    // A protocol's retry may come long after its client has connected elsewhere.
    if (this.closed) throw connectionGone();
    const { session, reconnected } = await this.sessionOf(request);
    if (this.taken !== null) connectedSession(this.core, session.id, this.taken.connection);
    if (this.closed) {
      this.disconnectTaken();
      throw connectionGone();
    }
    if (!request.bind) {
      session.channels.clear();
      this.limitSilence(session, 0);
    }
    this.owned = session;
    this.connection = session.connection;
    session.peer = this.peer;
    session.channels.add(this);
    if (request.resume && this.peer.singleCalls) await this.reconnectAll(session, request.resume);
    return { session: { ...(await sessionInfo(this.core, session, this.peer)), reconnected } };
  }

  /** A client without a stream may not notice that its session was resumed: any of its calls has to keep all its handles. */
  private async reconnectAll(session: OwnedSession, resume: v1.IResumeSessionRequest): Promise<void> {
    const context = { channelSequence: resume.context?.channelSequence ?? 0 };
    const reconnects = await missingReconnects(this.core, session.id);
    for (let at = 0; at < reconnects.length; at += RECONNECTS_AT_ONCE) {
      const some = reconnects.slice(at, at + RECONNECTS_AT_ONCE);
      await Promise.all(some.map((reconnect, i) => this.call({ id: -1 - i, context, reconnect })));
    }
  }

  private async sessionOf(request: v1.IAttachRequest): Promise<Resumed> {
    const { core, peer } = this;
    const none: v1.IFileResponse[] = [];
    const onConnected = (session: OwnedSession): void => {
      this.taken = { session, connection: session.record.connection ?? 0 };
    };
    if (request.open) {
      const session = await openSession(core, peer, request.open, this.revision).finally(() => {
        // A client that asks again after a rejection has not given this stream up.
        this.revision = core.revision;
      });
      onConnected(session);
      if (session.record.movedBy)
        core.pauses.clientBack(session.record, core.options.runtime.clock.monotonicMs(), 0);
      if (request.open.closesOrphans && request.open.previousSessionId)
        session.orphans = await orphansOf(core, session.record);
      return { session, reconnected: none };
    }
    if (request.resume) {
      const { context, silentUs, lostOwner, connectedBy, round } = request.resume;
      const handles = request.reconnects ?? [];
      return resumeSession(core, peer, {
        context: context ?? {},
        handles,
        silentUs: silentUs ?? 0,
        lostOwner: lostOwner ?? false,
        connectedBy,
        round: round ?? 0,
        onConnected,
      });
    }
    if (request.bind)
      return { session: await bindChannel(core, peer, request.bind.context ?? {}), reconnected: none };
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "attach names neither a new session nor an old one");
  }

  // The session must be this stream's and still be served here; a unary call proves that it may use it.
  private attached(request: v1.IFileRequest): OwnedSession {
    const session = this.owned;
    if (session === null)
      throw new HoldfastError(ErrorCode.UNAUTHENTICATED, "no session on this connection yet", {
        next: "send attach first",
      });
    if (session.gone) throw hasLeft(session);
    if (!session.channels.has(this))
      throw new HoldfastError(
        ErrorCode.CANCELLED,
        `session ${session.id} was taken up on another connection`,
      );
    const token = request.context?.resumeToken;
    if (token && token.length > 0 && !sameBytes(token, session.record.resumeToken))
      throw new HoldfastError(ErrorCode.PERMISSION_DENIED, "the resume token is not this session's");
    return session;
  }

  private begin(session: OwnedSession, request: v1.IFileRequest, id: number, scope: CallScope): Call {
    if (this.calls.size >= this.core.limits.callsPerChannelMax) {
      const message = `${this.calls.size} calls of this connection are in flight`;
      throw new HoldfastError(ErrorCode.OVERLOADED, message, { retryAfterMs: 20 });
    }
    const context = request.context;
    const deadline = request.deadlineMs ?? 0;
    const isHashed = context?.request && !this.peer.isFrontEnd;
    const call: Call = {
      session,
      channel: this,
      ingress: scope.ingress,
      expected: session.record.posix ? request.expected : null,
      request: context?.request ?? null,
      hash: isHashed ? hashOfCall(request) : 0,
      channelSequence: (context?.channelSequence ?? 0) & 0xffff,
      replay: context?.replay ?? false,
      mayBeCommitted: context?.replay ?? false,
      logHas: "nothing",
      hasEndedSession: false,
      deadlineMs: deadline === 0 ? undefined : this.core.options.runtime.clock.monotonicMs() + deadline,
      parkedId: 0,
      hasWaited: false,
      cancelled: false,
      callerGone: false,
      counted: [],
      directories: [],
      trail: scope.trail,
      onWait: scope.onWait,
      authSys: scope.authSys,
    };
    this.calls.set(id, call);
    return call;
  }

  // At the deadline the client gets a response; the work continues, and its result is cached for a replay.
  private async before(call: Call, running: Promise<Reply>, isLock: boolean): Promise<Reply> {
    const { clock, scheduler } = this.core.options.runtime;
    const leftMs = Math.max(0, (call.deadlineMs ?? 0) - clock.monotonicMs());
    const first = await within(scheduler, leftMs, running);
    if (first !== "late") return first;
    running.catch(() => {});
    const parked = call.parkedId !== 0;
    call.cancelled = true;
    call.callerGone = true;
    const end = parked ? await within(scheduler, CANCEL_MS, this.endWait(call, running)) : "late";
    if (typeof end === "object") return end;
    const isDefinite = end === "cancelled" || (!parked && !isLock && call.request === null);
    throw new HoldfastError(
      isDefinite ? ErrorCode.DEADLINE_EXCEEDED : ErrorCode.OUTCOME_UNKNOWN,
      parked
        ? "the deadline passed while another client had what the call waits for"
        : "the call's deadline passed before it ended",
      call.request === null
        ? {}
        : { requestId: `${call.session.id}:${call.request.slot ?? 0}:${call.request.sequence ?? 0}` },
    );
  }

  /** A wait can be granted until its cancel is committed. The client's own cancel may come first. */
  private async endWait(call: Call, running: Promise<Reply>): Promise<Reply | "cancelled" | "unknown"> {
    if (await cancelParked(this.core, call, true)) return "cancelled";
    return running.catch((thrown: unknown) =>
      HoldfastError.from(thrown).code === ErrorCode.CANCELLED ? "cancelled" : "unknown",
    );
  }

  private async cancel(request: v1.ICancelRequest): Promise<Reply> {
    if (!request.callId && request.request)
      await cancelRequest(this.core, this.attached({}), request.request);
    const call = this.calls.get(request.callId ?? 0);
    if (call !== undefined) {
      call.cancelled = true;
      call.callerGone = request.callerGone ?? false;
      await cancelParked(this.core, call, call.callerGone);
    }
    return { done: {} };
  }

  private detail(thrown: unknown): v1.IErrorDetail {
    const error = HoldfastError.from(thrown);
    if (error.code === ErrorCode.INTERNAL)
      this.core.options.runtime.log.error(
        { error: error.stack, cause: String(error.extras.cause) },
        "internal error",
      );
    const detail = errorDetail(error.code, error.message, error.extras);
    detail.node ??= this.core.node;
    return detail;
  }
}

function hasLeft({ id }: OwnedSession): HoldfastError {
  return new HoldfastError(ErrorCode.NOT_OWNER, `session ${id} has left this node`);
}

function connectionGone(): HoldfastError {
  return new HoldfastError(ErrorCode.CANCELLED, "the connection is gone");
}
