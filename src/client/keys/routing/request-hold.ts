import type { Scheduler, Timer } from "../../../runtime/api.js";
import type { Run } from "../key-tenure.js";
import type { Exchange } from "./exchange.js";

/**
 * Many handlers never end a response whose client has left, such as a stream of events. Once the application has dropped all
 * that could end it, the key is let go. Otherwise each such request would stay in memory until the key's next recall.
 */
const abandoned = new FinalizationRegistry<RequestHold>((hold) => hold.release());

/** Keeps a request's key until it is released, but after a recall only for the grace. */
class RequestHold {
  #grace: Timer | null = null;

  constructor(
    private readonly run: Run,
    /** Null once its connection needs no cut. */
    public exchange: Exchange | null,
    private readonly scheduler: Scheduler,
    private readonly graceMs: number,
  ) {
    run.onAbort = (isLost) => this.#onAbort(isLost);
    if (run.isAborted) this.#onAbort(run.holding.state === "lost");
  }

  #onAbort(isLost: boolean): void {
    if (isLost) this.exchange?.cut();
    this.#grace ??= this.scheduler.after(this.graceMs, () => {
      this.exchange?.cut();
      this.release();
    });
  }

  #isReleased = false;

  release(): void {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.#grace?.cancel();
    this.run.exit();
  }
}

const ignore = () => {};

/**
 * Holds the key until the application has ended the response, that is written or its client has left, and the handler has ended.
 * It is called when the handler has returned. A handler that is `pending` tells of its end by the function that this returns.
 */
export function holdKey(
  run: Run,
  exchange: Exchange,
  scheduler: Scheduler,
  graceMs: number,
  isPending: boolean,
): () => void {
  if (!isPending && exchange.isOver && exchange.isEnded) {
    run.exit();
    return ignore;
  }
  const hold = new RequestHold(run, exchange, scheduler, graceMs);
  let awaited = isPending ? 2 : 1;
  const done = () => {
    if (--awaited === 0) hold.release();
  };
  const over = () => {
    hold.exchange = null;
    if (exchange.isEnded) done();
    else exchange.whenEnded(done);
    if (awaited > 0) abandoned.register(done, hold);
  };
  exchange.watchOtherEnds();
  if (exchange.isOver) over();
  else exchange.whenOver(over);
  return done;
}
