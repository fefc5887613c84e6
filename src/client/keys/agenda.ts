import type { Scheduler, Timer } from "../../runtime/api.js";
import { Deadlines, type Timed } from "../../wire/deadlines.js";

/** The wall clock may jump, so no timer is longer than this. */
const LOOK_MS = 1_000;

/** Many deadlines behind one timer. An item is called at the earliest time for which it was scheduled, and has to see for itself what is due. */
export class Agenda<Item extends Timed> {
  #deadlines = new Deadlines<Item>();
  #timer: Timer | null = null;
  #wakesAtMs = Infinity;

  constructor(
    private readonly scheduler: Scheduler,
    private readonly nowMs: () => number,
    private readonly onDue: (item: Item) => void,
  ) {}

  schedule(item: Item, atMs: number): void {
    this.#deadlines.schedule(item, atMs);
    if (atMs < this.#wakesAtMs) this.#arm();
  }

  forget(item: Item): void {
    this.#deadlines.forget(item);
  }

  /** The items that were scheduled cannot be scheduled again. */
  clear(): void {
    this.#deadlines = new Deadlines();
    this.#arm();
  }

  #arm(): void {
    this.#timer?.cancel();
    const [nowMs, earliestMs] = [this.nowMs(), this.#deadlines.earliestMs()];
    const waitMs = Math.max(0, Math.min(Math.ceil(earliestMs - nowMs), LOOK_MS));
    this.#wakesAtMs = earliestMs === Infinity ? Infinity : nowMs + waitMs;
    this.#timer = earliestMs === Infinity ? null : this.scheduler.after(waitMs, this.#wake);
  }

  readonly #wake = (): void => {
    const nowMs = this.nowMs();
    const due: Item[] = [];
    for (let item = this.#deadlines.take(nowMs); item !== null; item = this.#deadlines.take(nowMs))
      due.push(item);
    this.#arm();
    for (const item of due) this.onDue(item);
  };
}
