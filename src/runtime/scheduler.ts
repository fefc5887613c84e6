import type { Scheduler, Timer } from "./api.js";

/** A longer timer of Node fires at once. */
const LONGEST_MS = 2 ** 31 - 1;

/** What a timer of Node takes: none before now, and 24 days for whatever is longer. */
export const timerDelay = (delayMs: number): number => Math.min(Math.max(0, delayMs), LONGEST_MS);

const ROUND_MS = 100;
/** A timer may fire a little before its round time, and must not take that for the next. */
const SLACK_MS = 5;
/** By when they are due. */
const periodicTimers = new Map<number, Set<{ readonly run: () => void }>>();

/** Timers of the process. None keeps it alive: what must finish before exit is awaited by its owner. */
export const realScheduler: Scheduler = {
  after(delayMs, run, kind) {
    if (kind === "routine" && delayMs + SLACK_MS >= ROUND_MS) return atRoundTime(delayMs, run);
    const handle = setTimeout(run, timerDelay(delayMs));
    handle.unref();
    return new RealTimer(handle);
  },
  soon(run) {
    setImmediate(run);
  },
};

/**
 * Waking up costs an idle process more than what it then does. So a periodic timer runs at the next multiple of its delay, in tenths of a
 * second: together with the others, and about when those of other nodes do, whose messages come in the same waking.
 */
function atRoundTime(delayMs: number, run: () => void): Timer {
  const nowMs = performance.timeOrigin + performance.now();
  const periodMs = Math.floor((delayMs + SLACK_MS) / ROUND_MS) * ROUND_MS;
  const dueMs = (Math.floor((nowMs + SLACK_MS) / periodMs) + 1) * periodMs;
  const due = periodicTimers.get(dueMs) ?? new Set();
  if (!periodicTimers.has(dueMs)) {
    periodicTimers.set(dueMs, due);
    realScheduler.after(Math.ceil(dueMs - nowMs), () => {
      periodicTimers.delete(dueMs);
      for (const periodic of due) periodic.run();
    });
  }
  const timer = { run, cancel: (): void => void due.delete(timer) };
  due.add(timer);
  return timer;
}

class RealTimer implements Timer {
  readonly #handle: NodeJS.Timeout;
  constructor(handle: NodeJS.Timeout) {
    this.#handle = handle;
  }
  cancel(): void {
    clearTimeout(this.#handle);
  }
}
