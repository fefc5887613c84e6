import type { Clock } from "../runtime/api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";

/**
 * - held: the program has it.
 * - recalled: the program still has it, and is asked to let it go.
 * - lost: a peer may have it, without the program's consent.
 * - released: the program has let it go.
 */
export type HoldingState = "held" | "recalled" | "lost" | "released";

/** What a holding cannot outlast, such as the lease of its server. */
export interface Basis {
  leftMs(): number;
}

/** A repeat of the request can succeed. Express and Fastify take their response to an error from these fields. */
export class PassingError extends HoldfastError {
  readonly statusCode = 503;
  readonly headers = { "retry-after": "1" };
}

/**
 * Says whether a program still has a lock or a resume key. A holding that is lost or released stays so: it passes no check,
 * is not renewed, and its signal has aborted. Signals are made on demand, since they cost more than all the rest.
 */
export class Holding {
  /** Called after each change of the state, before any signal aborts. */
  onChange: ((state: HoldingState) => void) | null = null;
  #state: HoldingState = "held";
  /** On the monotonic clock. */
  #untilMs = Infinity;
  #recalledFor: HoldfastError | null = null;
  #endedFor: HoldfastError | null = null;
  #signal: AbortController | null = null;
  #lost: AbortController | null = null;
  #recalled: AbortController | null = null;

  constructor(
    private readonly clock: Clock,
    /** What is held, as messages name it. */
    readonly subject: string,
    private readonly basis: Basis | null = null,
    /** The reason for a loss by time. */
    private readonly lapse: (subject: string) => HoldfastError = lapsed,
  ) {}

  get state(): HoldingState {
    this.leftMs();
    return this.#state;
  }

  /** It is held or recalled. */
  get isLive(): boolean {
    return this.leftMs() > 0;
  }

  /** Why it is no longer simply held. */
  get reason(): HoldfastError | null {
    if (this.#state === "released") this.#endedFor ??= released(this.subject);
    return this.#endedFor ?? this.#recalledFor;
  }

  /** How much longer it is certain. After a blocked event loop the program goes on before any timer runs, so this notices a lapse. */
  leftMs(): number {
    if (this.#hasEnded()) return 0;
    const ownMs = this.#untilMs === Infinity ? Infinity : this.#untilMs - this.clock.monotonicMs();
    const leftMs = Math.min(ownMs, this.basis?.leftMs() ?? Infinity);
    if (leftMs <= 0 && !this.#hasEnded()) this.lose(this.lapse(this.subject));
    return Math.max(0, leftMs);
  }

  check(): void {
    if (this.isLive) return;
    throw new PassingError(ErrorCode.LEASE_LOST, `${this.subject} may have another owner`, {
      cause: this.reason,
    });
  }

  /** Sets the time until which the cluster keeps it. What has run out before stays lost. */
  renew(untilMs: number): void {
    if (this.isLive) this.#untilMs = untilMs;
  }

  /** Aborts as soon as the program should stop: at a recall, a loss or the release. */
  get signal(): AbortSignal {
    return (this.#signal ??= this.#controller(
      this.state === "held" ? null : (this.#recalledFor ?? this.reason),
    )).signal;
  }

  get lost(): AbortSignal {
    return (this.#lost ??= this.#controller(this.state === "lost" ? this.reason : null)).signal;
  }

  get recalled(): AbortSignal {
    return (this.#recalled ??= this.#controller(this.#recalledFor)).signal;
  }

  /** A lock that is taken by force is lost first, and recalled too. */
  recall(why: HoldfastError): void {
    if (this.#recalledFor !== null || this.#state === "released") return;
    this.#recalledFor = why;
    if (this.#state === "held") this.#become("recalled");
    this.#recalled?.abort(why);
  }

  lose(why: HoldfastError): void {
    if (this.#hasEnded()) return;
    this.#endedFor = why;
    this.#become("lost");
    this.#lost?.abort(why);
  }

  release(why: HoldfastError | null = null): void {
    if (this.#hasEnded()) return;
    this.#endedFor = why;
    this.#become("released");
  }

  #hasEnded(): boolean {
    return this.#state === "lost" || this.#state === "released";
  }

  #become(state: HoldingState): void {
    this.#state = state;
    this.onChange?.(state);
    this.#signal?.abort(this.reason);
  }

  #controller(reason: HoldfastError | null): AbortController {
    const controller = new AbortController();
    if (reason === null) lookAtEachRead(controller.signal, this);
    else controller.abort(reason);
    return controller;
  }
}

function lookAtEachRead(signal: AbortSignal, holding: Holding): void {
  const read = (name: "aborted" | "reason"): unknown => {
    holding.leftMs();
    return Reflect.get(AbortSignal.prototype, name, signal);
  };
  Object.defineProperties(signal, {
    aborted: { get: () => read("aborted") },
    reason: { get: () => read("reason") },
    throwIfAborted: {
      value() {
        if (read("aborted")) throw read("reason");
      },
    },
  });
}

function lapsed(subject: string): HoldfastError {
  return new HoldfastError(ErrorCode.LEASE_LOST, `${subject} may have expired`);
}

function released(subject: string): HoldfastError {
  return new HoldfastError(ErrorCode.CANCELLED, `this work has ended, and has let ${subject} go`);
}
