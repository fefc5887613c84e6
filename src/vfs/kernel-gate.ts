import type { Scheduler } from "../runtime/api.js";

/** After how long an operation that others wait behind gives up its place. */
export interface Overdue {
  readonly scheduler: Scheduler;
  readonly afterMs: number;
}

/**
 * Lets few operations into the kernel at a time. What waits here can still be rejected when the node lease
 * expires; what is inside cannot be recalled. With `overdue`, operations on files that hang do not keep those
 * on other files out permanently.
 */
export class KernelGate {
  private inside = 0;
  /** A token for each operation that holds a place. */
  private readonly places = new Set<object>();
  private readonly waiting: (() => void)[] = [];
  private watching = false;

  constructor(
    private readonly insideMax: number,
    private readonly overdue?: Overdue,
  ) {}

  /** Runs `operation` when its turn comes. `admit` is asked at that moment and throws to turn it away. */
  async run<T>(admit: () => void, operation: () => Promise<T>): Promise<T> {
    const place = {};
    if (this.places.size < this.insideMax) this.take(place);
    else
      await new Promise<void>((resolve) => {
        this.waiting.push(() => {
          this.take(place);
          resolve();
        });
        this.watch();
      });
    try {
      admit();
      return await operation();
    } finally {
      this.inside -= 1;
      this.free(place);
    }
  }

  /** Operations inside, overdue ones included. */
  get busy(): number {
    return this.inside;
  }

  private take(place: object): void {
    this.inside += 1;
    this.places.add(place);
  }

  private free(place: object): void {
    if (this.places.delete(place)) this.waiting.shift()?.();
  }

  private watch(): void {
    if (this.overdue === undefined || this.watching || this.waiting.length === 0) return;
    this.watching = true;
    const present = [...this.places];
    this.overdue.scheduler.after(
      this.overdue.afterMs,
      () => {
        this.watching = false;
        for (const place of present) this.free(place);
        this.watch();
      },
      "routine",
    );
  }
}
