import type { Scheduler } from "../../runtime/api.js";
import { limits } from "../../wire/limits.js";

interface Waiter {
  readonly steps: number;
  readonly go: () => void;
}

/**
 * Shares the event loop between NFS and the rest of a node. An operation that needs no I/O never yields by itself, and one request
 * can have thousands of them, while the node has to renew its lease. Beyond the steps of one turn, addresses take turns.
 */
export class Turns {
  private stepsLeft: number = limits.nfsStepsPerTurnMax;
  private readonly waiting = new Map<string, Waiter[]>();

  constructor(private readonly scheduler: Pick<Scheduler, "soon">) {}

  /** A step is an operation, a call of the file node, or about as much work. */
  take(address: string, steps = 1): Promise<void> | void {
    return this.stepsLeft > 0 ? this.spend(steps) : this.queueUp(address, steps);
  }

  private queueUp(address: string, steps: number): Promise<void> {
    return new Promise((go) => {
      const queue = this.waiting.get(address) ?? [];
      this.waiting.set(address, queue);
      queue.push({ steps, go });
    });
  }

  private spend(steps: number): void {
    this.stepsLeft -= Math.max(1, steps);
    // What is left at the end of a turn is kept for the next one, so few turns need a callback.
    if (this.stepsLeft <= 0) this.scheduler.soon(() => this.nextTurn());
  }

  private nextTurn(): void {
    this.stepsLeft = limits.nfsStepsPerTurnMax;
    // An address that is put back at the end comes round again in this loop.
    for (const [address, queue] of this.waiting) {
      if (this.stepsLeft <= 0) return;
      const { steps, go } = queue.shift() as Waiter;
      this.waiting.delete(address);
      if (queue.length > 0) this.waiting.set(address, queue);
      this.spend(steps);
      go();
    }
  }
}
