import { type SessionId, writeSessionId } from "./ids.js";
import type { Connection } from "./model.js";
import { CallbackOp } from "./wire/opcodes.js";
import { AUTH_NONE, readReply, RPC_VERSION } from "./wire/rpc.js";
import { NFS4_OK, Status } from "./wire/status.js";
import { BadXdr, XdrReader, XdrWriter } from "./wire/xdr.js";

const CALLBACK_VERSION = 1;
const CB_COMPOUND = 1;
const SEQ4_STATUS_CB_PATH_DOWN_SESSION = 0x200;
const SEQ4_STATUS_BACKCHANNEL_FAULT = 0x400;
/** Callbacks for each commit, and so the number of sequence ids that the next node may have to try. */
const CHECKPOINT_EVERY = 64;

/** How a client wants to be called. */
export interface CallbackTarget {
  readonly program: number;
  readonly minorVersion: number;
  /** opaque_auth, encoded. */
  readonly credential: Buffer;
}

/**
 * The back channel of a session (RFC 8881, 2.10.3.1). It uses one slot, so callbacks go one after the other.
 *
 * The client keeps its session through a failover, and with it the sequence id of that slot. The log has only a checkpoint of
 * that id. The next node tries the ids from there on with empty callbacks: one that is out of order changes nothing at the
 * client. If none fits, the client is told to make a new session.
 */
export class BackChannel {
  private connection: Connection | null = null;
  /** The last one that the client has accepted, or a lower bound of it unless `isInStep`. */
  private sequenceId: number;
  private isFaulty = false;
  private last: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly session: SessionId,
    public target: CallbackTarget,
    private checkpoint = 0,
    private isInStep = true,
  ) {
    this.sequenceId = checkpoint;
  }

  static read(session: SessionId, from: XdrReader): BackChannel {
    const target = { program: from.u32(), minorVersion: from.u32(), credential: from.opaque() };
    return new BackChannel(session, target, from.u32(), false);
  }

  write(to: XdrWriter): void {
    const { program, minorVersion, credential } = this.target;
    to.u32(program).u32(minorVersion).opaque(credential).u32(this.checkpoint);
  }

  get isUp(): boolean {
    return !this.isFaulty && this.connection?.isEnded === false;
  }

  /** For SEQUENCE. Linux binds a new connection only when it is told so. */
  get statusFlags(): number {
    if (this.isFaulty) return SEQ4_STATUS_BACKCHANNEL_FAULT;
    return this.isUp ? 0 : SEQ4_STATUS_CB_PATH_DOWN_SESSION;
  }

  bind(connection: Connection): void {
    this.connection = connection;
  }

  /** Sends one operation, and resolves with true if the client has executed it. `record` commits the client's record. */
  call(operation: Buffer, record: () => Promise<void>): Promise<boolean> {
    const done = this.last.then(async () => {
      if (!this.isInStep) await this.findSequenceId();
      if (!this.isInStep || !this.isUp) return false;
      if ((this.sequenceId - this.checkpoint) >>> 0 >= CHECKPOINT_EVERY) {
        this.checkpoint = this.sequenceId;
        await record();
      }
      return (await this.send(this.sequenceId + 1, [operation])) === NFS4_OK;
    });
    this.last = done.catch(() => {});
    return done;
  }

  /** The first id that is not out of order is the client's last one, which it takes for a retry, or else the next. */
  private async findSequenceId(): Promise<void> {
    for (let ahead = 1; ahead <= CHECKPOINT_EVERY + 1; ahead++) {
      const status = await this.send(this.sequenceId + ahead, []);
      if (this.isInStep || status === null || status === Status.DELAY) return;
    }
    this.isFaulty = true;
  }

  /** Resolves with the status of the compound. Null: there is no reply, and the client has to bind a connection again. */
  private async send(sequenceId: number, operations: readonly Buffer[]): Promise<number | null> {
    const { connection } = this;
    if (connection === null || !this.isUp) return null;
    const reply = await connection.callBack(this.compoundOf(sequenceId >>> 0, operations));
    const result = reply && resultOf(reply);
    if (result === null && this.connection === connection) this.connection = null;
    this.isInStep = result?.isSequenced ?? false;
    if (this.isInStep) this.sequenceId = sequenceId >>> 0;
    return result?.status ?? null;
  }

  private compoundOf(sequenceId: number, operations: readonly Buffer[]): Buffer {
    const { program, minorVersion, credential } = this.target;
    const call = new XdrWriter().u32(RPC_VERSION).u32(program).u32(CALLBACK_VERSION).u32(CB_COMPOUND);
    call.fixed(credential).u32(AUTH_NONE).u32(0);
    // Neither a tag nor the callback ident of NFS 4.0.
    call.string("").u32(minorVersion).u32(0);
    call.u32(1 + operations.length).u32(CallbackOp.CB_SEQUENCE);
    // The first slot, which is the highest too. The reply need not be kept, and no call is referred to.
    writeSessionId(call, this.session).u32(sequenceId).u32(0).u32(0).bool(false).u32(0);
    for (const operation of operations) call.fixed(operation);
    return call.since(0);
  }
}

/** `isSequenced`: CB_SEQUENCE has succeeded. Null: the client has rejected the RPC, or its reply is malformed. */
function resultOf(reply: Buffer): { status: number; isSequenced: boolean } | null {
  const from = new XdrReader(reply);
  try {
    if (!readReply(from)) return null;
    const [status, , count] = [from.u32(), from.opaque(), from.u32()];
    return {
      status,
      isSequenced: count > 0 && from.u32() === CallbackOp.CB_SEQUENCE && from.u32() === NFS4_OK,
    };
  } catch (thrown) {
    if (thrown instanceof BadXdr) return null;
    throw thrown;
  }
}
