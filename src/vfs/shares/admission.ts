import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { ShareMonitorEnv } from "./monitor-env.js";

/** A share without a call for so long is idle, unless it represents its mount. */
const IDLE_MS = 3_000;
/** How long calls are rejected after the last check of a share that is withheld. */
const REJECT_MS = 1_000;

/** The share whose calls are admitted, as its monitor has it. */
export interface Admitted {
  isRepresentative(): boolean;
  isStopped(): boolean;
  /** Checks the share now, and resumes its probes. Resolves with whether it has passed. */
  wake(): Promise<boolean>;
}

/**
 * Admits clients' calls to a share. An idle share is probed only at its turns, and its directory may be replaced or restored
 * meanwhile. So the first call after a rest waits for a check, and the calls behind it wait too.
 */
export class Admission {
  private calledMs = -Infinity;
  /** The check that calls wait for. If it rejects the share, it stays until another one passes. */
  private check: Promise<void> | null = null;
  private readonly waitingForTurn: (() => void)[] = [];

  constructor(
    private readonly env: Pick<ShareMonitorEnv, "node" | "share" | "runtime">,
    private readonly share: Admitted,
  ) {}

  get isIdle(): boolean {
    return !this.share.isRepresentative() && this.env.runtime.clock.monotonicMs() - this.calledMs > IDLE_MS;
  }

  /** Null: the call may run at once. */
  readonly admit = (): Promise<void> | null => {
    const wasIdle = this.isIdle;
    this.calledMs = this.env.runtime.clock.monotonicMs();
    if (wasIdle && !this.share.isStopped()) this.check ??= this.wake();
    return this.check;
  };

  /** A check has passed, so calls need not wait. */
  open(): void {
    this.check = null;
  }

  /** For work that can wait: resolves at an idle share's next turn or call, and at once for any other. */
  async untilActive(): Promise<void> {
    if (this.isIdle && !this.share.isStopped())
      await new Promise<void>((resolve) => this.waitingForTurn.push(resolve));
  }

  releaseWaiting(): void {
    for (const resolve of this.waitingForTurn.splice(0)) resolve();
  }

  private async wake(): Promise<void> {
    if (await this.share.wake()) return;
    // A share that is withheld gets no further check, and the operations in flight on it have to end.
    if (this.share.isStopped()) this.env.runtime.scheduler.after(REJECT_MS, () => this.open());
    // No client takes this error as final. Its next attempt is denied, or goes to another node.
    const message = `share ${this.env.share} is not served by ${this.env.node}`;
    throw new HoldfastError(ErrorCode.LEASE_LOST, message, { next: "holdfast status", retryAfterMs: 100 });
  }
}
