import type { Runtime, Timer } from "../runtime/api.js";
import { sleep } from "../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { checkVersion } from "../wire/file-protocol.js";
import { limits } from "../wire/limits.js";
import type { FileChannel, FileNode, PeerInfo } from "../filenode/api.js";
import { sameBytes } from "../wire/same-bytes.js";

/** A session of thin clients: no stream keeps it connected, its calls do. */
interface ThinSession {
  readonly channel: FileChannel;
  readonly idleMs: number;
  timer: Timer;
  running: number;
}

/**
 * Single calls of thin clients, each of which proves again whose it is. The session counts as connected until none came
 * for its timeout; a session that is on a stream here is used through that stream's channel.
 */
export class UnaryCalls {
  private readonly thin = new Map<number, ThinSession>();
  /** Sessions that are being taken up: a second attempt beside the first would end its connection. */
  private readonly resuming = new Map<number, Promise<unknown>>();
  private nextId = 0;

  constructor(
    private readonly node: FileNode,
    private readonly runtime: Runtime,
  ) {
    node.onUnattended((peer, attach) => void this.standIn(peer, attach));
  }

  /** Opens a session; throws HoldfastError. */
  async openSession(peer: PeerInfo, request: v1.IOpenSessionRequest): Promise<v1.ISessionInfo> {
    return this.attach(peer, { open: request });
  }

  /** Takes a session up at this node. */
  async resumeSession(peer: PeerInfo, context: v1.ICallContext): Promise<v1.ISessionInfo> {
    await this.resuming.get(context.sessionId ?? 0);
    return this.resume(peer, { resume: { context } });
  }

  /** Runs one call in the session that its context names; throws HoldfastError. */
  async call(
    peer: PeerInfo,
    context: v1.ICallContext,
    request: v1.IFileRequest,
    onStarted: (cancel: () => void) => void = () => {},
  ): Promise<v1.IFileResponse> {
    checkContext(context);
    // Beyond what streams count to: the call may share a channel with one.
    const id = UNARY_IDS + ++this.nextId;
    for (let tries = 1; ; tries++) {
      const channel = await this.channel(peer, context);
      onStarted(() => void channel.call({ id: 0, cancel: { callId: id, callerGone: true } }));
      const thin = this.thin.get(context.sessionId ?? 0);
      if (thin?.channel === channel) thin.running += 1;
      const response = await channel.call({ ...asked(request), id, context }, peer);
      if (thin?.channel === channel) this.ended(context.sessionId ?? 0, thin);
      if (!response.error) return { ...response, id: request.id ?? 0 };
      // The session was taken up elsewhere since its last call here; this call asks for it back.
      if (response.error.code === ErrorCode.NOT_OWNER && thin !== undefined && tries === 1) {
        this.drop(context.sessionId ?? 0, thin);
        continue;
      }
      throw HoldfastError.fromDetail(response.error);
    }
  }

  /** Lets go of all thin sessions, as if their clients had gone. */
  close(): void {
    for (const [id, thin] of [...this.thin]) this.drop(id, thin);
  }

  private async channel(peer: PeerInfo, context: v1.ICallContext): Promise<FileChannel> {
    const resuming = this.resuming.get(context.sessionId ?? 0);
    if (resuming !== undefined) await resuming;
    const present = this.node.channelOfSession(context.sessionId ?? 0);
    if (present !== undefined) {
      checkOwner(present, peer, context);
      return present;
    }
    await this.resume(peer, { resume: { context } });
    const taken = this.node.channelOfSession(context.sessionId ?? 0);
    if (taken === undefined)
      throw new HoldfastError(
        ErrorCode.NOT_READY,
        `session ${context.sessionId} is being taken up elsewhere`,
      );
    return taken;
  }

  /** A session has come here that its client knows elsewhere: it counts as connected until its timeout, as it did there. */
  private async standIn(peer: PeerInfo, request: v1.IAttachRequest): Promise<void> {
    const sessionId = request.resume?.context?.sessionId ?? 0;
    for (let tries = 1; tries <= STAND_IN_TRIES; tries++) {
      // The client itself may have come meanwhile.
      while (this.resuming.has(sessionId)) await this.resuming.get(sessionId);
      if (this.node.channelOfSession(sessionId) !== undefined) return;
      try {
        await this.resume(peer, request);
        return;
      } catch {
        // What its former node left is being resolved, or it has moved on; then its own next call settles it.
        await sleep(this.runtime.scheduler, STAND_IN_PAUSE_MS);
      }
    }
  }

  private resume(peer: PeerInfo, request: v1.IAttachRequest): Promise<v1.ISessionInfo> {
    const id = request.resume?.context?.sessionId ?? 0;
    const attached = this.attach(peer, request);
    const over: Promise<unknown> = Promise.allSettled([attached]).then(
      () => this.resuming.get(id) === over && this.resuming.delete(id),
    );
    this.resuming.set(id, over);
    return attached;
  }

  private async attach(
    { principal, address, ingress }: PeerInfo,
    request: v1.IAttachRequest,
  ): Promise<v1.ISessionInfo> {
    const channel = this.node.connect(
      { principal, address, ingress, protocol: "grpc", singleCalls: true },
      () => {},
    );
    const response = await channel.call({ id: 0, attach: request });
    const info = response.session;
    if (response.error || !info) {
      channel.close();
      throw HoldfastError.fromDetail(response.error ?? { code: ErrorCode.INTERNAL, message: "no answer" });
    }
    const id = info.sessionId ?? 0;
    const before = this.thin.get(id);
    if (before !== undefined) this.drop(id, before);
    const idleMs = info.timeoutMs || limits.sessionTimeoutMsDefault;
    const thin: ThinSession = { channel, idleMs, timer: NEVER, running: 0 };
    this.thin.set(id, thin);
    this.arm(id, thin);
    return info;
  }

  private ended(id: number, thin: ThinSession): void {
    thin.running -= 1;
    if (this.thin.get(id) === thin) this.arm(id, thin);
  }

  private arm(id: number, thin: ThinSession): void {
    thin.timer.cancel();
    thin.timer = this.runtime.scheduler.after(thin.idleMs, () => {
      if (thin.running === 0) this.drop(id, thin);
    });
  }

  private drop(id: number, thin: ThinSession): void {
    thin.timer.cancel();
    if (this.thin.get(id) === thin) this.thin.delete(id);
    thin.channel.close();
  }
}

const STAND_IN_TRIES = 20;
const STAND_IN_PAUSE_MS = 100;

/** A reconnect is not rejected because the handle is back already: by a stand-in, or by the same call, whose response was lost. */
function asked(request: v1.IFileRequest): v1.IFileRequest {
  const { reconnect } = request;
  if (!reconnect || reconnect.volatileId) return request;
  return { ...request, reconnect: { ...reconnect, volatileId: NO_VOLATILE_ID } };
}

/** No handle has it. */
const NO_VOLATILE_ID = Number.MAX_SAFE_INTEGER;

const UNARY_IDS = 2 ** 48;
const NEVER: Timer = { cancel: () => {} };

function checkContext(context: v1.ICallContext): void {
  checkVersion(context.protocolVersion);
  if (!context.sessionId)
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "the call's context names no session", {
      next: "open a session first and put its id and resume token into the context",
    });
  if (context.resumeToken?.length !== limits.guidBytes)
    throw new HoldfastError(ErrorCode.UNAUTHENTICATED, "the call's context has no resume token of 16 bytes");
}

function checkOwner(channel: FileChannel, peer: PeerInfo, context: v1.ICallContext): void {
  const session = channel.session;
  const mine =
    session !== null &&
    session.principal === peer.principal &&
    sameBytes(session.resumeToken, context.resumeToken) &&
    sameBytes(session.clientGuid, context.clientGuid);
  if (!mine)
    throw new HoldfastError(
      ErrorCode.PERMISSION_DENIED,
      `session ${context.sessionId} is not this caller's: client guid, resume token or principal differ`,
    );
}
