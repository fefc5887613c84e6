import type { Runtime, Timer } from "../../runtime/api.js";

/**
 * Times the silence of a client that holds a lock or waits for one. A transport takes many seconds to notice a host that is cut
 * off, which would add to the lock's timeout.
 */
export class Silence {
  private heardAtMs: number;
  private timer: Timer;

  constructor(
    private readonly runtime: Pick<Runtime, "clock" | "scheduler">,
    readonly limitMs: number,
    private readonly onSilent: () => void,
  ) {
    this.heardAtMs = runtime.clock.monotonicMs();
    this.timer = this.arm(limitMs);
  }

  /** Rounded down: a timeout must not begin before the request did. */
  get ms(): number {
    return Math.floor(this.runtime.clock.monotonicMs() - this.heardAtMs);
  }

  heard(): void {
    this.heardAtMs = this.runtime.clock.monotonicMs();
  }

  stop(): void {
    this.timer.cancel();
  }

  private arm(afterMs: number): Timer {
    const check = () => {
      const leftMs = this.limitMs - this.ms;
      if (leftMs > 0) this.timer = this.arm(leftMs);
      else this.onSilent();
    };
    return this.runtime.scheduler.after(afterMs, check, "routine");
  }
}
