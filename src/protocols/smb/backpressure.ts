import { limits } from "../../wire/limits.js";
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

  /** `unsent`: bytes of responses that the client has not read yet. */
  constructor(private readonly unsent: () => number) {}

  /** Runs work whose response has up to `bytes`, once they fit. */
  async reserve<T>(bytes: number, work: () => Promise<T>): Promise<T> {
    if (this.queue.length === 0 && this.fits(bytes)) this.held += bytes;
    else
      await new Promise<void>((resolve, reject) => {
        this.queue.push({ bytes, resolve, cancel: () => reject(new SmbError(STATUS_CANCELLED)) });
      });
    try {
      return await work();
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
