import type { v1 } from "../../wire/index.js";

/** Reads and sets the LastWriteTime of one file. */
export interface WriteTime {
  get(): Promise<v1.IFileTime>;
  set(time: v1.IFileTime): Promise<unknown>;
  onError(error: unknown): void;
}

/**
 * Once a client has set or frozen LastWriteTime on an open, writes through that open leave it alone (MS-FSA: Open.UserSetModificationTime).
 * The storage stamps every write, so the time is restored. That takes a log entry, so overlapping writes do it once, after the last.
 */
export class StickyWriteTime {
  /** The time to restore. It is read again each time: other opens may change it. */
  private before: v1.IFileTime | null = null;
  private changing = 0;
  private queue: Promise<unknown> = Promise.resolve();
  private readonly inFlight = new Set<Promise<unknown>>();

  across<T>(change: () => Promise<T>, time: WriteTime): Promise<T> {
    const done = this.run(change, time).finally(() => this.inFlight.delete(done));
    this.inFlight.add(done);
    return done;
  }

  /** Sets another time, which writes in flight must not undo. */
  replace(time: v1.IFileTime, set: () => Promise<unknown>): Promise<void> {
    return this.enqueue(async () => {
      await set();
      if (this.before !== null) this.before = time;
    });
  }

  /** Resolves when the writes in flight have ended. */
  settled(): Promise<unknown> {
    return Promise.allSettled(this.inFlight);
  }

  private async run<T>(change: () => Promise<T>, time: WriteTime): Promise<T> {
    this.changing += 1;
    try {
      await this.enqueue(async () => {
        this.before ??= await time.get();
      });
      return await change();
    } finally {
      this.changing -= 1;
      await this.enqueue(() => this.restore(time));
    }
  }

  private async restore(time: WriteTime): Promise<void> {
    if (this.changing > 0 || this.before === null) return;
    try {
      await time.set(this.before);
      this.before = null;
    } catch (error) {
      // The client must get the result of its write. Its next write tries again.
      time.onError(error);
    }
  }

  private enqueue(step: () => Promise<void>): Promise<void> {
    const done = this.queue.then(step);
    this.queue = done.catch(() => undefined);
    return done;
  }
}
