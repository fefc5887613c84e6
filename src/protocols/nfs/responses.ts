/** Bounds the memory of responses that clients have not read. */
import type { Runtime, Timer } from "../../runtime/api.js";
import { limits } from "../../wire/limits.js";

/** Those of all connections of a node. */
export class UnreadResponses {
  bytes = 0;
  /** The connections that have some. The first is the one whose client has not read for longest. */
  readonly queues = new Set<ResponseQueue>();
}

/** Those of one connection, and the room that its requests have reserved for theirs. */
export class ResponseQueue {
  private reservedBytes = 0;
  private unreadBytes = 0;
  private progressMs = 0;
  private timer: Timer | null = null;
  private isEnded = false;
  private readonly waiting: { readonly bytes: number; readonly go: () => void }[] = [];

  constructor(
    private readonly runtime: Pick<Runtime, "clock" | "scheduler">,
    private readonly all: UnreadResponses,
    /** Has to reset the connection, and to call `end`. The client loses nothing: it repeats its requests. */
    private readonly cutOff: (reason: string) => void,
  ) {}

  /** Waits only for this connection's own responses, so neither another client nor a share that hangs can starve it. */
  reserve(bytes: number): Promise<void> | void {
    if (this.waiting.length === 0 && this.fits(bytes)) return void (this.reservedBytes += bytes);
    return new Promise((go) => {
      this.waiting.push({ bytes, go });
      this.admit();
    });
  }

  release(bytes: number): void {
    this.reservedBytes -= bytes;
    this.admit();
  }

  /** Counts a response until `sent`. */
  sending(bytes: number): void {
    if (this.unreadBytes === 0) this.progressMs = this.runtime.clock.monotonicMs();
    this.count(bytes);
    this.timer ??= this.watch();
    for (const oldest of this.all.queues) {
      if (this.all.bytes <= limits.nfsNodeUnreadBytesMax) break;
      oldest.cutOff("the node has too many responses that clients have not read");
    }
  }

  sent(bytes: number): void {
    this.progressMs = this.runtime.clock.monotonicMs();
    this.all.queues.delete(this);
    this.count(-bytes);
  }

  end(): void {
    this.count(-this.unreadBytes);
    this.isEnded = true;
    this.timer?.cancel();
  }

  private count(bytes: number): void {
    if (this.isEnded) return;
    this.unreadBytes += bytes;
    this.all.bytes += bytes;
    if (this.unreadBytes > 0) this.all.queues.add(this);
    else this.all.queues.delete(this);
  }

  private fits(bytes: number): boolean {
    // Slow links alone must not bring a node to the limit at which it resets connections.
    const bytesMax = this.all.bytes < limits.nfsNodeUnreadBytesMax / 2 ? limits.nfsResponseBytesMax : 0;
    return this.reservedBytes === 0 || this.reservedBytes + bytes <= bytesMax;
  }

  private admit(): void {
    for (let next = this.waiting[0]; next && this.fits(next.bytes); next = this.waiting[0]) {
      this.waiting.shift();
      this.reservedBytes += next.bytes;
      next.go();
    }
  }

  /** Requests that wait for room are in flight, and would keep the lease of a dead client until TCP gives up. */
  private watch(): Timer {
    const { clock, scheduler } = this.runtime;
    const leftMs = () => this.progressMs + limits.nfsUnreadMs - clock.monotonicMs();
    return scheduler.after(leftMs(), () => {
      this.timer = null;
      if (this.unreadBytes === 0) return;
      if (leftMs() > 0) this.timer = this.watch();
      else this.cutOff(`it has read no response for ${limits.nfsUnreadMs / 1000} s`);
    });
  }
}
