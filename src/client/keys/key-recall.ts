import type { HoldfastError } from "../../wire/errors.js";
import type { Holding } from "../holding.js";

/** A call to let go of one key, or at `leave()` of all. It asks the work that runs to end. */
export class Recall {
  /** `waiting` for the work, `asking` the program's `onRecall`, or `sending` the hand-over. */
  stage: "waiting" | "asking" | "sending" | "over" = "waiting";
  /** When a transfer or a peer has last asked for the key. */
  askedAtMs = 0;
  #hasEarlierTasks = true;

  /** `earlier` and `earlierTasks` are the work that ran when it came. */
  constructor(
    readonly why: HoldfastError,
    private readonly earlier: Holding[],
    earlierTasks: Promise<unknown>,
  ) {
    void earlierTasks.then(() => (this.#hasEarlierTasks = false));
  }

  /** Separate from the constructor, since the program's listeners have to find the recall in place. */
  announce(): void {
    for (const holding of this.earlier.slice()) holding.recall(this.why);
  }

  /**
   * The library cannot tell a step of running work from new work. So it admits both while work from before the recall runs, and
   * neither afterwards: no step waits for its own caller, and new work cannot keep the key for ever.
   */
  get admitsSteps(): boolean {
    while (this.earlier.at(-1)?.isLive === false) this.earlier.pop();
    return this.earlier.length > 0 || this.#hasEarlierTasks;
  }
}
