/** The frames of a link: a type of one byte, a connection's number and a value of four bytes each, and for some a payload of that length. */
import type { Duplex } from "node:stream";
import type { Scheduler } from "../../../../runtime/api.js";

export const Frame = {
  /** The dialer's secret. The other end responds with an empty one once it believes that. */
  HELLO: 0,
  /** A new connection, with the facts of its client as JSON. */
  OPEN: 1,
  DATA: 2,
  END: 3,
  /** The value is the number of bytes that had arrived. */
  CLOSE: 4,
  /** So many more bytes may be sent. */
  CREDIT: 5,
  /** A handler has the request. In this frame and the next two, the value is its HTTP/2 stream, or zero. */
  TAKEN: 6,
  /** No handler gets the request. */
  SENT_BACK: 7,
  /** The response is incomplete, which Node's HTTP/2 client cannot tell after a reset with NO_ERROR. */
  ABORTED: 8,
  PING: 9,
  PONG: 10,
  /** The dialer should begin no request, and end the link after its last. */
  RETIRE: 11,
} as const;

export const PAYLOAD_MAX = 64 * 1024;
const HEAD = 9;
const SLAB = 256 * 1024;
const EMPTY = Buffer.alloc(0);

/** The frames of one turn of the event loop leave in one write, which is most of what a link saves. */
export class FrameWriter {
  #slab = EMPTY;
  #start = 0;
  #end = 0;
  #isDue = false;

  constructor(
    private readonly carrier: Duplex,
    private readonly scheduler: Scheduler,
  ) {}

  signal(type: number, id: number, value: number): void {
    this.#head(type, id, value, 0);
  }

  payload(type: number, id: number, bytes: Uint8Array): void {
    this.#head(type, id, bytes.length, bytes.length);
    this.#slab.set(bytes, this.#end);
    this.#end += bytes.length;
  }

  text(type: number, id: number, text: string, encoding: BufferEncoding, length: number): void {
    this.#head(type, id, length, length);
    this.#end += this.#slab.write(text, this.#end, length, encoding);
  }

  flush(): void {
    if (this.#end > this.#start && this.carrier.writable)
      this.carrier.write(this.#slab.subarray(this.#start, this.#end));
    this.#start = this.#end;
  }

  #head(type: number, id: number, value: number, more: number): void {
    if (this.#end + HEAD + more > this.#slab.length) {
      this.flush();
      this.#slab = Buffer.allocUnsafeSlow(SLAB);
      this.#start = this.#end = 0;
    }
    this.#slab[this.#end] = type;
    this.#slab.writeUInt32BE(id, this.#end + 1);
    this.#end = this.#slab.writeUInt32BE(value, this.#end + 5);
    if (this.#isDue) return;
    this.#isDue = true;
    this.scheduler.soon(this.#flushDue);
  }

  readonly #flushDue = (): void => {
    this.#isDue = false;
    this.flush();
  };
}

export class FrameReader {
  #rest: Buffer = EMPTY;

  constructor(private readonly onFrame: (type: number, id: number, value: number, payload: Buffer) => void) {}

  /** Returns false if these are no frames. */
  read(chunk: Buffer): boolean {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = 0;
    while (at + HEAD <= bytes.length) {
      const type = bytes[at] as number;
      const value = bytes.readUInt32BE(at + 5);
      const length = type <= Frame.DATA ? value : 0;
      if (length > PAYLOAD_MAX) return false;
      const end = at + HEAD + length;
      if (end > bytes.length) break;
      this.onFrame(type, bytes.readUInt32BE(at + 1), value, length ? bytes.subarray(at + HEAD, end) : EMPTY);
      at = end;
    }
    this.#rest = at === bytes.length ? EMPTY : bytes.subarray(at);
    return true;
  }
}
