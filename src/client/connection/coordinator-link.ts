import type { Runtime, Timer } from "../../runtime/api.js";
import { BusyMap } from "../../runtime/busy-map.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { FrameGather } from "../../wire/frame-gather.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { checkedDeadline, checkSendable } from "./arguments.js";
import { Endpoints } from "./endpoints.js";
import { Liveness, SLOWEST_BYTES_PER_MS } from "./link.js";
import type { ClientSettings } from "./options.js";
import { firstGood, orAborted } from "./race.js";
import { Backoff, reactionTo } from "./retry.js";
import { SendWindow } from "./send-window.js";
import type { ClientNetwork, ClientStream } from "./transport-api.js";

/** A response, and whether an earlier copy of the request may have been carried out as well. */
export interface CoordinatorResponse {
  readonly response: v1.ICoordinatorResponse;
  readonly uncertain: boolean;
}

export interface LinkCallOptions {
  /** Called right before the first copy is sent. What it returns is sent in place of the request, and has about the same size. */
  readonly atFirstSend?: () => v1.ICoordinatorRequest;
  /** Asked before each copy is sent. False: the call ends as at its deadline. */
  readonly isWanted?: (() => boolean) | undefined;
}

/** Each kind of call has a window of its own, so that it does not wait for the backlog of another. */
const KINDS = ["queries", "renewals", "commands", "data"] as const;
type Kind = (typeof KINDS)[number];

interface Waiting {
  readonly id: number;
  request: v1.ICoordinatorRequest;
  atFirstSend: LinkCallOptions["atFirstSend"];
  readonly isWanted: LinkCallOptions["isWanted"];
  readonly bytes: number;
  readonly window: SendWindow<Waiting>;
  readonly deadlineAtMs: number;
  readonly resolve: (response: CoordinatorResponse) => void;
  readonly reject: (error: HoldfastError) => void;
  uncertain: boolean;
  /** `queued`: it waits for a stream, or for room in its window. */
  stage: "queued" | "sent" | "pausing" | "over";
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
const FINAL: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.LEASE_LOST,
  ErrorCode.SEQUENCE_MISORDERED,
  ErrorCode.FROZEN,
]);
/** A command with more is data. */
const SMALL_BYTES_MAX = 4 * 1024;
/** Any call that every node answers at once; its response is not awaited. */
const PING: v1.ICoordinatorRequest = { id: 1, query: { stale: true, cluster: {} } };

function kindOf({ command }: v1.ICoordinatorRequest, bytes: number): Kind {
  if (!command) return "queries";
  const { registerNode, claimKey } = command;
  if (registerNode || (claimKey?.renews && claimKey.expectEpoch)) return "renewals";
  return bytes > SMALL_BYTES_MAX ? "data" : "commands";
}

/** A link has no session, and needs no settings for one. */
export type LinkSettings = Omit<ClientSettings, "identity" | "handleTimeoutMs"> & Partial<ClientSettings>;

/**
 * Commands and queries to the coordinator on one stream, many at once. When the stream or its node is lost, another
 * coordinator is dialled and what was unanswered is sent again; the caller is told when that may have done it twice.
 * First copies and repeats share the same bound in bytes.
 */
export class CoordinatorLink {
  readonly #network: ClientNetwork;
  readonly #runtime: Runtime;
  readonly #settings: LinkSettings;
  readonly #endpoints: Endpoints;
  readonly #pauses: Backoff;
  readonly #waiting = new BusyMap<number, Waiting>();
  /** Those of them that are in flight, oldest first. */
  readonly #sent = new BusyMap<number, Waiting>();
  readonly #windows = new Map(
    KINDS.map((kind) => [kind, new SendWindow<Waiting>((call) => this.#send(call))]),
  );
  #earliestDeadlineMs = Infinity;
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
  /** The oldest call that was in flight at the last sweep. */
  #oldestId = 0;
  /** How long calls have waited at this node since it last committed a command or answered the oldest call. A call that expires is no progress. */
  #stalledMs = 0;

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
    { atFirstSend, isWanted }: LinkCallOptions = {},
  ): Promise<CoordinatorResponse> {
    if (this.#closed)
      return Promise.reject(new HoldfastError(ErrorCode.CANCELLED, "the connection was closed"));
    const id = this.#nextId++;
    request.id = id;
    return new Promise((resolve, reject) => {
      const bytes = checkSendable(v1.CoordinatorRequest, request);
      const deadlineAtMs = this.#runtime.clock.monotonicMs() + checkedDeadline(deadlineMs);
      const call: Waiting = {
        id,
        request,
        atFirstSend,
        isWanted,
        bytes: bytes + limits.callOverheadBytes,
        window: this.#windows.get(kindOf(request, bytes)) as SendWindow<Waiting>,
        deadlineAtMs,
        resolve,
        reject,
        uncertain: false,
        stage: "queued",
        backoff: null,
        rejection: null,
      };
      this.#waiting.set(id, call);
      this.#earliestDeadlineMs = Math.min(this.#earliestDeadlineMs, deadlineAtMs);
      this.#armSweep();
      this.#queue(call);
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
    this.#forgetSent();
  }

  #queue(call: Waiting): void {
    call.stage = "queued";
    if (this.#stream !== null) call.window.add(call);
    else this.#connect();
  }

  /** Returns the bytes that it has put in flight. */
  #send(call: Waiting): number {
    if (call.stage !== "queued") return 0;
    if (call.isWanted?.() === false) return (this.#expire(call), 0);
    if (call.atFirstSend) (call.request = call.atFirstSend()).id = call.id;
    call.atFirstSend = undefined;
    call.stage = "sent";
    this.#sent.set(call.id, call);
    this.#frames?.push(call.request);
    return call.bytes;
  }

  /** The call is no longer in flight, if it was. */
  #takeOff(call: Waiting, stage: "pausing" | "over"): void {
    call.stage = stage;
    if (stage === "over") this.#waiting.delete(call.id);
    if (this.#sent.delete(call.id)) call.window.release(call.bytes);
  }

  #forgetSent(): void {
    this.#sent.clear();
    for (const window of this.#windows.values()) window.clear();
  }

  /** No response can come before the oldest call has passed the line. */
  #oldestBytes(): number {
    return (this.#sent.get(this.#oldestId)?.bytes ?? limits.callOverheadBytes) - limits.callOverheadBytes;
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
      bytesInFlight: () => this.#oldestBytes(),
      ping: () => stream.send(PING),
      onSilent: () => this.#down(true),
    });
    for (const call of this.#waiting.values()) this.#queue(call);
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
    for (const call of this.#sent.values()) {
      call.uncertain = true;
      call.stage = "queued";
    }
    this.#forgetSent();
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
    // Only the log gives a result its revision.
    if (message.result?.revision) this.#stalledMs = 0;
    const call = this.#sent.get(message.id ?? 0);
    if (call === undefined) return;
    const detail = message.error ?? message.result?.error ?? message.answer?.error;
    if (detail) {
      const error = HoldfastError.fromDetail(detail);
      if (error.code === ErrorCode.OUTCOME_UNKNOWN) call.uncertain = true;
      // A file server that was declared down stays so, whatever its next call: it has to come back with a higher incarnation.
      // Nor does a command that was overtaken ever pass under its own sequence number.
      // A claim of a key that is being recalled is for its caller to repeat, when the key has moved.
      const final = FINAL.has(error.code);
      if ((reactionTo(error.code) === "again" && !final) || error.code === ErrorCode.STOPPING)
        return this.#later(call, error);
    }
    if (call.id === this.#oldestId) this.#stalledMs = 0;
    this.#takeOff(call, "over");
    call.resolve({ response: message, uncertain: call.uncertain });
  }

  #later(call: Waiting, error: HoldfastError): void {
    call.backoff ??= new Backoff(this.#runtime.random, PAUSE_FIRST_MS, PAUSE_MAX_MS);
    this.#takeOff(call, "pausing");
    call.rejection = error;
    this.#runtime.scheduler.after(Math.max(error.extras.retryAfterMs ?? 0, call.backoff.next()), () => {
      if (call.stage === "pausing" && !this.#closed) this.#queue(call);
    });
  }

  #armSweep(): void {
    this.#sweep ??= this.#runtime.scheduler.after(SWEEP_MS, () => {
      this.#sweep = null;
      this.#expireDue();
      if (this.#waiting.size > 0) this.#armSweep();
      this.#checkProgress();
    });
  }

  #expireDue(): void {
    const nowMs = this.#runtime.clock.monotonicMs();
    if (nowMs < this.#earliestDeadlineMs) return;
    this.#earliestDeadlineMs = Infinity;
    // The newest first, or the end of a call in flight would make room for one that is due as well.
    for (const call of this.#waiting.values().reverse())
      if (call.deadlineAtMs <= nowMs) this.#expire(call);
      else this.#earliestDeadlineMs = Math.min(this.#earliestDeadlineMs, call.deadlineAtMs);
  }

  /** A node may respond to pings and forward heartbeats, and still commit nothing: it was removed, or its log disk hangs. */
  #checkProgress(): void {
    if (this.#waiting.size === 0 || this.#stream === null) return;
    this.#oldestId = this.#sent.values()[0]?.id ?? this.#oldestId;
    this.#stalledMs += SWEEP_MS;
    if (this.#stalledMs >= STALLED_MS + this.#oldestBytes() / SLOWEST_BYTES_PER_MS) this.#down(true);
  }

  #expire(call: Waiting): void {
    const command = call.request.command !== undefined && call.request.command !== null;
    const open = command && (call.stage === "sent" || call.uncertain);
    const isBehindOwn = call.stage === "queued" && this.#stream !== null;
    this.#takeOff(call, "over");
    const [code, what] = open
      ? [ErrorCode.OUTCOME_UNKNOWN, "it may or may not have happened"]
      : [ErrorCode.DEADLINE_EXCEEDED, "it was not done"];
    const backlog = isBehindOwn ? " (it waited behind this server's other calls)" : "";
    const why = call.rejection === null ? backlog : ` (last told: ${call.rejection.message})`;
    call.reject(new HoldfastError(code, `no response from a coordinator before the deadline${why}: ${what}`));
  }
}
