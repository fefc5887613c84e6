import { limits } from "./limits.js";
import { sizeAtMost } from "./size-at-most.js";

/** What `RequestFlow` needs of a bidirectional call. */
export interface FlowingCall<Request, Reply> {
  on(event: "data", listener: (request: Request) => void): unknown;
  on(event: "end", listener: () => void): unknown;
  write(reply: Reply): unknown;
  pause(): unknown;
  resume(): unknown;
  end(): unknown;
}

/** A request that has no reply yet. */
export interface Pending<Request> {
  readonly request: Request;
  /** What it counts for while it is in flight. Zero: it is parked. */
  bytes: number;
}

/** Reads a stream's requests in their order, and stops while too many bytes are in flight. It ends the stream after the last reply. */
export class RequestFlow<Request extends object, Reply> {
  private bytes = 0;
  private parked = 0;
  private hasEnded = false;

  /** `begin` leads to one `reply`. `moreBytes`: what a request counts for besides its own size. */
  constructor(
    private readonly call: FlowingCall<Request, Reply>,
    begin: (pending: Pending<Request>) => void,
    moreBytes: (request: Request) => number = () => 0,
  ) {
    call.on("data", (request) => {
      const bytes =
        limits.callOverheadBytes + sizeAtMost(request, limits.streamBytesMax) + moreBytes(request);
      this.count(bytes);
      begin({ request, bytes });
    });
    call.on("end", () => {
      this.hasEnded = true;
      this.count(0);
    });
  }

  get parkedCount(): number {
    return this.parked;
  }

  /** The request waits for another client, or for a later request of this stream, so it must not hold up the reading. */
  park(pending: Pending<Request>): void {
    const { bytes } = pending;
    pending.bytes = 0;
    this.parked++;
    this.count(-bytes);
  }

  reply({ bytes }: Pending<Request>, reply: Reply): void {
    this.call.write(reply);
    if (bytes === 0) this.parked--;
    this.count(-bytes);
  }

  private count(bytes: number): void {
    const wasFull = this.bytes >= limits.streamBytesMax;
    this.bytes += bytes;
    const isFull = this.bytes >= limits.streamBytesMax;
    if (isFull && !wasFull) this.call.pause();
    else if (wasFull && !isFull) this.call.resume();
    if (this.hasEnded && this.bytes + this.parked === 0) this.call.end();
  }
}
