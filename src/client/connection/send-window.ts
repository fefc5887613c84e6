import { Fifo } from "../../runtime/fifo.js";
import { limits } from "../../wire/limits.js";

/** Bounds the bytes that a client has in flight. What does not fit waits here, where it costs a node nothing, in its order. */
export class SendWindow<Call> {
  #waiting = new Fifo<Call>();
  #bytes = 0;

  /** `send` returns the bytes that it has put in flight, which may be none. They have to be given back by `release`. */
  constructor(private readonly send: (call: Call) => number) {}

  add(call: Call): void {
    this.#waiting.push(call);
    this.release(0);
  }

  release(bytes: number): void {
    this.#bytes -= bytes;
    while (this.#waiting.size > 0 && this.#bytes < limits.sendWindowBytes) {
      const sent = this.send(this.#waiting.shift() as Call);
      this.#bytes += sent;
    }
  }

  /** Forgets what waits, and what is in flight. */
  clear(): void {
    this.#waiting = new Fifo();
    this.#bytes = 0;
  }
}
