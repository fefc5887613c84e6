import type { Take } from "../../coordinator/api.js";
import type { v1 } from "../../wire/index.js";

interface Waiting {
  readonly sessionId: number;
  readonly wake: (result: v1.ICommandResult | null) => void;
}

/** Calls that the state has parked, waiting for the event that ends them. A call and its repeat may wait for the same. */
export class PendingCalls {
  private readonly waiting = new Map<number, Waiting[]>();

  /**
   * Resolves with the call's result, which `take` gets in order with the events; null if the event will not
   * come here and the call must be retried.
   */
  wait(pendingId: number, sessionId: number, take: Take): Promise<v1.ICommandResult | null> {
    return new Promise((resolve) => {
      const wake = (result: v1.ICommandResult | null): void => {
        if (result !== null && !result.error) take(result);
        resolve(result);
      };
      this.waiting.set(pendingId, [...(this.waiting.get(pendingId) ?? []), { sessionId, wake }]);
    });
  }

  /** Returns false when no call here waits for it. */
  done(pendingId: number, result: v1.ICommandResult): boolean {
    const waiting = this.waiting.get(pendingId) ?? [];
    this.waiting.delete(pendingId);
    for (const { wake } of waiting) wake(result);
    return waiting.length > 0;
  }

  /** The session has left this node, and its calls' events go elsewhere: they retry, and are rejected. */
  sessionLeft(sessionId: number): void {
    for (const [pendingId, waiting] of this.waiting)
      if (waiting.some((one) => one.sessionId === sessionId)) this.askAgain(pendingId, waiting);
  }

  /** Events were lost: all calls retry. */
  resync(): void {
    for (const [pendingId, waiting] of this.waiting) this.askAgain(pendingId, waiting);
  }

  private askAgain(pendingId: number, waiting: readonly Waiting[]): void {
    this.waiting.delete(pendingId);
    for (const { wake } of waiting) wake(null);
  }
}
