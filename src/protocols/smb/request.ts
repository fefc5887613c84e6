import type { v1 } from "../../wire/index.js";
import type { CallOptions, Cancellation } from "../caller.js";
import type { Connection } from "./connection.js";
import { ALL_ONES, Command, Flag, type Header, HEADER, type Part } from "./header.js";
import { costOf } from "./credits.js";
import { Dialect } from "./dialects.js";
import type { Open } from "./opens.js";
import type { Session } from "./session.js";
import { SmbError, Status } from "./errors.js";
import type { Tree } from "./trees.js";

/** What the requests of one message hand on, each to the next. */
export interface Chain {
  session: Session | null;
  tree: Tree | null;
  /** The file that a request has named or opened. */
  file: Buffer | null;
  /** Why there is none, after a create that was refused. */
  refused: number;
}

/** The body of an answer, in pieces so that file data need not be copied. */
export type Body = Buffer | readonly [Buffer, ...Uint8Array[]];

/** A command: answers the body, or throws what it is refused with. */
export type Handler = (request: Request) => Promise<Body> | Body;

/** One request, after the checks that hold for all. */
export class Request implements Cancellation {
  readonly header: Header;
  /** From the header on: offsets in bodies count from there. */
  readonly message: Buffer;
  readonly body: Buffer;
  /** What the answer says where it is neither success nor an error. */
  status: number = Status.SUCCESS;
  /** The answer is signed: the request was, or it ends a logon. */
  signed: boolean;
  /** Runs when the answer has gone out, with its bytes. */
  onAnswer: ((answer: readonly Uint8Array[]) => void) | null = null;
  /** Sends the interim response at once, for a wait without end. Only the last request of a compound may (MS-SMB2 3.3.5.2.7). */
  pending: () => void = () => {
    throw new SmbError(Status.INTERNAL_ERROR);
  };
  /** It has had an interim response. */
  isAsync = false;
  cancelled = false;
  onCancel: (() => void) | null = null;

  constructor(
    readonly connection: Connection,
    part: Part,
    readonly chain: Chain,
  ) {
    this.header = part.header;
    this.message = part.bytes;
    this.body = part.bytes.subarray(HEADER);
    this.signed = (part.header.flags & Flag.SIGNED) !== 0;
  }

  get session(): Session {
    if (this.chain.session === null) throw new SmbError(Status.USER_SESSION_DELETED);
    return this.chain.session;
  }

  get tree(): Tree {
    if (this.chain.tree === null) throw new SmbError(Status.NETWORK_NAME_DELETED);
    return this.chain.tree;
  }

  get replay(): boolean {
    return this.isSmb3 && (this.header.flags & Flag.REPLAY) !== 0;
  }

  /** Replays, channel sequences and session binding are not part of SMB 2.x. */
  get isSmb3(): boolean {
    return this.connection.terms.dialect >= Dialect.SMB_3_0;
  }

  /** Ends what waits for others when the client gives the request up. */
  cancel(): void {
    if (this.cancelled) return;
    this.cancelled = true;
    this.onCancel?.();
  }

  /** Asks the file node, as this client; rejects with its HoldfastError. A call that waits ends when the client gives up. */
  ask(
    body: v1.IFileRequest,
    {
      once = false,
      waits = false,
      replay = this.replay,
    }: Pick<CallOptions, "once" | "waits" | "replay"> = {},
  ): Promise<v1.IFileResponse> {
    return this.session.caller.call(body, {
      channelSequence: this.isSmb3 ? this.header.channelSequence : 0,
      replay,
      once,
      waits,
      cancellation: waits ? this : undefined,
    });
  }

  /** Refuses a request whose credits do not pay for this many bytes. */
  pays(payload: number): void {
    const isSingleCredit = this.connection.terms.dialect === Dialect.SMB_2_0_2;
    if (costOf(payload) > (isSingleCredit ? 1 : Math.max(1, this.header.creditCharge)))
      throw new SmbError(Status.INVALID_PARAMETER);
  }

  /** What the client means by a file id: all ones stand for that of the request before. */
  open(id: Buffer): Open {
    const { chain } = this;
    const related = (this.header.flags & Flag.RELATED) !== 0 && id.readBigUInt64LE() === ALL_ONES;
    if (related && chain.refused !== 0) throw new SmbError(chain.refused);
    const named = related && chain.file !== null ? chain.file : id;
    const open = this.session.opens.get(named);
    if (open === undefined || open.tree !== this.tree) throw new SmbError(Status.FILE_CLOSED);
    chain.file = open.id;
    return open;
  }

  /** The same for what works on files and folders alone. */
  file(id: Buffer): Open {
    const open = this.open(id);
    if (open.pipe !== null) throw new SmbError(Status.INVALID_DEVICE_REQUEST);
    return open;
  }
}

/** Commands that need no tree; of the others a lease's acknowledgement needs none either. */
export const NEEDS_NO_TREE: ReadonlySet<number> = new Set([
  Command.NEGOTIATE,
  Command.SESSION_SETUP,
  Command.LOGOFF,
  Command.TREE_CONNECT,
  Command.ECHO,
  Command.OPLOCK_BREAK,
]);
