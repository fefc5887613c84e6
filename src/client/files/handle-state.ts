import type { Runtime } from "../../runtime/api.js";
import { v1 } from "../../wire/index.js";
import type { CallHandle, CallSpec, CallTaker, HandleStatus } from "../connection/call.js";
import type { FileLink } from "../connection/link.js";
import { LockLease } from "../connection/lock-lease.js";

/** The session in which a handle is. */
export interface HandleHome {
  readonly calls: CallTaker;
  readonly runtime: Runtime;
  /** The default of its calls. */
  readonly deadlineMs: number;
  /** False while as many calls wait for locks as a session may have. */
  readonly mayWait: boolean;
  /** What the latest attach said; null before the first. */
  readonly info: v1.ISessionInfo | null;
  call(spec: CallSpec): Promise<v1.IFileResponse>;
  /** The handle holds a lock, or is about to ask for one. */
  keepLocks(handle: HandleState): void;
  /** The program has closed the handle. */
  handleEnded(handle: HandleState): void;
}

/** What the library keeps of an open handle so that it can take it up again anywhere. */
export class HandleState implements CallHandle {
  /** Shared with every request that names the handle: a reconnect changes `volatile` in place. */
  readonly id: v1.IHandleId;
  readonly createGuid: Uint8Array;
  readonly share: string;
  readonly path: string;
  readonly kind: v1.HandleKind;
  lease: v1.ILeaseGrant | null;
  link: FileLink | null = null;
  inFlight = 0;
  status: HandleStatus = "open";
  lostBecause = "";
  readonly lockLease: LockLease;
  /** A close was asked for: its loss is then no news to the caller. */
  closing = false;
  /** Lock buckets in use, bit i-1 for index i, and the number that each will carry next (semantics.md B3). */
  readonly lockNumbers = new Uint8Array(LOCK_BUCKETS);
  readonly lockBusy: boolean[] = Array.from({ length: LOCK_BUCKETS }, () => false);

  constructor(
    opened: v1.IOpenReply,
    origin: {
      readonly share: string;
      readonly path: string;
      readonly createGuid: Uint8Array;
      readonly kind: v1.HandleKind;
    },
    public home: HandleHome,
  ) {
    this.id = {
      persistent: opened.handle?.persistent ?? new Uint8Array(0),
      volatile: opened.handle?.volatile ?? 0,
    };
    this.createGuid = origin.createGuid;
    this.share = origin.share;
    this.path = origin.path;
    this.kind = opened.kind ?? origin.kind;
    this.lease = opened.lease ?? null;
    this.lockLease = new LockLease(home.runtime.clock, `${this.share}:/${this.path}`, opened.timeoutMs ?? 0);
  }

  /** Plain handles die with their connection (semantics.md A2). */
  get outlivesConnection(): boolean {
    return this.kind !== v1.HandleKind.PLAIN;
  }

  /** The frame that takes it up on a new link (semantics.md A6): lease with its present state and epoch. */
  reconnectBody(): v1.IReconnectRequest {
    const body: v1.IReconnectRequest = {
      handleId: this.id.persistent ?? new Uint8Array(0),
      volatileId: this.id.volatile ?? 0,
      createGuid: this.createGuid,
      persistent: this.kind === v1.HandleKind.PERSISTENT,
      path: this.path,
    };
    if (this.lease?.key?.length)
      body.lease = {
        key: this.lease.key,
        state: this.lease.state ?? 0,
        epoch: this.lease.epoch ?? 0,
        version: 2,
      };
    return body;
  }

  /** The reconnect was answered. */
  reconnected(reply: v1.IOpenReply): void {
    this.id.volatile = reply.handle?.volatile ?? this.id.volatile ?? 0;
    const { lease } = reply;
    // A break that waits for its acknowledgement has the same epoch as the response, which has the state before it.
    if (lease && this.lease && !isLater(lease, this.lease))
      this.lease = { ...lease, state: (this.lease.state ?? 0) & (lease.state ?? 0) };
    else if (lease) this.lease = lease;
    if (this.status === "stale") this.status = "open";
  }

  leaseBroken(broken: v1.ILeaseBreak): void {
    this.lease = { ...this.lease, state: broken.breakTo ?? 0, epoch: broken.epoch ?? 0 };
  }

  /** A free lock bucket, marked busy, or null when all 64 are in use. */
  takeLockBucket(): { readonly index: number; readonly number: number } | null {
    const at = this.lockBusy.indexOf(false);
    if (at < 0) return null;
    this.lockBusy[at] = true;
    return { index: at + 1, number: this.lockNumbers[at] as number };
  }

  /**
   * The lock request in it was answered. After a success its next one is a new generation. After a rejection it is not:
   * the state may never have seen the request, and after fifteen such generations the sixteenth would carry the number
   * of the last success, be taken for its repeat and be answered with a lock that is not there.
   */
  freeLockBucket(index: number, succeeded: boolean): void {
    this.lockBusy[index - 1] = false;
    if (!succeeded) return;
    this.lockNumbers[index - 1] = ((this.lockNumbers[index - 1] as number) + 1) % LOCK_NUMBERS;
  }
}

/** Buckets of a handle and generations of a bucket (semantics.md B3). */
const LOCK_BUCKETS = 64;
const LOCK_NUMBERS = 16;

type WithEpoch = Pick<v1.ILeaseGrant, "epoch">;

/** Breaks and responses can overtake each other. The lease's epoch orders them; it has 16 bits and wraps. */
export function isLater(one: WithEpoch | null, other: WithEpoch): boolean {
  return one !== null && (((other.epoch ?? 0) - (one.epoch ?? 0)) & 0x8000) !== 0;
}
