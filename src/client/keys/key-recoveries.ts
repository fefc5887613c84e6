import type { Scheduler, Timer } from "../../runtime/api.js";

const FIRST_PAUSE_MS = 1_000;
const PAUSE_MAX_MS = 60_000;

/** Settles unfinished effects without their clients, which may never come back. It tries until it succeeds, with growing pauses. */
export class KeyRecoveries {
  readonly #timers = new Map<string, Timer>();
  #isClosed = false;

  constructor(
    private readonly scheduler: Scheduler,
    private readonly recover: (key: string) => Promise<void>,
  ) {}

  now(key: string, pauseMs = FIRST_PAUSE_MS): void {
    this.recover(key).catch(() => this.later(key, pauseMs));
  }

  later(key: string, pauseMs = FIRST_PAUSE_MS): void {
    if (this.#isClosed || this.#timers.has(key)) return;
    const timer = this.scheduler.after(pauseMs, () => {
      this.#timers.delete(key);
      this.now(key, Math.min(2 * pauseMs, PAUSE_MAX_MS));
    });
    this.#timers.set(key, timer);
  }

  close(): void {
    this.#isClosed = true;
    for (const timer of this.#timers.values()) timer.cancel();
  }
}
