import type { Scheduler, Timer } from "./api.js";

const DONE = Promise.resolve();

/** Runs something at the end of what runs now, as `queueMicrotask` does, which makes a record for tracing each time. */
export function afterThis(run: () => void): void {
  void DONE.then(run);
}

/** Resolves when `scheduler.after` would run something. */
export function sleep(scheduler: Scheduler, ms: number, kind?: "routine"): Promise<void> {
  return new Promise((resolve) => scheduler.after(ms, resolve, kind));
}

/** Does `work` again and again, each time up to `ms` after it has ended. The returned function ends that. */
export function every(scheduler: Scheduler, ms: number, work: () => Promise<void> | void): () => void {
  let timer: Timer;
  let over = false;
  const next = (): void => {
    if (over) return;
    timer = scheduler.after(ms, run, "routine");
  };
  const run = (): void => {
    const working = work();
    if (working) void working.then(next);
    else next();
  };
  next();
  return () => {
    over = true;
    timer.cancel();
  };
}

/** What `wait` comes to, or "late" when that takes longer than `ms`. */
export async function within<T>(scheduler: Scheduler, ms: number, wait: Promise<T>): Promise<T | "late"> {
  let timer: Timer | undefined;
  const late = new Promise<"late">((resolve) => {
    timer = scheduler.after(ms, () => resolve("late"));
  });
  try {
    return await Promise.race([wait, late]);
  } finally {
    timer?.cancel();
  }
}

/** Those who wait for the next event of one kind, each for a time of its own. */
export class Waiters {
  readonly #all = new Set<() => void>();

  /** Resolves at the next `wake`, or after `ms`. */
  wait(scheduler: Scheduler, ms: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        timer.cancel();
        this.#all.delete(wake);
        resolve();
      };
      const timer = scheduler.after(ms, wake);
      this.#all.add(wake);
    });
  }

  wake(): void {
    for (const wake of this.#all) wake();
  }
}
