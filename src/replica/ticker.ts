import type { Clock, Scheduler, Timer } from "../runtime/api.js";

/** What the ticker drives. */
export interface Ticked {
  /** Time has passed; this tick came so many milliseconds late. */
  tick(lateMs: number): void;
  /** The loop was blocked for `lateMs`: messages that arrived meanwhile have not been read yet. */
  stalled(lateMs: number): void;
  /** The next tick counts as its whole pause, and so must not come early. */
  isExact?(): boolean;
}

/**
 * Ticks that know when they are late, `pauseMs` apart. After a stall of the event loop an overdue timer fires before the
 * heartbeats that wait in the sockets are read. So a tick that is late by more than `lateMs` first tells of
 * the stall and lets one poll phase pass; the ticks that were missed are not made up for.
 */
export class Ticker {
  private timer: Timer | null = null;
  private dueMs = 0;
  private stopped = false;

  constructor(
    private readonly clock: Clock,
    private readonly scheduler: Scheduler,
    private readonly pauseMs: () => number,
    private readonly lateMs: number,
    private readonly target: Ticked,
  ) {}

  start(): void {
    this.dueMs = this.clock.monotonicMs() + this.pauseMs();
    this.arm();
  }

  /** Something has happened that may be due earlier than the next tick. */
  hasten(): void {
    const dueMs = this.clock.monotonicMs() + this.pauseMs();
    if (this.timer === null || dueMs >= this.dueMs) return;
    this.timer.cancel();
    this.dueMs = dueMs;
    this.arm();
  }

  stop(): void {
    this.stopped = true;
    this.timer?.cancel();
  }

  private arm(): void {
    if (this.stopped) return;
    this.timer = this.scheduler.after(
      Math.max(0, this.dueMs - this.clock.monotonicMs()),
      () => this.fire(),
      this.target.isExact?.() ? undefined : "routine",
    );
  }

  private fire(): void {
    this.timer = null;
    if (this.stopped) return;
    const late = this.clock.monotonicMs() - this.dueMs;
    if (late > this.lateMs) {
      this.target.stalled(late);
      this.scheduler.soon(() => this.tickNow(late));
    } else {
      this.tickNow(late);
    }
  }

  private tickNow(lateMs: number): void {
    if (this.stopped) return;
    const now = this.clock.monotonicMs();
    this.target.tick(lateMs);
    const pauseMs = this.pauseMs();
    // Timers are a little late each time; a fixed grid keeps the rate, and a stall or an early tick starts a new grid.
    this.dueMs = lateMs < 0 || now - this.dueMs > pauseMs ? now + pauseMs : this.dueMs + pauseMs;
    this.arm();
  }
}
