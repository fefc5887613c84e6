import type { Clock, Runtime, Timer } from "../runtime/api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { validMsOf } from "../wire/named-locks.js";

/**
 * How long a program may count on the locks of one handle. The cluster keeps them for the handle's timeout from the last request that
 * it has served, and this side counts from when it sent that request: so it is the first to know.
 */
export class LockLease {
  #lost: AbortController | null = null;
  #reason: HoldfastError | null = null;
  #confirmedAtMs = Number.NEGATIVE_INFINITY;
  /** Ranges that are locked. */
  #held = 0;
  /** Calls for a lock that are in flight. */
  asking = 0;

  constructor(
    private readonly clock: Clock,
    private readonly path: string,
    /** Zero: the handle ends with its connection. */
    readonly timeoutMs: number,
  ) {}

  /** The node has to hear from this client. */
  get isInUse(): boolean {
    return this.#held > 0 || this.asking > 0;
  }

  get isHeld(): boolean {
    return this.#held > 0 && this.#reason === null;
  }

  get isLost(): boolean {
    return this.#reason !== null;
  }

  get leftMs(): number {
    if (this.#reason !== null) return 0;
    if (this.timeoutMs === 0) return Number.POSITIVE_INFINITY;
    return Math.max(0, this.#confirmedAtMs + validMsOf(this.timeoutMs) - this.clock.monotonicMs());
  }

  get lost(): AbortSignal {
    if (this.#lost === null) {
      this.#lost = new AbortController();
      checkAtEachRead(this.#lost.signal, () => this.check());
      if (this.#reason !== null) this.#lost.abort(this.#reason);
    }
    return this.#lost.signal;
  }

  /** The node has served a request that was sent then. What has run out before stays lost. */
  confirm(sentAtMs: number): void {
    this.check();
    this.#confirmedAtMs = Math.max(this.#confirmedAtMs, sentAtMs);
  }

  granted(): void {
    if (this.#held === 0 && this.#reason?.code === ErrorCode.DEADLINE_EXCEEDED) this.renewSignal();
    this.#held += 1;
  }

  released(): void {
    this.check();
    this.#held = Math.max(0, this.#held - 1);
  }

  /** The program has closed the handle. */
  ended(): void {
    this.#held = 0;
  }

  /** The next lock gets a signal of its own. */
  renewSignal(): void {
    this.#lost = null;
    this.#reason = null;
  }

  check(): void {
    if (!this.isHeld || this.leftMs > 0) return;
    const message = `${this.path}: no node has confirmed the lock within its timeout of ${this.timeoutMs} ms`;
    this.lose(
      new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, message, { next: "stop, and take the lock again" }),
    );
  }

  lose(reason: HoldfastError): void {
    if (this.#reason !== null) return;
    this.#reason = reason;
    this.#lost?.abort(reason);
  }
}

/** After a blocked event loop, the program goes on before any timer runs. */
function checkAtEachRead(signal: AbortSignal, check: () => void): void {
  const read = (name: "aborted" | "reason"): unknown => {
    check();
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

/** Pings in one timeout, at least. */
const PINGS_PER_TIMEOUT = 10;

/** Keeps the locks of a session's handles confirmed, and ends those that are not. */
export class LockLeases {
  /** Each with whether its handle is connected on the present link. */
  readonly #leases = new Map<LockLease, () => boolean>();
  #limitMs = Number.POSITIVE_INFINITY;
  #timer: Timer | null = null;
  #dueAtMs = Number.POSITIVE_INFINITY;
  #pingedAtMs = Number.NEGATIVE_INFINITY;

  /** `ping`: sends one, if there is a link. */
  constructor(
    private readonly runtime: Pick<Runtime, "clock" | "scheduler">,
    private readonly ping: () => void,
  ) {}

  /** For `FileRequest.silence_limit_ms`: the shortest timeout. */
  get silenceLimitMs(): number {
    return Number.isFinite(this.#limitMs) ? this.#limitMs : 0;
  }

  /** It is dropped once it is not in use. */
  add(lease: LockLease, isConnected: () => boolean): void {
    if (lease.timeoutMs === 0) return;
    this.#leases.set(lease, isConnected);
    this.#limitMs = Math.min(this.#limitMs, lease.timeoutMs);
    const afterMs = Math.min(this.#limitMs / PINGS_PER_TIMEOUT, lease.isHeld ? lease.leftMs : Infinity);
    if (this.runtime.clock.monotonicMs() + afterMs < this.#dueAtMs) this.#arm(afterMs);
  }

  remove(lease: LockLease): void {
    this.#leases.delete(lease);
  }

  /** A ping goes out. The result is to be called if it succeeds. */
  pinging(): () => void {
    const sentAtMs = this.runtime.clock.monotonicMs();
    this.#pingedAtMs = sentAtMs;
    const connected = [...this.#leases].filter(([, isConnected]) => isConnected());
    return () => {
      for (const [lease] of connected) if (this.#leases.has(lease)) lease.confirm(sentAtMs);
    };
  }

  stop(): void {
    this.#timer?.cancel();
    this.#leases.clear();
    this.#limitMs = Number.POSITIVE_INFINITY;
  }

  #arm(afterMs: number): void {
    this.#timer?.cancel();
    this.#dueAtMs = this.runtime.clock.monotonicMs() + afterMs;
    this.#timer = this.runtime.scheduler.after(Math.ceil(afterMs), () => this.#tick());
  }

  #tick(): void {
    let [limitMs, leftMs] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY];
    for (const lease of [...this.#leases.keys()]) lease.check();
    for (const lease of this.#leases.keys()) {
      if (!lease.isInUse) this.#leases.delete(lease);
      else limitMs = Math.min(limitMs, lease.timeoutMs);
      if (lease.isHeld) leftMs = Math.min(leftMs, lease.leftMs);
    }
    this.#limitMs = limitMs;
    this.#dueAtMs = Number.POSITIVE_INFINITY;
    if (this.#leases.size === 0) return;
    const everyMs = limitMs / PINGS_PER_TIMEOUT;
    this.#arm(Math.min(everyMs, leftMs));
    if (this.runtime.clock.monotonicMs() - this.#pingedAtMs >= everyMs / 2) this.ping();
  }
}
