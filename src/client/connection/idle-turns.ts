import type { Scheduler, Timer } from "../../runtime/api.js";

/** So many idle sessions of a process look for a node at once. */
export const IDLE_SEARCHES_MAX = 32;

type Search = () => Promise<unknown>;

/** All sessions of a process have the same scheduler. */
const OF_PROCESS = new WeakMap<Scheduler, IdleTurns>();

/**
 * Lets the idle sessions of one process reconnect a few at a time. Thousands at once would hold the event loop until their attempts
 * time out, and until the other sessions take their nodes for silent.
 */
export class IdleTurns {
  readonly #waiting = new Set<Search>();
  #running = 0;

  static of(scheduler: Scheduler): IdleTurns {
    const turns = OF_PROCESS.get(scheduler) ?? new IdleTurns();
    OF_PROCESS.set(scheduler, turns);
    return turns;
  }

  /** Calls `search` now, or when its turn has come, unless it is cancelled before. */
  take(search: Search): Timer {
    this.#waiting.add(search);
    this.#next();
    return { cancel: () => void this.#waiting.delete(search) };
  }

  #next(): void {
    for (const search of this.#waiting) {
      if (this.#running === IDLE_SEARCHES_MAX) return;
      this.#waiting.delete(search);
      this.#running++;
      void search().finally(() => {
        this.#running--;
        this.#next();
      });
    }
  }
}
