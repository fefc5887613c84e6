/** What waits for slow readers, for every call of every service and on both transports. No handler needs a bound of its own. */
import { limits } from "../../wire/limits.js";

/** What a waiting message costs besides its bytes, generously: it keeps a flood of tiny ones out of the heap. */
const MESSAGE_BYTES = 1024;

export type BacklogLimits = Readonly<Record<"rpcUnreadBytesMax" | "rpcNodeUnreadBytesMax", number>>;

/** The backlogs of all calls of a node. */
export class Backlogs {
  bytes = 0;
  /** The calls for which something waits. The first has read nothing for longest. */
  readonly waiting = new Set<Backlog>();

  constructor(readonly bounds: BacklogLimits = limits) {}

  /** Resets calls until the rest fits. */
  trim(): void {
    while (this.bytes > this.bounds.rpcNodeUnreadBytesMax) {
      const [stalest] = this.waiting;
      stalest?.close();
      stalest?.reset();
    }
  }
}

/** The encoded responses of one call that its transport has not sent yet. */
export class Backlog {
  private bytes = 0;
  private closed = false;

  /** `reset` ends the call at once, and drops what its transport holds. */
  constructor(
    private readonly all: Backlogs,
    readonly reset: () => void,
  ) {}

  /** True while no more requests should be read from the caller. */
  get isFull(): boolean {
    return this.bytes >= this.all.bounds.rpcUnreadBytesMax;
  }

  add(message: Buffer): void {
    if (this.closed) return;
    this.count(message.length + MESSAGE_BYTES);
    this.all.waiting.add(this);
    this.all.trim();
  }

  sent(message: Buffer): void {
    if (this.closed) return;
    this.count(-message.length - MESSAGE_BYTES);
    this.all.waiting.delete(this);
    if (this.bytes > 0) this.all.waiting.add(this);
  }

  /** The transport has closed, and holds nothing any more. */
  close(): void {
    this.closed = true;
    this.count(-this.bytes);
    this.all.waiting.delete(this);
  }

  private count(bytes: number): void {
    this.bytes += bytes;
    this.all.bytes += bytes;
  }
}
