import type { MethodDefinition, ServiceError } from "@grpc/grpc-js";
import type { Log, Meter, Scheduler, Timer } from "../runtime/api.js";
import { callNode } from "../rpc/dial.js";
import type { TwoWayCall } from "../rpc/tcp-dial.js";
import { HostAddress, type ResolveHost } from "../runtime/host-address.js";
import type { ChannelSecurity } from "../wire/channels.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { fromServiceError } from "../wire/grpc-errors.js";
import type { v1 } from "../wire/index.js";
import { services } from "../wire/services.js";
import type { PeerTarget } from "./api.js";
import {
  type AdmitPeer,
  DISK_REJECTED,
  makeHello,
  rejectWelcome,
  RIVAL_REJECTED,
  type SelfIdentity,
} from "./handshake.js";
import type { TransportOptions } from "./options.js";
import { SendQueue } from "./send-queue.js";

type LinkStream = TwoWayCall<v1.IPeerFrame>;

/** What every part of the transport needs. */
export interface LinkContext {
  readonly self: SelfIdentity;
  readonly admit: AdmitPeer;
  readonly scheduler: Scheduler;
  readonly log: Log;
  readonly meter: Meter;
  readonly options: TransportOptions;
  readonly credentials: ChannelSecurity;
  readonly resolve: ResolveHost;
}

/** What a link tells its transport. */
export interface LinkEvents {
  onConnected(peer: number): void;
  onDisconnected(peer: number, reason: string): void;
  onRefused?(peer: number, rejection: HoldfastError, here?: boolean): void;
}

const LINK = services.Peer["Link"] as MethodDefinition<v1.IPeerFrame, v1.IPeerWelcome>;

/** They end with the link, or a member that was removed would raise alerts for ever. */
const PEER_GAUGES = ["peer_connected", "peer_cut_off", "peer_lag_seconds"];

/** What a handshake is rejected with. */
const REJECTIONS = new Set<ErrorCode>([
  ErrorCode.INVALID_ARGUMENT,
  ErrorCode.UNSUPPORTED_VERSION,
  ErrorCode.WRONG_CLUSTER,
  ErrorCode.UNKNOWN_MEMBER,
  ErrorCode.PRECONDITION_FAILED,
  DISK_REJECTED,
  RIVAL_REJECTED,
]);

/**
 * The outgoing link to one peer: dials, introduces itself, sends frames, dials again. Every dial has
 * a connection of its own, so that a connect that hangs is given up with it.
 */
export class PeerLink {
  readonly target: PeerTarget;
  readonly #addresses: readonly HostAddress[];
  readonly #context: LinkContext;
  readonly #events: LinkEvents;
  readonly #queue: SendQueue;
  readonly #labels: { peer: string };
  readonly #closing = new AbortController();
  #stream: LinkStream | null = null;
  #connected = false;
  #closed = false;
  #timer: Timer | null = null;
  #dialling = false;
  #backoffMs: number;
  /** The stream wants no more for now; the rest waits in the queue, where it can be dropped. */
  #congested = false;
  #toIncarnation = 0;
  #lastReason = "";
  #process = 0;
  #turn = 0;

  constructor(target: PeerTarget, context: LinkContext, events: LinkEvents) {
    this.target = target;
    this.#context = context;
    this.#events = events;
    const { options } = context;
    const addresses = [target.address, ...(target.otherAddress === undefined ? [] : [target.otherAddress])];
    this.#addresses = addresses.map((address) => new HostAddress(address, context.resolve));
    this.#queue = new SendQueue(options.frameBytes, options.queueBytesMax);
    this.#labels = { peer: target.name };
    this.#backoffMs = options.backoffMinMs;
    context.meter.gauge("peer_connected", 0, this.#labels);
    context.meter.count("peer_frames_dropped", 0, this.#labels);
    this.#dial();
  }

  /** Where it was found, or is looked for now. */
  get address(): HostAddress {
    return this.#addresses[this.#turn % this.#addresses.length] as HostAddress;
  }

  /** The random number of the process at the other end; zero while there is no link, or where it says none. */
  get process(): number {
    return this.#connected ? this.#process : 0;
  }

  /** Queues a frame for the next flush; drops it while the link is down or its queue is full. */
  send(frame: v1.IPeerFrame): void {
    if (!this.#connected || !this.#queue.push(frame))
      this.#context.meter.count("peer_frames_dropped", 1, this.#labels);
  }

  /** Writes what waits, as far as the stream takes it. */
  flush(): void {
    const stream = this.#stream;
    if (stream === null || !this.#connected) return;
    while (!this.#queue.empty && !this.#congested) this.#congested = !stream.write(this.#queue.take().frame);
  }

  /** The peer has been heard from: it is worth dialling now (lesson L8). */
  hint(): void {
    if (this.#connected || this.#dialling || this.#closed) return;
    this.#timer?.cancel();
    this.#backoffMs = this.#context.options.backoffMinMs;
    this.#dial();
  }

  /** Ends the link. What was queued still leaves, unless the stream is full: it may hand leadership over. */
  close(reason = "closed"): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#closing.abort();
    this.#timer?.cancel();
    while (this.#connected && !this.#congested && !this.#queue.empty)
      this.#stream?.write(this.#queue.take().frame);
    this.#drop(reason, true);
    for (const gauge of PEER_GAUGES) this.#context.meter.forget?.(gauge, this.#labels);
  }

  #dial(): void {
    this.#dialling = true;
    this.address.forDial().then(
      (address) => {
        if (!this.#closed) this.#open(address);
      },
      (error: Error) => this.#broken(null, `its address cannot be resolved: ${error.message}`),
    );
  }

  #open(dialled: string): void {
    const { credentials: security, options } = this.#context;
    const silence = { keepaliveMs: options.keepaliveMs, timeoutMs: options.keepaliveTimeoutMs };
    const { address } = this.address;
    const { signal } = this.#closing;
    callNode(
      { address, dialled, security, silence, signal, connectMs: options.handshakeTimeoutMs },
      LINK,
    ).then(
      (stream) => this.#introduce(stream),
      (thrown: unknown) => {
        const { codeName, message } = HoldfastError.from(thrown);
        this.#broken(null, `${codeName}: ${message}`);
      },
    );
  }

  #introduce(stream: LinkStream): void {
    const { options, self, scheduler } = this.#context;
    stream.on("drain", () => this.#drained(stream));
    stream.on("data", (welcome: v1.IPeerWelcome) => this.#welcomed(stream, welcome));
    stream.on("error", (error: ServiceError) => this.#failed(stream, fromServiceError(error)));
    stream.on("end", () => this.#broken(stream, "the peer ended the link"));
    if (this.#closed) return stream.cancel();
    this.#stream = stream;
    this.#congested = false;
    stream.write({ hello: makeHello(self, this.target.raftId, this.#toIncarnation) });
    this.#timer = scheduler.after(options.handshakeTimeoutMs, () =>
      this.#broken(stream, `no response within ${options.handshakeTimeoutMs} ms`),
    );
  }

  #welcomed(stream: LinkStream, welcome: v1.IPeerWelcome): void {
    if (stream !== this.#stream || this.#connected) return;
    const rejection = rejectWelcome(welcome, this.target.raftId, this.#context.self, this.#context.admit);
    if (rejection !== null) {
      this.#broken(stream, rejection.message);
      this.#events.onRefused?.(this.target.raftId, rejection, true);
      return;
    }
    this.#timer?.cancel();
    this.#process = welcome.process ?? 0;
    this.#toIncarnation = welcome.incarnation ?? 0;
    this.#connected = true;
    this.#dialling = false;
    this.#backoffMs = this.#context.options.backoffMinMs;
    this.#lastReason = "";
    this.#context.meter.gauge("peer_connected", 1, this.#labels);
    this.#context.log.info({ peer: this.target.name, address: this.address.address }, "peer link is up");
    this.#events.onConnected(this.target.raftId);
  }

  #failed(stream: LinkStream, error: HoldfastError): void {
    const rejected = stream === this.#stream && !this.#connected && REJECTIONS.has(error.code);
    this.#broken(stream, `${error.codeName}: ${error.message}`);
    if (rejected) this.#events.onRefused?.(this.target.raftId, error);
  }

  #drained(stream: LinkStream): void {
    if (stream !== this.#stream) return;
    this.#congested = false;
    this.flush();
  }

  /** The link of `stream` is over, or could not be dialled; late news of an earlier stream are nothing. */
  #broken(stream: LinkStream | null, reason: string): void {
    if (stream !== this.#stream || this.#closed) return;
    const found = this.#connected;
    this.#drop(reason);
    if (!found) {
      this.address.failed();
      this.#turn++;
    }
    this.#timer?.cancel();
    this.#timer = this.#context.scheduler.after(this.#backoffMs, () => this.#dial());
    this.#backoffMs = Math.min(this.#backoffMs * 2, this.#context.options.backoffMaxMs);
  }

  #drop(reason: string, inGoodOrder = false): void {
    const wasConnected = this.#connected;
    const { log, meter } = this.#context;
    this.#connected = false;
    this.#dialling = false;
    if (!wasConnected) this.#toIncarnation = 0;
    const stream = this.#stream;
    this.#stream = null;
    if (inGoodOrder && wasConnected) stream?.end();
    else stream?.cancel();
    const dropped = this.#queue.clear();
    if (dropped > 0) meter.count("peer_frames_dropped", dropped, this.#labels);
    meter.gauge("peer_connected", 0, this.#labels);
    // A peer that stays down is dialled ten times a second; only what is new is worth a line.
    if (reason !== this.#lastReason)
      log.warn({ peer: this.target.name, address: this.address.address, reason }, "peer link is down");
    this.#lastReason = reason;
    if (wasConnected) this.#events.onDisconnected(this.target.raftId, reason);
  }
}
