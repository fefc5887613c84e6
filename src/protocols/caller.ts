import { sleep } from "../runtime/wait.js";
import type { CallOrigin, FileChannel } from "../filenode/api.js";
import type { Runtime } from "../runtime/api.js";
import type { Trail } from "../runtime/audit.js";
import { copyOf } from "../wire/copy.js";
import { classOf, ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { neverReuse } from "../wire/piece.js";

/** The session is not served here any more. */
export const SESSION_GONE: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.NOT_OWNER,
  ErrorCode.STALE_EPOCH,
  ErrorCode.STOPPING,
  ErrorCode.UNKNOWN_SESSION,
  ErrorCode.USER_SESSION_DELETED,
]);

/** A protocol has a status of its own for these, by which its client knows to try again. */
const FOR_THE_CLIENT: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.CANCELLED,
  ErrorCode.FILE_CLOSED,
  ErrorCode.FILE_NOT_AVAILABLE,
  ErrorCode.SEQUENCE_MISORDERED,
]);

/** True if the node cannot say yet what becomes of the call: it is asked again, under the same request id. */
export function isAskedAgain(code: ErrorCode): boolean {
  return classOf(code) !== "final" && !SESSION_GONE.has(code) && !FOR_THE_CLIENT.has(code);
}

/** Clients of other protocols give up a server after half a minute without a response. */
export const RETRY_TIMEOUT_MS = 25_000;
const PAUSE_FIRST_MS = 10;
const PAUSE_MAX_MS = 250;

/** How a call is made. */
export interface CallOptions {
  /** It gets a request id, so that a repeat has the response of the first run: for what must not be done twice. */
  readonly once?: boolean;
  /** In place of `once`, for a protocol whose clients have slots of their own. */
  readonly request?: v1.IRequestId | undefined;
  /** It may wait long for others. */
  readonly waits?: boolean;
  readonly channelSequence?: number;
  /** The client says that it may have sent this before. */
  readonly replay?: boolean | undefined;
  /** Where that differs from call to call. */
  readonly from?: CallOrigin;
  /** Ends a call that waits. */
  readonly cancellation?: Cancellation | undefined;
  /** For a protocol that writes to the audit log itself. */
  readonly trail?: Trail | undefined;
}

/** How a client gives up one request. Nearly all are answered before, and an AbortSignal for each would slow them. */
export interface Cancellation {
  readonly cancelled: boolean;
  /** Set by what the request waits for at present. */
  onCancel: (() => void) | null;
}

/**
 * A retrying client inside the node, for protocols whose own clients take an error for the outcome. While leaders change, it
 * repeats a call until the cluster tells what became of it.
 */
export class Caller {
  private readonly slots: Slots;
  private lastId = 0;

  constructor(
    private readonly channel: FileChannel,
    private readonly runtime: Runtime,
    /** The session is lost here, or nothing is known of a call for too long: the client has to come back. */
    private readonly onLost: (error: HoldfastError) => void,
    /** Of a session that others have used before: no request id of theirs lies above. */
    usedUpTo = 0,
    /** What a call rejects with, for a protocol that has errors of its own. */
    private readonly rejectionOf: (error: HoldfastError, options: CallOptions) => Error = (error) => error,
  ) {
    this.slots = new Slots(usedUpTo);
  }

  /** Resolves with the response; rejects with the HoldfastError that is the outcome. */
  call(body: v1.IFileRequest, options: CallOptions = {}): Promise<v1.IFileResponse> {
    if (!options.once) return this.begin(body, options, null);
    const waits = options.waits ?? false;
    const slot = this.slots.take(waits);
    if (slot !== undefined) return this.begin(body, options, slot);
    return this.slots.queueUp(waits).then((freed) => this.begin(body, options, freed));
  }

  private begin(body: v1.IFileRequest, options: CallOptions, slot: Slot | null): Promise<v1.IFileResponse> {
    const request = slot ? { slot: slot.index, sequence: ++slot.sequence } : (options.request ?? null);
    const call = { body, options, slot, request, pauseMs: PAUSE_FIRST_MS, failedMs: null };
    return this.attempt(call, options.replay ?? false);
  }

  private attempt(call: Call, replay: boolean): Promise<v1.IFileResponse> {
    const { body, options, request } = call;
    const context = { request, channelSequence: options.channelSequence ?? 0, replay };
    return this.send(body, context, options).then((response) => {
      if (response.error) return this.repeatAfter(HoldfastError.fromDetail(response.error), call);
      this.end(call);
      return response;
    });
  }

  /** Throws if the error is the outcome. */
  private repeatAfter(error: HoldfastError, call: Call): Promise<v1.IFileResponse> {
    const { clock, random, scheduler } = this.runtime;
    const { body, options, pauseMs } = call;
    // The success of a later attempt says nothing of a write that this one has left running.
    if (body.write?.data) neverReuse(body.write.data);
    call.failedMs ??= clock.monotonicMs();
    const again = isAskedAgain(error.code) && clock.monotonicMs() - call.failedMs < RETRY_TIMEOUT_MS;
    if (!again) {
      this.end(call);
      if (isAskedAgain(error.code) || SESSION_GONE.has(error.code)) this.onLost(error);
      throw this.rejectionOf(error, options);
    }
    call.pauseMs = Math.min(PAUSE_MAX_MS, pauseMs * 2);
    const waitMs = Math.max(error.extras.retryAfterMs ?? 0, pauseMs / 2 + random.below(pauseMs));
    return sleep(scheduler, waitMs).then(() => this.attempt(call, true));
  }

  private end({ slot, options }: Call): void {
    if (slot !== null) this.slots.give(slot, options.waits ?? false);
  }

  private send(
    body: v1.IFileRequest,
    context: v1.ICallContext,
    { cancellation, from, trail }: CallOptions,
  ): Promise<v1.IFileResponse> {
    const request = copyOf(body, { id: ++this.lastId, context });
    const response = this.channel.call(request, from, trail);
    if (cancellation === undefined) return response;
    // A call that has ended by then is not known any more, and nothing happens.
    cancellation.onCancel = () => void this.channel.call({ id: 0, cancel: { callId: request.id ?? 0 } });
    if (cancellation.cancelled) cancellation.onCancel();
    return response;
  }
}

/** A call through all its attempts. */
interface Call {
  readonly body: v1.IFileRequest;
  readonly options: CallOptions;
  readonly slot: Slot | null;
  readonly request: v1.IRequestId | null;
  pauseMs: number;
  /** Of its first error. */
  failedMs: number | null;
}

interface Slot {
  readonly index: number;
  sequence: number;
}

/** The request ids of a session: a slot holds one call at a time. Those that wait hold at most half, or an unlock found none. */
class Slots {
  private readonly free: Slot[];
  private readonly queue: { readonly waits: boolean; readonly go: (slot: Slot) => void }[] = [];
  private waiting = 0;

  constructor(sequence: number) {
    this.free = Array.from({ length: limits.slotsPerSession }, (_, index) => ({ index, sequence }));
  }

  /** It overtakes no queued call: while a slot is free, only calls that may not take it are queued. */
  take(waits: boolean): Slot | undefined {
    const slot = this.mayTake(waits) ? this.free.pop() : undefined;
    if (slot && waits) this.waiting += 1;
    return slot;
  }

  queueUp(waits: boolean): Promise<Slot> {
    return new Promise((go) => this.queue.push({ waits, go }));
  }

  give(slot: Slot, waits: boolean): void {
    if (waits) this.waiting -= 1;
    this.free.push(slot);
    while (this.queue.length > 0) {
      const next = this.queue.findIndex((call) => this.mayTake(call.waits));
      const [call] = next < 0 ? [] : this.queue.splice(next, 1);
      if (call === undefined) return;
      call.go(this.take(call.waits) as Slot);
    }
  }

  private mayTake(waits: boolean): boolean {
    return this.free.length > 0 && (!waits || this.waiting < limits.slotsPerSession / 2);
  }
}
