import type { CallOrigin, FileChannel } from "../../filenode/api.js";
import { ErrorCode, type HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { type CallOptions, Caller } from "../caller.js";
import { digestOf, fileSessionIdOf, KEY_BYTES, keyOf } from "./ids.js";
import { type NfsParts, Unanswered } from "./model.js";
import { hasCode } from "./wire/status.js";

/** What EXCHANGE_ID has told of a host. */
export interface Host {
  readonly guid: Uint8Array;
  readonly name: string;
}

/** A client as one principal: a POSIX session of the file node. Most clients have one; its shares may name several. */
export class Account {
  /** Set while its session is being opened. */
  opening: Promise<void> | null = null;
  readonly origin: CallOrigin;
  readonly sessionId: number;
  private readonly channel: FileChannel;
  private readonly caller: Caller;
  private readonly handleSuffixes = new Map<string, Buffer>();
  private isLost = false;

  constructor(
    private readonly parts: NfsParts,
    { clientId, address }: { readonly clientId: bigint; readonly address: string },
    principal: string,
    /** The session is not served here any more. */
    private readonly onLost: (reason: string) => void,
    onRecall: (handleId: Uint8Array) => void,
  ) {
    this.sessionId = fileSessionIdOf(parts.clusterUid(), clientId, principal);
    this.origin = { address, ingress: { address, encrypted: false } };
    const peer = { principal, ...this.origin, protocol: "nfs", isFrontEnd: true, resumesById: true };
    this.channel = parts.node.connect(peer, ({ notice }) => {
      if (notice?.leaseBreak?.key) onRecall(notice.leaseBreak.key);
      if (notice?.closing || notice?.moveTo) this.lose(notice.closing || "its session has moved");
    });
    this.caller = new Caller(
      this.channel,
      parts.runtime,
      (error) => this.lostBy(error),
      0,
      (error, options) => this.rejectionOf(error, options),
    );
  }

  get isAttached(): boolean {
    return this.channel.session !== null;
  }

  /** Null before `open` or `resume`. */
  get host(): Host | null {
    const { session } = this.channel;
    return session && { guid: session.clientGuid ?? new Uint8Array(0), name: session.clientName ?? "" };
  }

  /** What `SessionTable` has left in the log; empty: nothing. */
  get clientRecord(): Uint8Array {
    return this.channel.session?.clientRecord ?? new Uint8Array(0);
  }

  /** Ends the session of the host's former boot, unless that has connected after `connectedBy`: then it is the later boot. */
  async open({ guid, name }: Host, connectedBy: number): Promise<void> {
    const open: v1.IOpenSessionRequest = {
      clientGuid: guid,
      clientName: name,
      sessionId: this.sessionId,
      timeoutMs: this.parts.stateMs,
      protocolVersion: 1,
      oneAddress: true,
      posix: true,
      connectedBy,
    };
    await this.attach({ open });
  }

  /** Brings the session to this node, unless its client has connected anywhere after `connectedBy`. False: there is none. */
  async resume(connectedBy: number): Promise<boolean> {
    const context = { sessionId: this.sessionId, protocolVersion: 1 };
    try {
      await this.attach({ resume: { context, connectedBy } });
      return true;
    } catch (thrown) {
      if (hasCode(thrown, ErrorCode.UNKNOWN_SESSION)) return false;
      throw thrown;
    }
  }

  private async attach(attach: v1.IAttachRequest): Promise<void> {
    try {
      await this.call({ attach });
    } catch (thrown) {
      throw hasCode(thrown, ErrorCode.PRECONDITION_FAILED)
        ? new Unanswered("the client has gone on elsewhere")
        : thrown;
    }
  }

  /** Rejects with the HoldfastError that is the outcome, or with Unanswered. */
  call(body: v1.IFileRequest, options?: CallOptions): Promise<v1.IFileResponse> {
    return this.caller.call(body, options);
  }

  private rejectionOf(error: HoldfastError, { cancellation }: CallOptions): Error {
    if (error.code === ErrorCode.CANCELLED && !cancellation?.cancelled)
      this.lose("its session was taken up on another connection");
    return this.isLost ? new Unanswered(error.message) : error;
  }

  /** The handle that a stateid names. The share is part of its id, so a stateid gives nothing under a filehandle of another share. */
  handleOf(share: string, open: number): { persistent: Buffer } {
    let suffix = this.handleSuffixes.get(share);
    if (suffix === undefined) {
      suffix = digestOf(limits.guidBytes - KEY_BYTES, this.sessionId, share);
      this.handleSuffixes.set(share, suffix);
    }
    const persistent = Buffer.allocUnsafe(limits.guidBytes);
    persistent.set(suffix, persistent.writeUIntBE(open, 0, KEY_BYTES));
    return { persistent };
  }

  /** The same at every node. Request ids begin again in a session that follows an expired one; its stateids must not. */
  newHandleId(share: string, { slot, sequence }: v1.IRequestId, ...kind: string[]): Buffer {
    return this.handleOf(
      share,
      keyOf(this.channel.session?.createdMs ?? 0, slot ?? 0, sequence ?? 0, ...kind),
    ).persistent;
  }

  /** The session stays, with its handles, for the next node. */
  release(): void {
    this.isLost = true;
    this.channel.close();
  }

  private lostBy(error: HoldfastError): void {
    const isAnswerToResume = error.code === ErrorCode.UNKNOWN_SESSION && this.channel.session === null;
    if (!isAnswerToResume) this.lose(error.message);
  }

  private lose(reason: string): void {
    if (this.isLost) return;
    this.release();
    this.onLost(reason);
  }
}
