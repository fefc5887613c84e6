import type { Scheduler } from "../../runtime/api.js";
import { limits } from "../../wire/limits.js";
import { requestsFor, Turns } from "../turns.js";
import { SmbError } from "./wire/errors.js";
import { STATUS_CANCELLED } from "./wire/status.js";

interface Waiting {
  readonly bytes: number;
  readonly resolve: () => void;
  readonly cancel: () => void;
}

/** Bounds the memory that a connection's responses hold: requests for more data wait until the client has read some. */
export class Backpressure {
  private held = 0;
  private readonly queue: Waiting[] = [];
  /** Reads end together, and their responses are signed or encrypted on the event loop. */
  private readonly turns: Turns<() => number>;

  /** `unsent`: bytes of responses that the client has not read yet. */
  constructor(
    private readonly unsent: () => number,
    scheduler: Pick<Scheduler, "soon">,
  ) {
    this.turns = new Turns(
      scheduler,
      () => {},
      (respond) => respond(),
    );
  }

  /** Runs work whose response has up to `bytes`, once they fit. Large results are spread over turns of the event loop. */
  async reserve<T>(bytes: number, work: () => Promise<T>): Promise<T> {
    if (this.queue.length === 0 && this.fits(bytes)) this.held += bytes;
    else
      await new Promise<void>((resolve, reject) => {
        this.queue.push({ bytes, resolve, cancel: () => reject(new SmbError(STATUS_CANCELLED)) });
      });
    try {
      const result = await work();
      const weight = requestsFor(bytes);
      if (weight > 0)
        await new Promise<void>((resolve) =>
          this.turns.take(() => {
            resolve();
            return weight;
          }),
        );
      return result;
    } finally {
      this.held -= bytes;
      this.next();
    }
  }

  /** The client has read something. */
  next(): void {
    for (let [first] = this.queue; first !== undefined && this.fits(first.bytes); [first] = this.queue) {
      this.queue.shift();
      this.held += first.bytes;
      first.resolve();
    }
  }

  /** The connection has ended. */
  close(): void {
    for (const { cancel } of this.queue.splice(0)) cancel();
  }

  private fits(bytes: number): boolean {
    return this.held + this.unsent() + bytes <= limits.smbBytesUnderWayMax;
  }
}
