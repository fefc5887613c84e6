import type { Runtime, Timer } from "../../runtime/api.js";

/** A node that was suspended reads its connections for this long before it takes a client for silent. */
const LAST_CHANCE_MS = 1_000;

/** How long a client keeps its opens and locks (RFC 8881, 8.3). It does not run while the client waits for the server. */
export class Lease {
  private holds = 0;
  private renewedMs: number;
  private timer: Timer;

  constructor(
    private readonly runtime: Pick<Runtime, "clock" | "scheduler">,
    private readonly durationMs: number,
    /** The last time at which the node did not read a connection of the client. */
    private readonly heldUpMs: () => number,
    private readonly onExpired: () => void,
  ) {
    this.renewedMs = runtime.clock.monotonicMs();
    this.timer = this.watch();
  }

  /** Stops it until the matching `renew`. */
  hold(): void {
    this.holds += 1;
  }

  renew(): void {
    this.holds -= 1;
    this.renewedMs = this.runtime.clock.monotonicMs();
  }

  end(): void {
    this.timer.cancel();
  }

  private get leftMs(): number {
    if (this.holds > 0) return this.durationMs;
    return Math.max(this.renewedMs, this.heldUpMs()) + this.durationMs - this.runtime.clock.monotonicMs();
  }

  private watch(): Timer {
    const { scheduler } = this.runtime;
    const expireOrWatch = () => (this.leftMs > 0 ? void (this.timer = this.watch()) : this.onExpired());
    return scheduler.after(Math.max(0, this.leftMs - LAST_CHANCE_MS), () => {
      this.timer = scheduler.after(LAST_CHANCE_MS, expireOrWatch);
    });
  }
}
