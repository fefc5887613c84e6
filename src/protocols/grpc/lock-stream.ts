import { setMaxListeners } from "node:events";
import type { ServerDuplexStream } from "@grpc/grpc-js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { toFailure } from "../../wire/grpc-errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { type Pending, RequestFlow } from "../../wire/request-flow.js";
import { acquire, type HolderCall, release, renew } from "./lock-holders.js";

type Call = ServerDuplexStream<v1.LocksRequest, v1.ILocksReply>;

/** Locks.Stream. Each handler proposes its command before it first waits, and that keeps the order of the calls. */
export class LockStream {
  private readonly flow: RequestFlow<v1.LocksRequest, v1.ILocksReply>;

  constructor(
    call: Call,
    private readonly caller: HolderCall,
  ) {
    // Each acquire that waits listens to it.
    setMaxListeners(0, caller.signal);
    this.flow = new RequestFlow<v1.LocksRequest, v1.ILocksReply>(call, (pending) => this.begin(pending));
  }

  private begin(pending: Pending<v1.LocksRequest>): void {
    const { request } = pending;
    const { id } = request;
    const onWait = () => {
      if (pending.bytes === 0) return;
      if (this.flow.parkedCount >= limits.waitersPerStreamMax) throw tooManyWaiters();
      this.flow.park(pending);
    };
    const respond = (reply: v1.ILocksReply) => this.flow.reply(pending, reply);
    const fail = (error: unknown) => respond({ id, failure: toFailure(error) });
    if (request.acquire)
      acquire(this.caller, request.acquire, onWait).then((reply) => respond({ id, acquire: reply }), fail);
    else if (request.renew)
      renew(this.caller, request.renew).then((reply) => respond({ id, renew: reply }), fail);
    else if (request.release)
      release(this.caller, request.release).then((reply) => respond({ id, release: reply }), fail);
    else fail(new HoldfastError(ErrorCode.INVALID_ARGUMENT, "the request has no acquire, renew or release"));
  }
}

function tooManyWaiters(): HoldfastError {
  const text = `at most ${limits.waitersPerStreamMax} acquires wait on one stream`;
  return new HoldfastError(ErrorCode.LIMIT_EXCEEDED, text, { next: "open another stream" });
}
