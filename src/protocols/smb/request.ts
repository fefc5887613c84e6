import type { Ingress } from "../../access/exposure.js";
import type { Timer } from "../../runtime/api.js";
import type { v1 } from "../../wire/index.js";
import type { CallOptions, Cancellation } from "../caller.js";
import { creditChargeOf } from "./credits.js";
import { fileInformation } from "./file-information.js";
import type { Connection, Open, Session, Tree } from "./model.js";
import { Dialect } from "./wire/dialects.js";
import { SmbError } from "./wire/errors.js";
import {
  ALL_ONES,
  type Header,
  HEADER,
  type Packet,
  SMB2_FLAGS_RELATED_OPERATIONS,
  SMB2_FLAGS_REPLAY_OPERATION,
  SMB2_FLAGS_SIGNED,
} from "./wire/header.js";
import {
  STATUS_FILE_CLOSED,
  STATUS_INTERNAL_ERROR,
  STATUS_INVALID_DEVICE_REQUEST,
  STATUS_INVALID_PARAMETER,
  STATUS_NETWORK_NAME_DELETED,
  STATUS_SUCCESS,
  STATUS_USER_SESSION_DELETED,
} from "./wire/status.js";
import { fileTime } from "./wire/times.js";

/** What each request of a related compound inherits from the previous one (MS-SMB2 3.3.5.2.7.2). */
export interface CompoundState {
  session: Session | null;
  tree: Tree | null;
  fileId: Buffer | null;
  /** The status of a CREATE that has failed, which is why there is no `fileId`. */
  createStatus: number;
  /** What a CREATE has found, as long as only queries have followed it. */
  found: { readonly open: Open; readonly info: v1.IFileInfo } | null;
}

/** The body of a response, in pieces so that file data is not copied. */
export type Body = Buffer | readonly [Buffer, ...Uint8Array[]];

/** Returns the body of the response, or throws an SmbError or the file node's HoldfastError. */
export type Handler = (request: Request) => Promise<Body> | Body;

/** The interim response that a request may get. */
export interface Interim {
  readonly send: () => void;
  /** When it is sent at the latest, on the monotonic clock. */
  readonly lateMs: number;
  /** Sends it earlier, once the request waits for another client. */
  timer: Timer | null;
}

function mayNotGoAsync(): never {
  throw new SmbError(STATUS_INTERNAL_ERROR);
}

/** A request in flight (MS-SMB2 3.3.1.13). */
export class Request implements Cancellation {
  readonly header: Header;
  /** Begins with the header: offsets in the body count from there. */
  readonly message: Buffer;
  readonly body: Buffer;
  /** A handler sets it for a response that has a body although it is no success. */
  status: number = STATUS_SUCCESS;
  /** The response is signed: the request was, or it completes an authentication. */
  signed: boolean;
  /** Called when the response has been sent, with its bytes. */
  onResponse: ((response: readonly Uint8Array[]) => void) | null = null;
  /** Sends the interim response now, before an unbounded wait. Only the last request of a compound may (MS-SMB2 3.3.5.2.7). */
  goAsync: () => void = mayNotGoAsync;
  interim: Interim | null = null;
  /** Called when it begins to wait for another client. */
  onWait: (() => void) | undefined;
  /** It has had an interim response. */
  isAsync = false;
  cancelled = false;
  onCancel: (() => void) | null = null;
  /** Of this request: the channels of a session may come from different addresses. */
  readonly ingress: Ingress;

  constructor(
    readonly connection: Connection,
    packet: Packet,
    readonly compound: CompoundState,
    encrypted = false,
  ) {
    this.ingress = { address: connection.address, encrypted };
    this.header = packet.header;
    this.message = packet.bytes;
    this.body = packet.bytes.subarray(HEADER);
    this.signed = (packet.header.Flags & SMB2_FLAGS_SIGNED) !== 0;
  }

  get session(): Session {
    if (this.compound.session === null) throw new SmbError(STATUS_USER_SESSION_DELETED);
    return this.compound.session;
  }

  get tree(): Tree {
    if (this.compound.tree === null) throw new SmbError(STATUS_NETWORK_NAME_DELETED);
    return this.compound.tree;
  }

  get replay(): boolean {
    return this.isSmb3 && (this.header.Flags & SMB2_FLAGS_REPLAY_OPERATION) !== 0;
  }

  /** Replays, channel sequences and session binding are not part of SMB 2.x. */
  get isSmb3(): boolean {
    return this.connection.negotiated.dialect >= Dialect.SMB_3_0;
  }

  cancel(): void {
    if (this.cancelled) return;
    this.cancelled = true;
    this.onCancel?.();
  }

  /** Calls the file node as this session; rejects with its HoldfastError. SMB2_CANCEL ends a call that `waits`. */
  call(
    body: v1.IFileRequest,
    {
      once = false,
      waits = false,
      replay = this.replay,
    }: Pick<CallOptions, "once" | "waits" | "replay"> = {},
  ): Promise<v1.IFileResponse> {
    return this.session.caller.call(body, {
      channelSequence: this.isSmb3 ? this.header.ChannelSequence : 0,
      replay,
      once,
      waits,
      from: { address: this.connection.address, ingress: this.ingress, onWait: this.onWait },
      cancellation: waits ? this : undefined,
    });
  }

  /** The metadata of an open's file. */
  async info(open: Open): Promise<v1.IFileInfo> {
    const { found } = this.compound;
    if (found?.open === open) return found.info;
    return (await this.call({ stat: { handle: open.handle } })).stat?.info ?? {};
  }

  /** Runs what changes a file's data or size, and restores LastWriteTime if the client has set it on this open. */
  changeData<T>(open: Open, change: () => Promise<T>): Promise<T> {
    const { stickyWriteTime, handle } = open;
    if (stickyWriteTime === null) return change();
    return stickyWriteTime.across(change, {
      get: async () => fileTime(fileInformation(await this.info(open)).LastWriteTime),
      set: (modified) => this.call({ setInfo: { handle, basic: { modified } } }, { once: true }),
      onError: (error) =>
        this.connection.server.runtime.log.debug({ error: String(error) }, "SMB write time not kept"),
    });
  }

  /** MS-SMB2 3.3.5.2.5 */
  verifyCreditCharge(payloadBytes: number): void {
    const isSingleCredit = this.connection.negotiated.dialect === Dialect.SMB_2_0_2;
    if (creditChargeOf(payloadBytes) > (isSingleCredit ? 1 : Math.max(1, this.header.CreditCharge)))
      throw new SmbError(STATUS_INVALID_PARAMETER);
  }

  /** The open that a FileId names. In a related compound, all ones name that of the previous request. */
  open(fileId: Buffer): Open {
    const { compound } = this;
    const related =
      (this.header.Flags & SMB2_FLAGS_RELATED_OPERATIONS) !== 0 && fileId.readBigUInt64LE() === ALL_ONES;
    if (related && compound.createStatus !== STATUS_SUCCESS) throw new SmbError(compound.createStatus);
    const open = this.session.opens.get(related && compound.fileId !== null ? compound.fileId : fileId);
    if (open === undefined || open.tree !== this.tree) throw new SmbError(STATUS_FILE_CLOSED);
    compound.fileId = open.id;
    return open;
  }

  /** The same, for a request that a named pipe does not support. */
  file(fileId: Buffer): Open {
    const open = this.open(fileId);
    if (open.pipe !== null) throw new SmbError(STATUS_INVALID_DEVICE_REQUEST);
    return open;
  }
}
