import type { Sender } from "../replica/index.js";
import type { Scheduler } from "../runtime/api.js";
import { FairQueue } from "../runtime/fair-queue.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { sizeAtMost } from "../wire/size-at-most.js";

/** After responses of this size, the event loop gets a turn. */
const SLICE_BYTES = 256 * 1024;
const GONE = errorDetail(ErrorCode.CANCELLED, "the caller has gone");

/**
 * Builds the responses to clients' queries. One read barrier releases many queries, and their responses would hold the event loop and
 * fill the heap together. So they are built a slice at a time, and the clients take turns.
 */
export class ReadTurns {
  readonly #waiting = new FairQueue<() => number>();
  #spentBytes = 0;

  constructor(private readonly scheduler: Scheduler) {}

  run(sender: Sender, respond: () => v1.IStateAnswer): Promise<v1.IStateAnswer> {
    return new Promise((resolve, reject) => {
      const build = () => {
        try {
          const response = sender.isGone ? { error: GONE } : respond();
          resolve(response);
          return this.#spend(limits.callOverheadBytes + sizeAtMost(response, SLICE_BYTES));
        } catch (error) {
          reject(error);
          return 0;
        }
      };
      if (this.#spentBytes < SLICE_BYTES) build();
      else this.#waiting.push(sender.client, build);
    });
  }

  #spend(bytes: number): number {
    this.#spentBytes += bytes;
    if (this.#spentBytes >= SLICE_BYTES) this.scheduler.soon(() => this.#nextSlice());
    return bytes;
  }

  #nextSlice(): void {
    this.#spentBytes = 0;
    while (this.#waiting.size > 0 && this.#spentBytes < SLICE_BYTES) this.#waiting.take((build) => build());
  }
}
