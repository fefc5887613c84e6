import { limits } from "../../wire/limits.js";
import type { Connection } from "./connection.js";
import { Status } from "./errors.js";
import { Command, Flag, HEADER, writeHeader } from "./header.js";
import { gap } from "./layout.js";
import type { Request } from "./request.js";
import type { Session } from "./session.js";
import { GMAC, signed } from "./signing.js";

interface Response {
  readonly request: Request;
  readonly status: number;
  readonly body: readonly Uint8Array[];
}

/** Collects the responses to one message, and sends them as a compound (MS-SMB2 3.3.4.1.3). */
export class Responder {
  private readonly ready: Response[] = [];
  private readyBytes = 0;

  constructor(
    private readonly connection: Connection,
    /** The session whose key encrypted the message; null: it was not encrypted. */
    private readonly sealer: Session | null,
  ) {}

  add(request: Request, body: readonly Uint8Array[]): void {
    // A frame holds 16 MiB, and what is unsent here does not count against the connection's room.
    if (this.readyBytes > limits.pieceBytesMax) this.flush();
    this.ready.push({ request, status: request.status, body });
    for (const piece of body) this.readyBytes += piece.length;
  }

  /** Sends the responses collected so far. */
  flush(): void {
    const responses = this.ready.splice(0);
    this.readyBytes = 0;
    if (responses.length === 0) return;
    const message = this.send(responses);
    for (const { request, status } of responses) {
      request.onAnswer?.(message);
      const { command } = request.header;
      // The client chooses the number, and must not get a metric series for each.
      const labels = {
        command: command > Command.OPLOCK_BREAK ? "unknown" : String(command),
        status: status.toString(16),
      };
      this.connection.server.runtime.meter.count("smb_requests_total", 1, labels);
    }
  }

  /**
   * Sends an interim response (MS-SMB2 3.3.4.2), in a message of its own: Linux discards a whole encrypted message that has
   * STATUS_PENDING in it, and would wait for the other responses for ever.
   */
  sendInterim(request: Request): void {
    if (request.isAsync) return;
    request.isAsync = true;
    this.flush();
    this.send([{ request, status: Status.PENDING, body: [errorResponse(this.connection)] }]);
  }

  private send(responses: readonly Response[]): Uint8Array[] {
    const message: Uint8Array[] = [];
    for (const [i, response] of responses.entries())
      message.push(...this.encode(response, i === 0, i === responses.length - 1));
    this.connection.send(this.sealer?.seals?.seal(message) ?? message);
    return message;
  }

  private encode({ request, status, body }: Response, isFirst: boolean, isLast: boolean): Uint8Array[] {
    const { connection } = this;
    const { header, chain, isAsync } = request;
    const length = HEADER + body.reduce((sum, piece) => sum + piece.length, 0);
    const padding = isLast ? 0 : gap(length);
    const isInterim = status === Status.PENDING;
    // An interim response has the MessageId of the final one, and GMAC must not sign two messages under one nonce. Otherwise it is
    // signed too: clients written in Go, such as rclone, demand it.
    const maySign = !isInterim || connection.terms.signing !== GMAC;
    // The flag is set even where there is no key, as for a deleted session: clients accept the error only so.
    const isSigned = this.sealer === null && request.signed && maySign;
    const flags =
      Flag.ANSWER |
      (header.flags & Flag.PRIORITY) |
      (isAsync ? Flag.ASYNC : 0) |
      (isFirst ? 0 : Flag.RELATED) |
      (isSigned ? Flag.SIGNED : 0);
    const first = writeHeader({
      command: header.command,
      creditCharge: header.creditCharge,
      credits: isAsync && !isInterim ? 0 : connection.credits.grant(header.credits),
      status,
      flags,
      next: isLast ? 0 : length + padding,
      messageId: header.messageId,
      sessionId: chain.session?.id ?? header.sessionId,
      // TreeId is the upper half of AsyncId.
      asyncId: isAsync ? header.messageId : BigInt(chain.tree?.id ?? header.treeId) << 32n,
    });
    const pieces: [Buffer, ...Uint8Array[]] = [first, ...body];
    if (padding > 0) pieces.push(Buffer.alloc(padding));
    const sign = chain.session?.signOf(connection);
    if (isSigned && sign)
      signed(pieces, sign, { messageId: header.messageId, command: header.command, flags });
    return pieces;
  }
}

/** The body of an SMB2 ERROR Response (MS-SMB2 2.2.2). */
export function errorResponse({ terms }: Connection, data: Buffer = Buffer.alloc(0)): Buffer {
  // With 3.1.1 the data stands in a list of error contexts, here of one.
  const wrapped = terms.hashed && data.length > 0;
  const head = Buffer.alloc(wrapped ? 16 : 8);
  head.writeUInt16LE(9);
  if (wrapped) {
    head.writeUInt8(1, 2);
    head.writeUInt32LE(data.length, 8);
  }
  head.writeUInt32LE(wrapped ? data.length + 8 : data.length, 4);
  return Buffer.concat([head, data.length === 0 ? Buffer.alloc(1) : data]);
}
