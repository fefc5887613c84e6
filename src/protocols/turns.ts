import type { Scheduler } from "../runtime/api.js";

/** Requests of one connection that are begun before the event loop goes on to other things. */
export const REQUESTS_PER_TURN = 128;

/** Signing or encrypting this many bytes counts as one more request, which makes 2 MiB a turn. */
const BYTES_PER_REQUEST = 16 * 1024;

export function requestsFor(bytes: number): number {
  return Math.floor(bytes / BYTES_PER_REQUEST);
}

/**
 * Spreads the messages of a connection over turns of the event loop. A socket brings megabytes in one turn, and requests that
 * are rejected wait for nothing.
 */
export class Turns<Message> {
  /** No more should be read: what comes is only queued. */
  isWaiting = false;
  private readonly queue: Message[] = [];
  private begun = 0;

  constructor(
    private readonly scheduler: Pick<Scheduler, "soon">,
    /** Runs when `isWaiting` may have become false. */
    private readonly onTurn: () => void,
    /** Answers how many requests the message had. */
    private readonly serve: (message: Message) => number,
  ) {}

  take(message: Message): void {
    if (this.isWaiting) return void this.queue.push(message);
    this.begun += this.serve(message);
    if (this.begun < REQUESTS_PER_TURN) return;
    this.isWaiting = true;
    this.scheduler.soon(() => {
      this.isWaiting = false;
      this.begun = 0;
      for (const queued of this.queue.splice(0)) this.take(queued);
      this.onTurn();
    });
  }
}
