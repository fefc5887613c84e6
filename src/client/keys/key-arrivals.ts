import type { Scheduler } from "../../runtime/api.js";
import { within } from "../../runtime/wait.js";

/** The claims that wait for a recalled key. */
export class KeyArrivals {
  readonly #waiters = new Map<string, Set<() => void>>();

  constructor(private readonly scheduler: Scheduler) {}

  /** Resolves after `ms`, or earlier if the key comes to this server. */
  async wait(key: string, ms: number): Promise<void> {
    const waiters = this.#waiters.get(key) ?? new Set();
    this.#waiters.set(key, waiters);
    let wake = () => {};
    await within(this.scheduler, ms, new Promise<void>((resolve) => waiters.add((wake = resolve))));
    waiters.delete(wake);
    if (waiters.size === 0) this.#waiters.delete(key);
  }

  arrived(key: string): void {
    for (const wake of this.#waiters.get(key) ?? []) wake();
  }
}
