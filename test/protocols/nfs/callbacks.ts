import { CallbackOp } from "../../../src/protocols/nfs/wire/opcodes.js";
import { accepted, endRecord, readCall } from "../../../src/protocols/nfs/wire/rpc.js";
import { NFS4_OK, Status } from "../../../src/protocols/nfs/wire/status.js";
import { XdrReader } from "../../../src/protocols/nfs/wire/xdr.js";

/** For CREATE_SESSION, and for BIND_CONN_TO_SESSION. */
export const WITH_BACK_CHANNEL = { flags: 3 };
export const FORE_OR_BOTH = 3;
/** Flags of SEQUENCE. */
export const STATE_REVOKED = 0x40;
export const PATH_DOWN = 0x200;
export const BACKCHANNEL_FAULT = 0x400;

/** A client's end of the back channel. Like Linux, it has one slot and keeps no reply. */
export class Callbacks {
  sequenceId = 0;
  /** False: the client does not know that delegation. */
  onRecall: (stateid: Buffer) => boolean = () => true;
  /** Changes a reply on its way. Null: it is lost. */
  alter: (reply: Buffer) => Buffer | null = (reply) => reply;
  readonly recalled: Buffer[] = [];
  readonly notified: string[] = [];

  serve(call: Buffer, send: (reply: Buffer) => void): void {
    const from = new XdrReader(call);
    const { xid } = readCall(from);
    const [, , , count] = [from.opaque(), from.u32(), from.u32(), from.u32(), from.u32()];
    const [sessionId, sequenceId] = [from.fixed(16), from.u32(), from.fixed(16)];
    const reply = accepted(xid, "SUCCESS");
    const isRetry = sequenceId === this.sequenceId;
    if (isRetry || sequenceId === this.sequenceId + 1) {
      this.sequenceId = sequenceId;
      const opcode = count > 1 ? from.u32() : null;
      const status = opcode === null ? NFS4_OK : isRetry ? Status.RETRY_UNCACHED_REP : this.run(opcode, from);
      reply.u32(status).string("").u32(count).u32(CallbackOp.CB_SEQUENCE).u32(NFS4_OK);
      reply.fixed(sessionId).u32(sequenceId).fixed(Buffer.alloc(12));
      if (opcode !== null) reply.u32(opcode).u32(status);
    } else
      reply
        .u32(Status.SEQ_MISORDERED)
        .string("")
        .u32(1)
        .u32(CallbackOp.CB_SEQUENCE)
        .u32(Status.SEQ_MISORDERED);
    const sent = this.alter(Buffer.concat(endRecord(reply)));
    if (sent !== null) send(sent);
  }

  private run(opcode: number, from: XdrReader): number {
    if (opcode === CallbackOp.CB_NOTIFY_LOCK) {
      const [, , owner] = [from.opaque(), from.u64(), from.opaque()];
      this.notified.push(owner.toString());
      return NFS4_OK;
    }
    const stateid = Buffer.from(from.fixed(16));
    if (!this.onRecall(stateid)) return Status.BADHANDLE;
    this.recalled.push(stateid);
    return NFS4_OK;
  }
}
