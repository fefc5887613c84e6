import type { Runtime, Timer } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { FILE_PROTOCOL_VERSION } from "../../wire/file-protocol.js";
import type { v1 } from "../../wire/index.js";
import type { CallHandle } from "./call.js";
import { CallBook, type CallBookOwner } from "./call-book.js";
import { type ConnectionEvent, type ConnectionState, nextState } from "./connection-table.js";
import { type Attached, Connector } from "./connector.js";
import { Endpoints } from "./endpoints.js";
import { Emitter, type SessionEvents } from "./events.js";
import { IdleTurns } from "./idle-turns.js";
import { Idleness } from "./idleness.js";
import type { FileLink } from "./link.js";
import { Links, type LinksOwner } from "./links.js";
import type { LockLeases } from "./lock-lease.js";
import type { ClientSettings } from "./options.js";
import { Nowhere } from "./race.js";
import { Backoff, isFatal, rejectsOpen, sessionIsGone } from "./retry.js";
import type { ClientNetwork } from "./transport-api.js";

/** The session that stands on a connection: its handles, and what its program hears. */
export interface ConnectionOwner {
  readonly lockLeases: LockLeases;
  /** Handles that go with the session step, so that they cost no round of their own. */
  takeAlong(): v1.IReconnectRequest[];
  /**
   * Attached: takes up the handles, before any call goes out. `responded`: what the session step has said of those that went
   * along. Throws when the node is not the owner (any more).
   */
  takeUp(first: boolean, responded: readonly v1.IFileResponse[]): Promise<void>;
  /** Takes up one handle that the node did not have, and tells whether that worked; rejects when the link ends first. */
  reclaim(handle: CallHandle): Promise<boolean>;
  handleMoved(handle: CallHandle, error: HoldfastError): void;
  onNotice(notice: v1.INotice): void;
  /** The cluster does not know the session any more. */
  gone(error: HoldfastError): void;
}

/** Where a connection begins. */
export interface Origin {
  readonly clientGuid: Uint8Array;
  /** Of a session that exists already; null: a new one is opened. */
  readonly info: v1.ISessionInfo | null;
  /** Where to look for a node first. */
  readonly nodes: readonly string[];
  readonly channelSequence: number;
}

const PAUSE_FIRST_MS = 15;
/** Short for as long as a takeover may take, so that the session is back soon after the new owner is ready. */
const PAUSE_MAX_MS = 120;

/**
 * A session's way to the cluster: finds the node that takes it, has its handles taken up there, lets calls flow, and does it again
 * when the link is lost. The states and their moves are in `connection-table.ts`; this class does what each state means.
 */
export class Connection implements CallBookOwner, LinksOwner {
  readonly events = new Emitter<SessionEvents>();
  readonly calls: CallBook;
  readonly idleness: Idleness;
  readonly endpoints: Endpoints;
  readonly clientGuid: Uint8Array;
  readonly #runtime: Runtime;
  readonly #settings: ClientSettings;
  readonly #owner: ConnectionOwner;
  readonly #connector: Connector;
  readonly #links: Links;
  readonly #pauses: Backoff;
  readonly #silence = new Silence();
  #state: ConnectionState = "connecting";
  #info: v1.ISessionInfo | null;
  #search = new AbortController();
  #pause: Timer | null = null;
  #lostAtMs: number;
  #node = "";
  #epoch = 0;
  #begun = false;
  #opened: { resolve(): void; reject(error: HoldfastError): void } | null = null;

  constructor(
    network: ClientNetwork,
    runtime: Runtime,
    settings: ClientSettings,
    origin: Origin,
    owner: ConnectionOwner,
  ) {
    this.#runtime = runtime;
    this.#settings = settings;
    this.#owner = owner;
    this.#info = origin.info;
    this.#lostAtMs = runtime.clock.monotonicMs();
    this.clientGuid = origin.clientGuid;
    this.endpoints = new Endpoints(runtime.random, origin.nodes);
    this.#connector = new Connector(network, runtime, settings, this.endpoints);
    this.#pauses = new Backoff(runtime.random, PAUSE_FIRST_MS, PAUSE_MAX_MS);
    this.idleness = new Idleness(runtime.clock, settings);
    this.idleness.uses.push(() => this.#opened !== null || this.events.hasListener("nodeChange"));
    this.#links = new Links(network, runtime, settings, this);
    this.calls = new CallBook(runtime, settings, this.#links, this);
    this.calls.channelSequence = origin.channelSequence;
  }

  get state(): ConnectionState {
    return this.#state;
  }

  /** What the latest attach said; null before the first. */
  get info(): v1.ISessionInfo | null {
    return this.#info;
  }

  /** Address of the node that the session is attached to; empty while there is none. */
  get address(): string {
    return this.#links.first?.address ?? "";
  }

  /** Connects; rejects when no node takes a new session within the session's default deadline. */
  open(): Promise<void> {
    const opened = new Promise<void>((resolve, reject) => (this.#opened = { resolve, reject }));
    this.connect();
    return opened;
  }

  /** One look at all nodes, and after a pause the next, until one takes the session. */
  connect(): void {
    void this.#round();
  }

  #round(): Promise<void> {
    this.#search = new AbortController();
    const { signal } = this.#search;
    return this.#find(signal).then(
      (attached) => {
        if (signal.aborted) attached.link.close();
        else void this.#attached(attached);
      },
      (thrown: unknown) => {
        if (signal.aborted) return;
        if (!(thrown instanceof Nowhere)) throw thrown;
        this.#foundNone(thrown);
      },
    );
  }

  #find(signal: AbortSignal): Promise<Attached> {
    if (this.#info !== null) {
      const context = this.#resumeContext(this.#info);
      const reconnects = this.#owner.takeAlong();
      const step = { context, reconnects, silentUs: () => this.#silentUs(), lostOwner: this.#begun };
      return this.#connector.resume(step, signal);
    }
    const request = {
      clientGuid: this.clientGuid,
      clientName: this.#settings.clientName,
      timeoutMs: this.#settings.sessionTimeoutMs,
      protocolVersion: FILE_PROTOCOL_VERSION,
    };
    return this.#connector.open(request, signal);
  }

  #resumeContext(info: v1.ISessionInfo): v1.ICallContext {
    return {
      sessionId: info.sessionId ?? 0,
      clientGuid: this.clientGuid,
      resumeToken: info.resumeToken ?? new Uint8Array(0),
      protocolVersion: FILE_PROTOCOL_VERSION,
      channelSequence: this.calls.channelSequence,
      redirect: true,
    };
  }

  /** How long calls have waited without any answer; zero when none waits. */
  #silentUs(): number {
    const sinceMs = this.#silence.since(this.calls.waitingSinceMs());
    return sinceMs === null ? 0 : Math.round((this.#runtime.clock.monotonicMs() - sinceMs) * 1_000);
  }

  #foundNone(nowhere: Nowhere): void {
    const errors = [...nowhere.errors.values()];
    const gone = errors.find((error) => sessionIsGone(error.code) || isFatal(error.code));
    if (this.#info !== null && gone !== undefined) return this.#gone(gone);
    const waitedMs = this.#runtime.clock.monotonicMs() - this.#lostAtMs;
    const rejected = errors.find((error) => rejectsOpen(error.code));
    if (this.#opened !== null && (rejected !== undefined || waitedMs >= this.#settings.deadlineMs)) {
      const opened = this.#opened;
      this.#opened = null;
      this.stop();
      return opened.reject(rejected ?? nowhere);
    }
    const adviceMs = Math.max(0, ...errors.map((error) => error.extras.retryAfterMs ?? 0));
    this.#wait(Math.max(adviceMs, this.#pauses.next(), this.#idlePauseMs()));
  }

  #wait(pauseMs: number): void {
    this.#move("round-failed");
    const { scheduler } = this.#runtime;
    this.#pause = scheduler.after(pauseMs, () => {
      if (this.idleness.pauseMs(this.#wake) === 0) void this.#again();
      else this.#pause = IdleTurns.of(scheduler).take(() => this.#again());
    });
  }

  /** Idle sessions come back one by one, behind those that are in use. */
  #idlePauseMs(): number {
    const pauseMs = this.idleness.pauseMs(this.#wake);
    return pauseMs === 0 ? 0 : 1 + this.#runtime.random.below(pauseMs);
  }

  readonly #wake = () => {
    if (this.#state === "waiting") void this.#again();
  };

  #again(): Promise<void> {
    this.#pause?.cancel();
    this.#move("pause-over");
    return this.#round();
  }

  async #attached({ link, info }: Attached): Promise<void> {
    const first = !this.#begun;
    this.#begun = true;
    this.#pauses.reset();
    const resumeToken = info.resumeToken?.length ? info.resumeToken : (this.#info?.resumeToken ?? null);
    const uidBefore = this.#info?.clusterUid;
    if (uidBefore && info.clusterUid && info.clusterUid !== uidBefore) this.calls.historyLost();
    this.#info = { ...info, resumeToken };
    this.endpoints.learn((info.nodes ?? []).map((node) => node.grpcAddress));
    this.endpoints.settled(link.address);
    if (first) this.calls.begin(info.sessionId ?? 0, info.slots || 1);
    const isAlive = this.#links.begin(link);
    this.#move("attached");
    if (!isAlive) return this.#lose(`${link.address} closed the stream`);
    try {
      await this.#owner.takeUp(first, info.reconnected ?? []);
    } catch (thrown) {
      if (!link.closed) this.relocate(HoldfastError.from(thrown), false);
      return;
    }
    if (!link.closed) this.#ready(first);
  }

  #ready(first: boolean): void {
    this.#move("reclaimed");
    const node = this.#info?.owner?.node ?? "";
    const epoch = this.#info?.epoch ?? 0;
    const [nodeBefore, epochBefore] = [this.#node, this.#epoch];
    [this.#node, this.#epoch] = [node, epoch];
    if (epoch !== epochBefore && !first)
      this.#silence.isPause(this.#silence.since(this.calls.waitingSinceMs()));
    this.calls.flow();
    if (this.silenceLimitMs > 0) this.pingNow();
    this.#links.widen(() => this.#resumeContext(this.#info ?? {}));
    // The link that opened the session may have ended before it was ready.
    if (first || this.#opened !== null) {
      this.#opened?.resolve();
      this.#opened = null;
      return;
    }
    const pauseMs = this.#runtime.clock.monotonicMs() - this.#lostAtMs;
    this.#runtime.meter.observe("client_pause_ms", pauseMs);
    this.events.emit("reconnected", { node, epoch, pauseMs });
    if (node !== nodeBefore) this.events.emit("moved", { from: nodeBefore, to: node, epoch });
  }

  onMessage(message: v1.IFileResponse): void {
    if (message.id) this.calls.onAnswer(message);
    else if (message.notice) this.#owner.onNotice(message.notice);
  }

  // Without a call of its own a client would not notice that its session has left the node, and it would expire. Other
  // rejections pass, or become this one.
  ping(link: FileLink): void {
    const { silenceLimitMs } = this;
    const confirm = this.#owner.lockLeases.pinging();
    this.calls.ask({ ping: {}, ...(silenceLimitMs > 0 && { silenceLimitMs }) }, link).then(
      ({ error }) => {
        if (!error) return confirm();
        // CANCELLED: the node has given this client up for its silence.
        if (error.code === ErrorCode.NOT_OWNER || (error.code === ErrorCode.CANCELLED && !link.closed))
          this.relocate(HoldfastError.fromDetail(error), false);
      },
      () => undefined,
    );
  }

  pingNow(): void {
    const { first } = this.#links;
    if (first !== undefined && this.#state === "ready") this.ping(first);
  }

  get silenceLimitMs(): number {
    return this.#owner.lockLeases.silenceLimitMs;
  }

  added(): void {
    this.calls.queue.pump();
  }

  lostOne(link: FileLink): void {
    this.#raiseSequence();
    this.calls.queue.linkLost(link);
  }

  lostAll(link: FileLink, reason: string, silent: boolean): void {
    if (silent) this.endpoints.avoid(link.address);
    this.#lose(reason, silent, true);
  }

  answered(): void {
    const pauseMs = this.#silence.answered(this.#runtime.clock.monotonicMs());
    if (pauseMs === null) return;
    const gapUs = Math.max(1, Math.round(pauseMs * 1_000));
    this.calls.ask({ pauseReport: { gapUs } }).catch(() => undefined);
  }

  continues(begunAtMs: number): void {
    this.#silence.continues(begunAtMs);
  }

  reclaim(handle: CallHandle): Promise<boolean> {
    return this.#owner.reclaim(handle);
  }

  handleMoved(handle: CallHandle, error: HoldfastError): void {
    this.#owner.handleMoved(handle, error);
  }

  relocate(error: HoldfastError, avoid: boolean): void {
    const { address } = this;
    if (address === "") return;
    if (avoid) this.endpoints.avoid(address);
    this.endpoints.prefer(error.extras.owner?.grpcAddress);
    this.#lose(`${address}: ${error.codeName} ${error.message}`);
  }

  /** A node says that the session belongs elsewhere now. */
  moveTo(address: string | null | undefined): void {
    if (!address || address === this.address) return;
    this.endpoints.prefer(address);
    if (this.address !== "") this.#lose(`the session moves to ${address}`);
    else if (this.#state === "waiting") void this.#again();
    else this.#connector.suggest(address);
  }

  /** It will belong there soon: a stream is kept ready. */
  prepare(address: string): void {
    this.#connector.prepare(address);
  }

  /** The node that it is attached to is left as soon as its stream ends, and then tried last. */
  nodeStops(): void {
    if (this.address) this.endpoints.avoid(this.address);
    this.endpoints.prefer(this.#connector.preparedAddress);
  }

  /** A node became reachable or not, as a witness saw it: a dead one is left before its silence tells. */
  nodeChanged(node: v1.INodeAddress, available: boolean, reason: string): void {
    this.events.emit("nodeChange", { node: node.node ?? "", available, reason });
    const address = node.grpcAddress;
    if (available) this.endpoints.learn([address]);
    else if (address) {
      this.endpoints.avoid(address);
      if (this.address === address) this.#lose(`${address} was reported down`, true);
    }
  }

  #lose(reason: string, silent = false, hasFailed = silent): void {
    const node = this.#node;
    this.#links.close(silent);
    this.calls.queue.linkDown();
    // A link that is lost while handles are being taken up belongs to the same pause.
    if (this.#state !== "reclaiming") this.#lostAtMs = this.#runtime.clock.monotonicMs();
    this.#raiseSequence();
    this.#move("link-lost");
    this.events.emit("disconnected", { node, reason });
    if (this.#state !== "connecting") return;
    const pauseMs = hasFailed ? this.#idlePauseMs() : 0;
    if (pauseMs > 0) this.#wait(pauseMs);
    else this.connect();
  }

  /** What a lost channel still holds is older than everything from now on (semantics.md B4). */
  #raiseSequence(): void {
    this.calls.channelSequence = (this.calls.channelSequence + 1) & 0xffff;
  }

  #gone(error: HoldfastError): void {
    this.#move("session-gone");
    const gone = new HoldfastError(error.code, `the session is gone: ${error.message}`, {
      ...error.extras,
      next: "connect again; handles and locks of the old session are released",
    });
    this.#owner.gone(gone);
    this.calls.end(gone);
    this.#opened?.reject(gone);
    this.events.emit("lost", { error: gone });
  }

  /** Tells the cluster that the session ends; without a connection within `deadlineMs`, it is left to its timeout at the server. */
  async sayGoodbye(deadlineMs: number): Promise<void> {
    if (this.#state === "ready") this.#move("close");
    if (this.#state === "lost") return;
    const goodbye = this.calls.add({ body: { closeSession: {} }, mutating: true, options: { deadlineMs } });
    // Whatever the response, this side is done with the session.
    await goodbye.catch(() => undefined);
  }

  /** Drops everything at once, without a word to the cluster; the session lives on there until its timeout. */
  stop(): void {
    this.#move("closed");
    this.#search.abort();
    this.#connector.forgetPrepared();
    this.#pause?.cancel();
    this.#links.close(false);
    this.calls.end(new HoldfastError(ErrorCode.CANCELLED, "the session was closed"));
  }

  #move(event: ConnectionEvent): void {
    const from = this.#state;
    this.#state = nextState(from, event);
    this.events.emit("state", { from, to: this.#state });
  }
}

/**
 * How long a program has waited without any answer. After a change of owner the new one is told, for the record of the
 * failover: how long it was is known only here.
 */
class Silence {
  #respondedAtMs = Number.NEGATIVE_INFINITY;
  /** When the pause began that the next answer ends. */
  #pausedSinceMs: number | null = null;

  /** Since when, given that a call has been waiting since then; null: none waits. */
  since(waitingSinceMs: number | null): number | null {
    return waitingSinceMs === null ? null : Math.max(waitingSinceMs, this.#respondedAtMs);
  }

  /** The next answer ends a pause that began then. */
  isPause(sinceMs: number | null): void {
    this.#pausedSinceMs = sinceMs;
  }

  /** A call goes on here whose handle has left another session: the first response ends the pause that the move was. */
  continues(begunAtMs: number): void {
    if (this.#respondedAtMs < begunAtMs) this.#pausedSinceMs ??= begunAtMs;
  }

  /** A response came; gives the length of the pause that it has ended, if there was one. */
  answered(nowMs: number): number | null {
    const sinceMs = this.#pausedSinceMs;
    this.#respondedAtMs = nowMs;
    this.#pausedSinceMs = null;
    return sinceMs === null ? null : nowMs - sinceMs;
  }
}
