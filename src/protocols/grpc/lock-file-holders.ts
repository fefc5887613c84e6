// The Locks service below cluster version 14, and for the holders from that time. Such a holder is a session with one handle. Each
// call connects that session at the node that was asked, and disconnects it at its end, so the lock ends as that of any absent client.

import type { FileChannel, FileNode, PeerInfo } from "../../filenode/api.js";
import type { Runtime } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { FILE_PROTOCOL_VERSION } from "../../wire/file-protocol.js";
import { isUnavailable } from "../../wire/grpc-errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import {
  LOCKED_BYTE,
  LOCKS_DIRECTORY,
  checkedLockTimeout,
  holderIds,
  holderName,
  lockFilePath,
  lockOpen,
  validMsOf,
} from "../../wire/named-locks.js";

/** A call of the Locks service. */
export interface HolderCall {
  readonly node: FileNode;
  readonly peer: PeerInfo;
  /** Aborts when the caller has gone. */
  readonly signal: AbortSignal;
  readonly runtime: Pick<Runtime, "clock" | "scheduler">;
}

/** A repeat gets the stored response of the lock, and so its token. */
const LOCK_REQUEST = { slot: 0, sequence: 1 };

const { LOCK_NOT_GRANTED, NOT_READY, UNKNOWN_SESSION, OBJECT_NAME_NOT_FOUND } = ErrorCode;

export function acquire(call: HolderCall, request: v1.IAcquireRequest): Promise<v1.IAcquireReply> {
  return asHolder(call, request, async (holder) => {
    const timeoutMs = checkedLockTimeout(request.timeoutMs || limits.sessionTimeoutMsDefault, "timeout_ms");
    if (!(await holder.resume())) await holder.openSession(timeoutMs);
    const before = await holder.reconnect();
    try {
      const handle = before?.handle ?? (await holder.open(timeoutMs));
      return { token: await holder.lock(handle ?? null, request) };
    } catch (thrown) {
      const error = HoldfastError.from(thrown);
      // A late copy of the call must not take the lock from a holder that has got it.
      if (isUnavailable(error.code) || before?.locks?.length) throw error;
      // Only the end of the session makes the error definite.
      await holder.closeSession();
      if (error.code !== ErrorCode.DEADLINE_EXCEEDED && error.code !== LOCK_NOT_GRANTED) throw error;
      throw new HoldfastError(LOCK_NOT_GRANTED, `lock ${request.name} is held by another client`, {
        next: "holdfast locks shows the holder",
      });
    }
  });
}

/** Null: the holder has no lock on a file. */
export function renew(call: HolderCall, request: v1.IRenewRequest): Promise<v1.IRenewReply | null> {
  return asHolder(call, request, async (holder) => {
    const open = (await holder.resume()) ? await holder.reconnect() : null;
    return open?.locks?.length ? { validMs: Math.floor(validMsOf(open.timeoutMs ?? 0)) } : null;
  });
}

export function release(call: HolderCall, request: v1.IReleaseRequest): Promise<v1.IReleaseReply> {
  return asHolder(call, request, async (holder) => {
    if (await holder.resume()) await holder.closeSession();
    return {};
  });
}

/** What a repeat of the call itself, a transfer or a failover may cause. The caller gets them as UNAVAILABLE. */
const OVERTAKEN: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.CANCELLED,
  ErrorCode.STALE_EPOCH,
  ErrorCode.FILE_CLOSED,
  ErrorCode.OVERLOADED,
  UNKNOWN_SESSION,
]);

async function asHolder<Reply>(
  call: HolderCall,
  request: v1.IRenewRequest,
  work: (holder: Holder) => Promise<Reply>,
): Promise<Reply> {
  const holder = new Holder(call, request.name ?? "", request.holder ?? "");
  // The disconnect takes a waiter out of the queue.
  const disconnect = () => holder.channel.close();
  call.signal.addEventListener("abort", disconnect);
  try {
    return await work(holder);
  } catch (thrown) {
    const error = HoldfastError.from(thrown);
    throw OVERTAKEN.has(error.code) ? new HoldfastError(NOT_READY, error.message) : error;
  } finally {
    disconnect();
  }
}

class Holder {
  readonly channel: FileChannel;
  private readonly path: string;
  private readonly sessionId: number;
  private readonly clientGuid: Uint8Array;
  private readonly handleId: Uint8Array;
  private nextId = 1;

  constructor(
    { node, peer }: HolderCall,
    name: string,
    private readonly holder: string,
  ) {
    this.path = lockFilePath(name);
    const ids = holderIds(peer.principal, { name, holder });
    [this.sessionId, this.clientGuid, this.handleId] = [ids.sessionId, ids.clientGuid, ids.id];
    this.channel = node.connect({ ...peer, singleCalls: true, oneLock: true }, () => {});
  }

  /** False: it has no session. */
  async resume(): Promise<boolean> {
    const { sessionId, clientGuid } = this;
    const context = { sessionId, clientGuid, protocolVersion: FILE_PROTOCOL_VERSION };
    return (await this.unless(UNKNOWN_SESSION, { attach: { resume: { context } } })) !== null;
  }

  async openSession(timeoutMs: number): Promise<void> {
    const { sessionId, clientGuid } = this;
    const clientName = holderName(this.holder);
    const open = { sessionId, clientGuid, clientName, timeoutMs, oneAddress: true };
    const attach = { open: { ...open, protocolVersion: FILE_PROTOCOL_VERSION } };
    if ((await this.unless(ErrorCode.INVALID_ARGUMENT, { attach })) === null)
      throw new HoldfastError(NOT_READY, "a repeat of this call has opened its session");
  }

  async closeSession(): Promise<void> {
    await this.ask({ closeSession: {} });
  }

  /** Null: it has no handle. */
  async reconnect(): Promise<v1.IOpenReply | null> {
    const reconnect = { handleId: this.handleId, createGuid: this.handleId, persistent: true };
    return (await this.unless(OBJECT_NAME_NOT_FOUND, { reconnect }))?.open ?? null;
  }

  async open(timeoutMs: number): Promise<v1.IHandleId | null | undefined> {
    const share = (await this.ask({ ping: { lockShare: true } })).done?.lockShare ?? "";
    const { handleId } = this;
    const open = { ...lockOpen(share, this.path, true), handleId, createGuid: handleId, timeoutMs };
    const opened = await this.unless(ErrorCode.OBJECT_PATH_NOT_FOUND, { open });
    if (opened !== null) return opened.open?.handle;
    await this.unless(ErrorCode.OBJECT_NAME_COLLISION, { makeDirectory: { share, path: LOCKS_DIRECTORY } });
    return (await this.ask({ open })).open?.handle;
  }

  async lock(handle: v1.IHandleId | null, { shared, waitMs }: v1.IAcquireRequest): Promise<number> {
    const elements = [{ ...LOCKED_BYTE, exclusive: !shared, failImmediately: waitMs === 0 }];
    const request = {
      context: { request: LOCK_REQUEST },
      deadlineMs: waitMs ?? 0,
      lock: { handle, elements },
    };
    return (await this.ask(request)).lock?.revision ?? 0;
  }

  private async ask(request: v1.IFileRequest): Promise<v1.IFileResponse> {
    const response = await this.channel.call({ ...request, id: this.nextId++ });
    if (response.error) throw HoldfastError.fromDetail(response.error);
    return response;
  }

  private unless(code: ErrorCode, request: v1.IFileRequest): Promise<v1.IFileResponse | null> {
    return this.ask(request).catch((thrown: unknown) => {
      if (HoldfastError.from(thrown).code === code) return null;
      throw thrown;
    });
  }
}
