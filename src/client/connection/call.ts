import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { checkOptions } from "./arguments.js";
import type { FileLink } from "./link.js";
import type { Outcome } from "./outcomes.js";
import type { Backoff } from "./retry.js";
import type { Slot } from "./slots.js";

/** What a caller may say about one call. */
export interface CallOptions {
  /** Time limit in ms, failovers included; the session's default if absent, none if Infinity. */
  readonly deadlineMs?: number;
  /** Gives the call up when it fires. */
  readonly signal?: AbortSignal;
  /** False: FILE_NOT_AVAILABLE (another client's handle is protected for the moment) is a response, not a reason to wait. */
  readonly waitForAvailable?: boolean;
}

export const CALL_OPTIONS = ["deadlineMs", "signal", "waitForAvailable"];

/** Only these, out of the options of an operation that makes several calls. */
export function callOptions(options: CallOptions): CallOptions {
  checkOptions(options, CALL_OPTIONS);
  const { deadlineMs, signal, waitForAvailable } = options;
  return {
    ...(deadlineMs === undefined ? {} : { deadlineMs }),
    ...(signal === undefined ? {} : { signal }),
    ...(waitForAvailable === undefined ? {} : { waitForAvailable }),
  };
}

/**
 * Where a handle stands on the client's side. `stale`: not yet reconnected on the present link. `lost`: the cluster has
 * closed it (expiry, operator, application takeover), or it was of a kind that does not outlive its connection.
 */
export type HandleStatus = "open" | "stale" | "lost" | "closed";

/** What a call has to know of its handle. */
export interface CallHandle {
  readonly path: string;
  readonly status: HandleStatus;
  /** Why it was lost. */
  readonly lostBecause: string;
  /** Its calls on the wire, all on one channel: what a program sends on a handle arrives in order. */
  link: FileLink | null;
  inFlight: number;
  /** The session in which it is: another than at first when it was moved alone. */
  readonly home: { readonly calls: CallTaker };
}

/** Begins calls, which their callers may have begun before; settles with the response or a HoldfastError. */
export interface CallTaker {
  add(spec: CallSpec, mayHaveHappened?: boolean, begunAtMs?: number): Promise<v1.IFileResponse>;
}

/** A call as the operations of the library describe it. */
export interface CallSpec {
  /** The frame without id and context. Sent again as it is; handle ids in it are live objects, so a repeat carries the present ones. */
  readonly body: v1.IFileRequest;
  /** It has effects that must happen once: it gets a slot and a sequence. */
  readonly mutating: boolean;
  /** It may wait at the server for long: a lock that another client holds. */
  readonly blocking?: boolean;
  /** It is one of many tries of a lock that cannot wait at the server, and leaves slots to other calls. */
  readonly polling?: boolean;
  /** It changes something, but may be repeated as it is (a write at an offset): no slot. */
  readonly repeatable?: boolean;
  readonly handle?: CallHandle;
  /** Payload bytes, for the limit of bytes on the wire. */
  readonly bytes?: number;
  readonly options?: CallOptions | undefined;
  /** Told what became of it after its caller got OUTCOME_UNKNOWN. */
  readonly onOutcome?: (outcome: Outcome) => void;
}

/** Where a call stands. */
export type CallStage = "queued" | "sent" | "pausing" | "reclaiming" | "settled";

/** One call from the caller's request to its outcome, over any number of links. */
export class Call {
  readonly id: number;
  readonly spec: CallSpec;
  /** On the monotonic clock; Infinity: none. */
  readonly deadlineAtMs: number;
  readonly promise: Promise<v1.IFileResponse>;
  stage: CallStage = "queued";
  slot: Slot | null = null;
  /** The channel that it was sent on, while its response is awaited. */
  link: FileLink | null = null;
  /** An attempt of it was lost without a response, or with one that leaves it open: it may have happened. */
  uncertain = false;
  /** It goes out again under the id under which a node has rejected it: a repeat, as far as that node can tell. */
  repeated = false;
  /** Its caller was told that the outcome is unknown; it is only followed up. */
  abandoned = false;
  /** The error that ends it, once the log has confirmed that no earlier attempt was done. */
  rejection: HoldfastError | null = null;
  /** Its latest frame has asked what became of it, and was no attempt. */
  isAsking = false;
  /** A cancel was sent, and the response to it is awaited. */
  cancelling: HoldfastError | null = null;
  /** How often its handle was taken up again because a node did not have it. */
  reclaims = 0;
  mismatches = 0;
  backoff: Backoff | null = null;
  lastError: HoldfastError | null = null;
  resolve!: (response: v1.IFileResponse) => void;
  reject!: (error: HoldfastError) => void;

  constructor(
    id: number,
    spec: CallSpec,
    deadlineAtMs: number,
    /** On the monotonic clock. */
    readonly begunAtMs: number,
  ) {
    this.id = id;
    this.spec = spec;
    this.deadlineAtMs = deadlineAtMs;
    this.promise = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
  }

  /** What names it for ever at the cluster; null: nothing does. */
  get requestId(): v1.IRequestId | null {
    return this.slot === null ? null : { slot: this.slot.index, sequence: this.slot.sequence };
  }

  /** True if a lost answer leaves open whether it happened. */
  get changesSomething(): boolean {
    return this.spec.mutating || this.spec.repeatable === true;
  }
}

/** What a followed-up call came to; `result` as `CallBook` settles with it: null says that it has not happened. */
export function outcomeOf(result: v1.IFileResponse | HoldfastError | null): Outcome {
  if (result === null) return { kind: "not-done" };
  if (!(result instanceof HoldfastError)) return { kind: "done", response: result };
  const isGivenUp = result.code === ErrorCode.CANCELLED || result.code === ErrorCode.DEADLINE_EXCEEDED;
  return isGivenUp ? { kind: "not-done" } : { kind: "failed", error: result };
}

/** Milliseconds for which an error asks not to be bothered; zero: it does not say. */
export function retryAfter(error: HoldfastError): number {
  return error.extras.retryAfterMs ?? 0;
}

/** What a call had come to at its deadline. */
export function tooLate({ spec }: Call): string {
  if (spec.blocking !== true) return "the deadline passed";
  return `the deadline passed while waiting for a lock on ${spec.handle?.path ?? "a file"}; holdfast locks shows the holder`;
}

/** The library mends these by itself. They would tell a program of slots, or that a handle is closed which is not. */
const OWN_MATTERS: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.SEQUENCE_MISORDERED,
  ErrorCode.FILE_CLOSED,
  ErrorCode.CANCELLED,
]);

/** What a caller gets whose call has not happened: at the deadline the reason says more than the deadline itself. */
export function rejection(call: Call, why: HoldfastError): HoldfastError {
  const last = call.lastError;
  if (last === null || OWN_MATTERS.has(last.code))
    return new HoldfastError(why.code, `${why.message}; it was not done`);
  const extras = { ...last.extras, cause: why };
  return new HoldfastError(last.code, `${last.message} (${why.message}; it was not done)`, extras);
}

/** What an operation on a handle that is no more gets. */
export function handleGone(handle: CallHandle | undefined): HoldfastError {
  const because = handle?.lostBecause ? `: ${handle.lostBecause}` : "";
  return new HoldfastError(
    ErrorCode.FILE_CLOSED,
    `the handle of ${handle?.path ?? "?"} is closed${because}`,
    {
      next: "open the file again",
    },
  );
}
