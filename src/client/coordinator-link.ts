import type { Runtime, Timer } from "../runtime/api.js";
import { BusyMap } from "../runtime/busy-map.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { FrameGather } from "../wire/frame-gather.js";
import { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { checkedDeadline, checkSendable } from "./arguments.js";
import { Endpoints } from "./endpoints.js";
import { Liveness } from "./link.js";
import type { ClientSettings } from "./options.js";
import { firstGood, orAborted } from "./race.js";
import { Backoff, reactionTo } from "./retry.js";
import type { ClientNetwork, ClientStream } from "./transport-api.js";

/** A response, and whether an earlier copy of the request may have been carried out as well. */
export interface CoordinatorResponse {
  readonly response: v1.ICoordinatorResponse;
  readonly uncertain: boolean;
}

interface Waiting {
  readonly id: number;
  readonly request: v1.ICoordinatorRequest;
  readonly deadlineAtMs: number;
  readonly resolve: (response: CoordinatorResponse) => void;
  readonly reject: (error: HoldfastError) => void;
  uncertain: boolean;
  sent: boolean;
  backoff: Backoff | null;
  /** Why it was last told to come again. */
  rejection: HoldfastError | null;
}

const PAUSE_FIRST_MS = 15;
const PAUSE_MAX_MS = 250;
const SWEEP_MS = 50;
/** Longer than an election takes. */
const STALLED_MS = 2_000;
const FIRST_ID = 16;
/** Any call that every node answers at once; its response is not awaited. */
const PING: v1.ICoordinatorRequest = { id: 1, query: { stale: true, cluster: {} } };

/** A link has no session, and needs no settings for one. */
export type LinkSettings = Omit<ClientSettings, "identity" | "handleTimeoutMs"> & Partial<ClientSettings>;

/**
 * Commands and queries to the coordinator on one stream, many at once. When the stream or its node is lost, another
 * coordinator is dialled and what was unanswered is sent again; the caller is told when that may have done it twice.
 */
export class CoordinatorLink {
  readonly #network: ClientNetwork;
  readonly #runtime: Runtime;
  readonly #settings: LinkSettings;
  readonly #endpoints: Endpoints;
  readonly #pauses: Backoff;
  readonly #waiting = new BusyMap<number, Waiting>();
  #stream: ClientStream<v1.ICoordinatorRequest> | null = null;
  /** Calls of one turn, on their way to `#stream`. */
  #frames: FrameGather<v1.ICoordinatorRequest> | null = null;
  #address = "";
  #liveness: Liveness | null = null;
  #search: AbortController | null = null;
  #sweep: Timer | null = null;
  #pause: Timer | null = null;
  #nextId = FIRST_ID;
  #closed = false;
  /** The oldest call that waited at the last sweep. */
  #oldestId = 0;
  /** How long calls have waited at this node since it last answered the oldest. A call that expires is no progress. */
  #stalledMs = 0;
  /** True once the cluster rejects late copies: then a call may be sent again while a node still has it. */
  leavesStalledNodes = false;

  constructor(network: ClientNetwork, runtime: Runtime, settings: LinkSettings) {
    this.#network = network;
    this.#runtime = runtime;
    this.#settings = settings;
    this.#endpoints = new Endpoints(runtime.random, settings.nodes);
    this.#pauses = new Backoff(runtime.random, PAUSE_FIRST_MS, PAUSE_MAX_MS);
    // The first address given is where the caller would like to be served.
    this.#endpoints.prefer(settings.nodes[0]);
  }

  /**
   * Resolves with the response, errors that are final included; rejects when the deadline comes first: OUTCOME_UNKNOWN if
   * the request may have been carried out.
   */
  call(
    request: v1.ICoordinatorRequest,
    deadlineMs = this.#settings.deadlineMs,
  ): Promise<CoordinatorResponse> {
    if (this.#closed)
      return Promise.reject(new HoldfastError(ErrorCode.CANCELLED, "the connection was closed"));
    const id = this.#nextId++;
    request.id = id;
    return new Promise((resolve, reject) => {
      checkSendable(v1.CoordinatorRequest, request);
      const deadlineAtMs = this.#runtime.clock.monotonicMs() + checkedDeadline(deadlineMs);
      const call: Waiting = {
        id,
        request,
        deadlineAtMs,
        resolve,
        reject,
        uncertain: false,
        sent: false,
        backoff: null,
        rejection: null,
      };
      this.#waiting.set(id, call);
      this.#armSweep();
      if (this.#stream !== null) this.#send(call);
      else this.#connect();
    });
  }

  /** The node that has the calls. If there is none, the result is empty, and the link looks for one. */
  address(): string {
    if (this.#stream === null) this.#connect();
    return this.#address;
  }

  learn(addresses: readonly string[]): void {
    this.#endpoints.learn(addresses);
  }

  /** Turns to another node if the calls are at this one, which responds but has no quorum. */
  leave(address: string): void {
    if (this.#stream !== null && address === this.#address) this.#down(true);
  }

  close(): void {
    this.#closed = true;
    this.#search?.abort();
    this.#sweep?.cancel();
    this.#pause?.cancel();
    this.#liveness?.stop();
    this.#frames?.close();
    this.#stream?.close();
    this.#stream = null;
    for (const call of this.#waiting.values())
      call.reject(new HoldfastError(ErrorCode.CANCELLED, "the connection was closed"));
    this.#waiting.clear();
  }

  #send(call: Waiting): void {
    call.sent = true;
    this.#frames?.push(call.request);
  }

  #connect(): void {
    if (this.#search !== null || this.#pause !== null || this.#closed) return;
    const { staggerMs, fanout, attemptTimeoutMs } = this.#settings;
    const search = new AbortController();
    this.#search = search;
    const { found } = firstGood(
      this.#runtime,
      {
        addresses: this.#endpoints.order(),
        staggerMs,
        fanout,
        timeoutMs: attemptTimeoutMs,
        isFinal: () => false,
      },
      (address, signal) => this.#dial(address, signal),
      search.signal,
    );
    found.then(
      ({ address, result }) => {
        this.#search = null;
        if (this.#closed) result.close();
        else this.#up(address, result);
      },
      () => {
        this.#search = null;
        if (this.#closed) return;
        this.#pause = this.#runtime.scheduler.after(this.#pauses.next(), () => {
          this.#pause = null;
          this.#connect();
        });
      },
    );
  }

  #dial(address: string, signal: AbortSignal): Promise<ClientStream<v1.ICoordinatorRequest>> {
    let open: ClientStream<v1.ICoordinatorRequest> | null = null;
    const events = {
      onMessage: (message: v1.ICoordinatorResponse) => {
        if (open !== null && open === this.#stream) this.#onMessage(message);
      },
      onClosed: () => {
        if (open !== null && open === this.#stream) this.#down(false);
      },
    };
    const dialled = this.#network
      .openCoordinatorStream(address, this.#settings.attemptTimeoutMs, events)
      .then((stream) => (open = stream));
    return orAborted(dialled, signal, (late) => late.close());
  }

  #up(address: string, stream: ClientStream<v1.ICoordinatorRequest>): void {
    this.#pauses.reset();
    this.#stream = stream;
    this.#address = address;
    this.#endpoints.settled(address);
    this.#frames = new FrameGather<v1.ICoordinatorRequest>({
      one: (request) => stream.send(request),
      many: (calls) => stream.send({ calls }),
    });
    stream.send({ ...PING, frameCallsMax: limits.frameCallsMax });
    this.#liveness = new Liveness(this.#runtime, {
      pingIntervalMs: this.#settings.pingIntervalMs,
      silenceLimitMs: this.#settings.silenceLimitMs,
      ping: () => stream.send(PING),
      onSilent: () => this.#down(true),
    });
    for (const call of this.#waiting.values()) this.#send(call);
  }

  #down(silent: boolean): void {
    const stream = this.#stream;
    this.#stream = null;
    this.#frames?.close();
    this.#frames = null;
    this.#liveness?.stop();
    this.#liveness = null;
    this.#endpoints.avoid(this.#address);
    this.#address = "";
    this.#stalledMs = 0;
    stream?.close(silent);
    for (const call of this.#waiting.values()) {
      if (call.sent) call.uncertain = true;
      call.sent = false;
    }
    if (this.#waiting.size > 0) this.#connect();
  }

  #onMessage(message: v1.ICoordinatorResponse): void {
    this.#liveness?.heard();
    if (message.frameCallsMax) this.#frames?.otherTakes(message.frameCallsMax);
    const { answers } = message;
    if (!answers?.length) return this.#onResponse(message);
    for (let i = 0; i < answers.length; i++) this.#onResponse(answers[i] as v1.ICoordinatorResponse);
  }

  #onResponse(message: v1.ICoordinatorResponse): void {
    const call = this.#waiting.get(message.id ?? 0);
    if (call === undefined) return;
    const detail = message.error ?? message.result?.error ?? message.answer?.error;
    if (detail) {
      const error = HoldfastError.fromDetail(detail);
      if (error.code === ErrorCode.OUTCOME_UNKNOWN) call.uncertain = true;
      // A file server that was declared down stays so, whatever its next call: it has to come back with a higher incarnation.
      // Nor does a command that was overtaken ever pass under its own sequence number.
      const final = error.code === ErrorCode.LEASE_LOST || error.code === ErrorCode.SEQUENCE_MISORDERED;
      if ((reactionTo(error.code) === "again" && !final) || error.code === ErrorCode.STOPPING)
        return this.#later(call, error);
    }
    if (call.id === this.#oldestId) this.#stalledMs = 0;
    this.#waiting.delete(call.id);
    call.resolve({ response: message, uncertain: call.uncertain });
  }

  #later(call: Waiting, error: HoldfastError): void {
    call.backoff ??= new Backoff(this.#runtime.random, PAUSE_FIRST_MS, PAUSE_MAX_MS);
    call.sent = false;
    call.rejection = error;
    this.#runtime.scheduler.after(Math.max(error.extras.retryAfterMs ?? 0, call.backoff.next()), () => {
      if (!this.#waiting.has(call.id) || call.sent) return;
      if (this.#stream !== null) this.#send(call);
      else this.#connect();
    });
  }

  #armSweep(): void {
    this.#sweep ??= this.#runtime.scheduler.after(SWEEP_MS, () => {
      this.#sweep = null;
      const nowMs = this.#runtime.clock.monotonicMs();
      for (const call of this.#waiting.values()) if (call.deadlineAtMs <= nowMs) this.#expire(call);
      if (this.#waiting.size > 0) this.#armSweep();
      this.#checkProgress();
    });
  }

  /** A node may respond to pings and forward heartbeats, and still commit nothing: it was removed, or its log disk hangs. */
  #checkProgress(): void {
    const [call] = this.#waiting.values();
    if (call === undefined || this.#stream === null || !this.leavesStalledNodes) return;
    this.#oldestId = call.id;
    this.#stalledMs += SWEEP_MS;
    if (this.#stalledMs >= STALLED_MS) this.#down(true);
  }

  #expire(call: Waiting): void {
    this.#waiting.delete(call.id);
    const command = call.request.command !== undefined && call.request.command !== null;
    const open = command && (call.sent || call.uncertain);
    const [code, what] = open
      ? [ErrorCode.OUTCOME_UNKNOWN, "it may or may not have happened"]
      : [ErrorCode.DEADLINE_EXCEEDED, "it was not done"];
    const why = call.rejection === null ? "" : ` (last told: ${call.rejection.message})`;
    call.reject(new HoldfastError(code, `no response from a coordinator before the deadline${why}: ${what}`));
  }
}
