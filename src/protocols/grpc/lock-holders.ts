// The Locks service. No node keeps anything of a holder between its calls.

import type { FileNode, PeerInfo } from "../../filenode/api.js";
import type { Runtime } from "../../runtime/api.js";
import { within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { retryable } from "../../wire/grpc-errors.js";
import type { v1 } from "../../wire/index.js";
import { LockObservation } from "../../wire/lock-observation.js";
import { type LockChannel, parseLockName, validMsOf } from "../../wire/named-locks.js";

/** A call of the Locks service. */
export interface HolderCall {
  readonly node: FileNode;
  readonly peer: PeerInfo;
  /** Aborts when the caller has gone. */
  readonly signal: AbortSignal;
  readonly runtime: Pick<Runtime, "clock" | "scheduler">;
}

/** A node renews a waiter at least this often, and so notices that it has no leader. */
const WAITER_RENEWAL_MS_MAX = 2_000;
const RENEWALS_PER_TIMEOUT = 3;

/** `onWait` is called before it waits for another holder, and may throw to prevent that. */
export async function acquire(
  call: HolderCall,
  request: v1.IAcquireRequest,
  onWait?: () => void,
): Promise<v1.IAcquireReply> {
  const waiter = new Waiter(call, request);
  try {
    return { token: await waiter.token(onWait).catch(asUnavailable) };
  } finally {
    waiter.close();
  }
}

export async function renew(call: HolderCall, request: v1.IRenewRequest): Promise<v1.IRenewReply> {
  parseLockName(request.name ?? "");
  const [status] = await onChannel(call, (channel) => channel.renew([request]));
  if (status?.expiring)
    throw new HoldfastError(ErrorCode.NOT_READY, `lock ${request.name} is about to expire`);
  if (!status?.token || (request.token && request.token !== status.token)) throw notHeld(request);
  return {
    validMs: Math.floor(validMsOf(status.timeoutMs ?? 0)),
    ...(status.recalled && { recalled: true }),
  };
}

export async function release(call: HolderCall, request: v1.IReleaseRequest): Promise<v1.IReleaseReply> {
  parseLockName(request.name ?? "");
  await onChannel(call, (channel) => channel.release(request));
  return {};
}

export async function* observe(
  call: HolderCall,
  { name }: v1.IObserveRequest,
): AsyncGenerator<v1.IObserveReply> {
  const observation = new LockObservation(call.runtime);
  const channel = call.node.locks.connect(call.peer, ({ view }) => view && observation.heard(view));
  call.signal.addEventListener("abort", () => observation.end());
  try {
    const look = () => channel.observe({ name: name ?? "" }).catch(asUnavailable);
    for await (const { token, value } of observation.changes(look))
      yield { token: token ?? 0, value: value ?? "" };
  } finally {
    channel.close();
  }
}

function notHeld({ name }: v1.IRenewRequest): HoldfastError {
  return new HoldfastError(ErrorCode.UNKNOWN_HANDLE, `this holder does not have lock ${name}`, {
    next: "stop, and acquire it again as a new holder",
  });
}

function onChannel<T>({ node, peer }: HolderCall, work: (channel: LockChannel) => Promise<T>): Promise<T> {
  const channel = node.locks.connect(peer, () => {});
  return work(channel)
    .catch(asUnavailable)
    .finally(() => channel.close());
}

function asUnavailable(thrown: unknown): never {
  throw retryable(thrown);
}

/** One Acquire. While it waits, this node renews its claim. */
class Waiter {
  private readonly channel: LockChannel;
  private notice: v1.ILockNotice | null = null;
  private wake = () => {};

  constructor(
    private readonly call: HolderCall,
    private readonly request: v1.IAcquireRequest,
  ) {
    this.channel = call.node.locks.connect(call.peer, (notice) => {
      if (!notice.holder) return;
      this.notice = notice;
      this.wake();
    });
  }

  async token(onWait?: () => void): Promise<number> {
    const { clock } = this.call.runtime;
    const { name = null, holder = null, timeoutMs = null, shared = null, waitMs } = this.request;
    const { value = null, endDigest = null } = this.request;
    const untilMs = clock.monotonicMs() + (waitMs ?? Infinity);
    for (;;) {
      // The last request does not wait, so the log decides between a grant and the end of the wait.
      const waits = clock.monotonicMs() < untilMs;
      this.notice = null;
      const status = await this.channel.acquire({ name, holder, timeoutMs, shared, value, endDigest, waits });
      if (status.waits) onWait?.();
      const token = status.waits ? await this.inQueue(status.timeoutMs ?? 0, untilMs) : status.token;
      if (token) return token;
      if (this.call.signal.aborted) throw new HoldfastError(ErrorCode.NOT_READY, "the caller has gone");
    }
  }

  close(): void {
    this.channel.close();
  }

  /** Zero: the wait is over without a grant, or the claim has lost its place. */
  private async inQueue(timeoutMs: number, untilMs: number): Promise<number> {
    const { signal, runtime } = this.call;
    const everyMs = Math.min(timeoutMs / RENEWALS_PER_TIMEOUT, WAITER_RENEWAL_MS_MAX);
    const ended = new Promise<number>((resolve) => {
      this.wake = () => resolve(this.notice?.token ?? 0);
      if (this.notice !== null || signal.aborted) this.wake();
    });
    signal.addEventListener("abort", this.wake);
    try {
      for (;;) {
        const leftMs = untilMs - runtime.clock.monotonicMs();
        if (leftMs <= 0) return 0;
        const token = await within(runtime.scheduler, Math.ceil(Math.min(everyMs, leftMs)), ended);
        if (token !== "late") return token;
        if (leftMs <= everyMs) continue;
        const [status] = await this.channel.renew([this.request]);
        if (!status?.waits) return status?.token ?? 0;
      }
    } finally {
      signal.removeEventListener("abort", this.wake);
    }
  }
}
