import { hostMs } from "../../watchdog/processes.js";
import type { Guard } from "../lock/guard.js";

/** A frozen app keeps its locks on files and in databases, which a peer may be waiting for. */
export const FROZEN_MS_MAX = 60_000;
/** The app is frozen when this part of the lease is left, which is the time for the guard to wake up. */
const FREEZE_AT = 0.1;
const CHECK_MS = 100;
/** Two readings of one end of the lease differ by less. */
const JITTER_MS = 10;
const NEVER = Number.MAX_SAFE_INTEGER;

export interface FenceListener {
  onFrozen(): void;
  onThawed(): void;
  onFrozenTooLong(): void;
}

/**
 * Tells the guard until when the app may run. The guard freezes it then, also if this process is stopped. This process does the
 * same, in case it is the guard that is stopped.
 */
export class Fence {
  #state: "open" | "freezing" | "frozen" = "open";
  #freezeAtMs = NEVER;
  #freezes = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly guard: Guard,
    private readonly leaseMs: number,
    private readonly listener: FenceListener,
  ) {
    guard.tell({ lifeMs: leaseMs, graceMs: 0, hasEnded: true });
    this.#allow(NEVER);
  }

  get isFrozen(): boolean {
    return this.#state !== "open" || hostMs() >= this.#freezeAtMs;
  }

  /** The guard may have killed the app by now. */
  get isOverdue(): boolean {
    return hostMs() >= this.#freezeAtMs + FROZEN_MS_MAX;
  }

  /** From now on the app runs only while the lease does. */
  follow(leftMs: () => number): void {
    // The clock is read first, so a pause between the two readings makes the result earlier.
    const check = () => this.#check(hostMs() + leftMs() - FREEZE_AT * this.leaseMs);
    this.#timer = setInterval(check, CHECK_MS);
    check();
  }

  /** The app has no key any more, or has ended. */
  lift(): void {
    clearInterval(this.#timer);
    this.#freezes++;
    this.#allow(NEVER);
  }

  #check(freezeAtMs: number): void {
    if (this.isOverdue) this.listener.onFrozenTooLong();
    if (this.#state === "freezing") return;
    if (freezeAtMs <= hostMs()) return this.#state === "open" ? this.#freeze(freezeAtMs) : undefined;
    if (this.#state === "frozen") this.listener.onThawed();
    else if (Math.abs(freezeAtMs - this.#freezeAtMs) < JITTER_MS) return;
    this.#state = "open";
    this.#allow(freezeAtMs);
  }

  #freeze(atMs: number): void {
    this.#state = "freezing";
    if (this.#freezeAtMs > hostMs()) this.#allow(Math.max(atMs, hostMs()));
    this.listener.onFrozen();
    const frozen = () => {
      this.#state = "frozen";
      this.#freezes++;
      // The fence may have been lifted meanwhile.
      this.#allow(this.#freezeAtMs);
    };
    this.guard.job.freeze().then(frozen, frozen);
  }

  #allow(freezeAtMs: number): void {
    this.#freezeAtMs = freezeAtMs;
    this.guard.tell({ freezeAtMs, killAtMs: freezeAtMs + FROZEN_MS_MAX, freezes: this.#freezes });
  }
}
