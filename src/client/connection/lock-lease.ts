import type { Clock, Runtime, Timer } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { validMsOf } from "../../wire/named-locks.js";
import { Holding } from "../holding.js";

/**
 * How long a program may count on the locks of one handle. The cluster keeps them for the handle's timeout from the last request that
 * it has served, and this side counts from when it sent that request: so it is the first to know.
 */
export class LockLease {
  #holding: Holding;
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
  ) {
    this.#holding = this.#newHolding();
  }

  /** It has a deadline only while a range is locked. */
  get holding(): Holding {
    return this.#holding;
  }

  /** The node has to hear from this client. */
  get isInUse(): boolean {
    return this.#held > 0 || this.asking > 0;
  }

  get isHeld(): boolean {
    return this.#held > 0 && this.#holding.isLive;
  }

  get isLost(): boolean {
    return this.#holding.state === "lost";
  }

  /** How long a lock would be certain that was granted by now. */
  get leftMs(): number {
    return this.isLost ? 0 : Math.max(0, this.#untilMs() - this.clock.monotonicMs());
  }

  /** The node has served a request that was sent then. */
  confirm(sentAtMs: number): void {
    this.#confirmedAtMs = Math.max(this.#confirmedAtMs, sentAtMs);
    this.#setHeld(this.#held);
  }

  granted(): void {
    if (this.#held === 0 && this.#holding.reason?.code === ErrorCode.DEADLINE_EXCEEDED)
      this.#holding = this.#newHolding();
    this.#setHeld(this.#held + 1);
  }

  released(): void {
    this.#setHeld(Math.max(0, this.#held - 1));
  }

  /** The program has closed the handle. */
  ended(): void {
    this.#setHeld(0);
  }

  #setHeld(held: number): void {
    this.#held = held;
    this.#holding.renew(held > 0 ? this.#untilMs() : Number.POSITIVE_INFINITY);
  }

  #untilMs(): number {
    return this.timeoutMs === 0 ? Number.POSITIVE_INFINITY : this.#confirmedAtMs + validMsOf(this.timeoutMs);
  }

  #newHolding(): Holding {
    return new Holding(this.clock, `lock ${this.path}`, null, () => {
      const text = `${this.path}: no node has confirmed the lock within its timeout of ${this.timeoutMs} ms`;
      return new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, text, { next: "stop, and take the lock again" });
    });
  }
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
    for (const { holding } of [...this.#leases.keys()]) holding.leftMs();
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
