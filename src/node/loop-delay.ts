import type { Meter } from "../runtime/api.js";

/** Ten seconds of a busy node, and fifty of an idle one. */
const TICKS = 500;

/**
 * How late the event loop runs, by the latest ticks of the replica's clock. A leader whose loop stalls cannot heartbeat: what it sees as a
 * silent follower is its own silence.
 */
export class LoopDelay {
  private readonly lateMs = new Float64Array(TICKS);
  private count = 0;

  constructor(private readonly meter: Pick<Meter, "observe">) {}

  /** A tick came so late. */
  note(lateMs: number): void {
    this.lateMs[this.count % TICKS] = Math.max(0, lateMs);
    this.count += 1;
    this.meter.observe("event_loop_delay_ms", Math.max(0, lateMs));
  }

  /** Milliseconds of delay at a percentile of the latest ticks. */
  percentileMs(percentile: number): number {
    const sorted = this.lateMs.toSorted();
    return sorted[Math.max(0, Math.ceil((percentile / 100) * TICKS) - 1)] ?? 0;
  }
}
