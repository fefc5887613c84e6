import type { Clock } from "../../runtime/api.js";

/** A session is idle so long after its last use. */
const IDLE_AFTER_MS = 5_000;
const PAUSE_MS_MAX = 5_000;
/** An idle session still has to notice in time that it has moved, or it would expire. */
const PAUSES_PER_TIMEOUT = 12;

/**
 * A session that has nothing open and makes no calls gains nothing from a quick failover. So it pings seldom, has no witness and
 * reconnects slowly, which lets a node keep thousands of them.
 */
export class Idleness {
  /** Each tells whether the session has something that a quick failover serves. */
  readonly uses: (() => boolean)[] = [];
  readonly #wakers = new Set<() => void>();
  readonly #clock: Clock;
  readonly #pauseMs: number;
  #usedAtMs: number;

  constructor(
    clock: Clock,
    settings: { readonly sessionTimeoutMs: number; readonly pingIntervalMs: number },
  ) {
    const pauseMs = Math.floor(Math.min(settings.sessionTimeoutMs / PAUSES_PER_TIMEOUT, PAUSE_MS_MAX));
    this.#clock = clock;
    this.#pauseMs = pauseMs > settings.pingIntervalMs ? pauseMs : 0;
    this.#usedAtMs = clock.monotonicMs();
  }

  /** For how long the caller may pause; zero while the session is in use. `wake` is then called at its next use. */
  pauseMs(wake: () => void): number {
    const nowMs = this.#clock.monotonicMs();
    if (this.uses.some((isInUse) => isInUse())) this.#usedAtMs = nowMs;
    if (nowMs - this.#usedAtMs < IDLE_AFTER_MS) return 0;
    this.#wakers.add(wake);
    return this.#pauseMs;
  }

  /** Its caller has ended, and wants no call of `wake`. */
  forget(wake: () => void): void {
    this.#wakers.delete(wake);
  }

  used(nowMs: number): void {
    this.#usedAtMs = nowMs;
    if (this.#wakers.size === 0) return;
    const wakers = [...this.#wakers];
    this.#wakers.clear();
    for (const wake of wakers) wake();
  }
}
