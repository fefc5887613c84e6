import { NOBODY } from "../../modes/rules.js";
import type { Timer } from "../../runtime/api.js";
import { within } from "../../runtime/wait.js";
import { limits } from "../../wire/limits.js";
import { doneWith } from "../../wire/piece.js";
import { Compound, type NfsServer, type Request } from "./compound.js";
import { Exports } from "./exports.js";
import { type Connection, Unanswered } from "./model.js";
import { processCompound } from "./process.js";
import { ResponseQueue } from "./responses.js";
import { MOUNT_PROGRAM, NFS_V4, NFS4_PROGRAM, NFSPROC4_COMPOUND, NFSPROC4_NULL } from "./wire/opcodes.js";
import {
  accepted,
  authError,
  beginRecord,
  CALL,
  type CallHeader,
  endRecord,
  isReply,
  readCall,
  RPC_VERSION,
  rpcMismatch,
} from "./wire/rpc.js";
import { BadXdr, XdrReader, type XdrWriter } from "./wire/xdr.js";
import { INSECURE_PORT } from "./mount-failures.js";

/** A socket, or its stand-in. */
export interface Transport {
  readonly localAddress?: string;
  /** Calls `onSent` later, when the kernel has taken the bytes or the socket has closed. */
  send(pieces: readonly Uint8Array[], onSent: () => void): void;
  setReading(reads: boolean): void;
  /** With a TCP reset: after an orderly close, Linux may wait 3 s before it connects again. */
  reset(): void;
}

/** All slots of a session, and a few requests outside it. */
const REQUESTS_IN_FLIGHT_MAX = limits.slotsPerSession + 8;

/** The RPC calls of one TCP connection. Its end changes no state: the client goes on with another. */
export class ServerConnection implements Connection {
  isEnded = false;
  readonly exports: Exports;
  readonly responses: ResponseQueue;
  private readonly queue: Buffer[] = [];
  private readonly onEnd: (() => void)[] = [];
  private readonly sessionTimer: Timer;
  /** The callbacks that wait for a reply, by xid. */
  private readonly callbacks = new Map<number, (reply: Buffer | null) => void>();
  private lastXid = 0;
  private requests = 0;
  private bytes = 0;
  private readAgainMs = -Infinity;
  private isRejected = false;

  constructor(
    private readonly server: NfsServer,
    private readonly transport: Transport,
    readonly address: string,
    readonly revision: number,
    readonly isPrivileged: boolean,
  ) {
    this.exports = new Exports(server, address);
    this.responses = new ResponseQueue(server.runtime, server.unread, (reason) => {
      server.runtime.log.warn({ address, reason }, "an NFS connection was reset");
      this.reset();
    });
    this.sessionTimer = server.runtime.scheduler.after(limits.nfsSessionWithinMs, () => this.reset());
  }

  get localAddress(): string {
    return this.transport.localAddress ?? "";
  }

  get heldUpMs(): number {
    return this.queue.length > 0 ? this.server.runtime.clock.monotonicMs() : this.readAgainMs;
  }

  bind(onEnd: () => void): void {
    this.sessionTimer.cancel();
    this.onEnd.push(onEnd);
  }

  async callBack(call: Uint8Array): Promise<Buffer | null> {
    if (this.isEnded) return null;
    const xid = (this.lastXid = (this.lastXid % 0xffff_ffff) + 1);
    const replied = new Promise<Buffer | null>((resolve) => this.callbacks.set(xid, resolve));
    this.send(beginRecord(xid, CALL).fixed(call));
    const reply = await within(this.server.runtime.scheduler, limits.nfsCallbackMs, replied);
    this.callbacks.delete(xid);
    return reply === "late" ? null : reply;
  }

  receive(record: Buffer): void {
    if (this.lastXid > 0 && isReply(record)) return this.callbacks.get(record.readUInt32BE())?.(record);
    this.queue.push(record);
    this.serve();
  }

  /** A request is in flight until its response is sent. So a client that sends too fast, or does not read, is not read either. */
  private serve(): void {
    while (!this.isEnded && this.hasRoom()) {
      const record = this.queue.shift();
      if (record === undefined) break;
      void this.run(record);
    }
    if (!this.isEnded) this.transport.setReading(this.queue.length === 0);
  }

  /** Ends the connection because of what the client has sent. */
  abort(thrown: unknown): void {
    const { address, server } = this;
    if (thrown instanceof BadXdr) this.noteRejection(thrown.message, "an NFS client was cut off");
    else if (!(thrown instanceof Unanswered))
      server.runtime.log.error({ address, error: (thrown as Error).stack }, "internal error");
    this.reset();
  }

  reset(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.sessionTimer.cancel();
    this.responses.end();
    this.transport.reset();
    for (const resolve of this.callbacks.values()) resolve(null);
    for (const listener of this.onEnd) listener();
  }

  private hasRoom(): boolean {
    return this.requests < REQUESTS_IN_FLIGHT_MAX && this.bytes < limits.nfsBytesInFlightMax;
  }

  private async run(record: Buffer): Promise<void> {
    this.requests += 1;
    this.bytes += record.length;
    const request = { bytes: record.length, reservedBytes: 0 };
    try {
      const args = new XdrReader(record);
      const call = readCall(args);
      let reply = this.replyBeforeCompound(call);
      if (reply === null) {
        const compound = new Compound(this.server, this, this.exports, call.credential ?? NOBODY, request);
        await processCompound(compound, args, (reply = accepted(call.xid, "SUCCESS")));
      }
      if (this.isEnded) return this.finish(request);
      this.send(reply, () => {
        doneWith(record);
        this.finish(request);
      });
    } catch (thrown) {
      this.abort(thrown);
      this.finish(request);
    }
  }

  private send(record: XdrWriter, onSent?: () => void): void {
    const { length } = record;
    this.transport.send(endRecord(record), () => {
      this.responses.sent(length);
      onSent?.();
    });
    this.responses.sending(length);
  }

  private finish(request: Request): void {
    this.responses.release(request.reservedBytes);
    this.requests -= 1;
    this.bytes -= request.bytes;
    // In the next turn of the event loop: requests that are rejected wait for nothing, and would keep it.
    if (this.queue.length === 0) return;
    const { clock, scheduler } = this.server.runtime;
    this.readAgainMs = clock.monotonicMs();
    scheduler.soon(() => this.serve());
  }

  /** Null: the call is a COMPOUND that may run. */
  private replyBeforeCompound(call: CallHeader): XdrWriter | null {
    const { xid, rpcVersion, program, version, procedure, credential } = call;
    if (rpcVersion !== RPC_VERSION) return rpcMismatch(xid);
    if (program !== NFS4_PROGRAM) {
      if (program === MOUNT_PROGRAM) this.noteMountFailure("it asks for the MOUNT protocol of NFS 3");
      return accepted(xid, "PROG_UNAVAIL");
    }
    if (version !== NFS_V4) {
      this.noteMountFailure(`it asks for NFS ${version}`);
      return accepted(xid, "PROG_MISMATCH").u32(NFS_V4).u32(NFS_V4);
    }
    if (credential === null) {
      this.noteMountFailure("it asks for a security flavor other than AUTH_SYS");
      return authError(xid, "AUTH_BADCRED");
    }
    if (procedure === NFSPROC4_NULL) return accepted(xid, "SUCCESS");
    if (procedure !== NFSPROC4_COMPOUND) return accepted(xid, "PROC_UNAVAIL");
    if (!this.exports.exist()) {
      this.noteRejection("no share is exported to this address", "an NFS client was refused");
      return authError(xid, "AUTH_TOOWEAK");
    }
    // Such a user could otherwise end the state of the host's own mounts, by naming their owner.
    if (!this.isPrivileged && !this.exports.exist(({ secure }) => !secure)) {
      this.noteMountFailure(INSECURE_PORT);
      return authError(xid, "AUTH_TOOWEAK");
    }
    return null;
  }

  private noteMountFailure(reason: string): void {
    this.server.mountFailures.note(this, this.exports, reason);
  }

  /** One line for a connection, however many requests it sends. */
  private noteRejection(reason: string, message: string): void {
    if (this.isRejected) return;
    this.isRejected = true;
    this.server.rejections.note({ protocol: "nfs", address: this.address, user: "", reason }, message);
  }
}
