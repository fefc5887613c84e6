import type { Holding } from "../holding.js";

/** One call for a lock. */
export interface LockWanted {
  readonly name: string;
  readonly shared: boolean;
  readonly waits: boolean;
  readonly timeoutMs: number;
  /** On the monotonic clock. */
  readonly untilMs: number;
  readonly signal: AbortSignal | undefined;
  readonly value: string;
  readonly watchdog: boolean;
}

/** A lock that was granted. */
export interface LockHeld {
  readonly token: number;
  readonly holding: Holding;
  /** The program may never release what it has lost, and the lock has to pass on all the same. */
  onLost(): void;
  /** Tells the cluster. Never rejects. */
  release(): Promise<void>;
}
