import { Duplex } from "node:stream";
import { Frame, type FrameWriter, PAYLOAD_MAX } from "./frames.js";

/** What one end may send before the other has read it. So a slow client holds up no other on its link. */
const WINDOW = 512 * 1024;

/** The property by which the socket of a forwarded request leads to its connection on the link. */
export const ON_LINK = Symbol("link");

type Done = (error?: Error | null) => void;
interface Write {
  chunk: Buffer | string;
  readonly encoding: BufferEncoding;
}

/** One connection on a link. At the owner, the program's own server gets it in the place of the client's socket. */
export class LinkSocket extends Duplex {
  bytesRead = 0;
  bytesWritten = 0;
  timeout = 0;
  /** Set if the other end has closed it, and not the link's failure: the bytes that had arrived there, modulo 2^32. */
  delivered: number | null = null;
  /** The other end has ended or closed it. */
  hasEnded = false;
  /** At the owner: it carries calls of `fetch`, whose sender reads only HTTP. */
  isCall = false;
  /** Gets the frames TAKEN, SENT_BACK and ABORTED. */
  onSignal: ((type: number, stream: number) => void) | null = null;
  #credit = WINDOW;
  #uncredited = 0;
  #blocked: { readonly writes: Write[]; readonly done: Done } | null = null;
  /** -1 until the first tick after the last activity, which may come at once. Infinity once the timeout was emitted. */
  #idleMs = -1;

  constructor(
    private readonly frames: FrameWriter,
    private readonly id: number,
    private readonly isAtOwner: boolean,
    private readonly onGone: () => void,
  ) {
    super({ decodeStrings: false });
  }

  signal(type: number, stream: number): void {
    if (!this.destroyed) this.frames.signal(type, this.id, stream);
  }

  receive(type: number, value: number, payload: Buffer): void {
    if (type === Frame.DATA) {
      this.bytesRead += value;
      this.#uncredited += value;
      this.#idleMs = -1;
      if (this.push(payload)) this._read();
    } else if (type === Frame.CREDIT) {
      this.#credit += value;
      this.#unblock();
    } else if (type === Frame.END) this.#end();
    else if (type === Frame.CLOSE) this.#closeByPeer(value);
    else this.onSignal?.(type, value);
  }

  /** Node's server sets and clears a timeout for each request. Counting the link's ticks costs less than a timer for that. */
  tick(ms: number): void {
    if (this.timeout === 0 || this.#idleMs === Infinity) return;
    this.#idleMs = this.#idleMs < 0 ? 0 : this.#idleMs + ms;
    if (this.#idleMs < this.timeout) return;
    this.#idleMs = Infinity;
    this.emit("timeout");
  }

  #end(): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    this.push(null);
  }

  /** What has arrived can still be read, unless a client has broken off. */
  #closeByPeer(delivered: number): void {
    this.delivered = delivered;
    if (this.readableLength === 0 && !this.hasEnded) return void this.destroy();
    if (this.readableEnded || (this.isAtOwner && !this.hasEnded)) return void this.destroy();
    this.once("end", () => this.destroy()).#end();
    this.#unblock();
  }

  #unblock(): void {
    const blocked = this.#blocked;
    this.#blocked = null;
    if (blocked !== null) this._writev(blocked.writes, blocked.done);
  }

  override _read(): void {
    if (this.#uncredited < WINDOW / 4) return;
    this.signal(Frame.CREDIT, this.#uncredited);
    this.#uncredited = 0;
  }

  override _write(chunk: Buffer | string, encoding: BufferEncoding, done: Done): void {
    this._writev([{ chunk, encoding }], done);
  }

  override _writev(writes: Write[], done: Done): void {
    if (this.delivered !== null) {
      if (this.isAtOwner) this.destroy();
      return done();
    }
    this.#idleMs = -1;
    for (let i = 0; i < writes.length; i++)
      if (!this.#send(writes[i] as Write)) return void (this.#blocked = { writes: writes.slice(i), done });
    done();
  }

  /** Returns false if the credit has run out. The write then has the rest. */
  #send(write: Write): boolean {
    const { chunk, encoding } = write;
    if (chunk.length === 0) return true;
    if (typeof chunk === "string" && (encoding === "latin1" || encoding === "utf8")) {
      const length = encoding === "latin1" ? chunk.length : Buffer.byteLength(chunk);
      if (length <= Math.min(this.#credit, PAYLOAD_MAX)) {
        this.frames.text(Frame.DATA, this.id, chunk, encoding, length);
        this.#count(length);
        return true;
      }
    }
    let rest = typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk;
    while (this.#credit > 0) {
      const length = Math.min(rest.length, this.#credit, PAYLOAD_MAX);
      this.frames.payload(Frame.DATA, this.id, length === rest.length ? rest : rest.subarray(0, length));
      this.#count(length);
      if (length === rest.length) return true;
      rest = rest.subarray(length);
    }
    write.chunk = rest;
    return false;
  }

  #count(bytes: number): void {
    this.#credit -= bytes;
    this.bytesWritten += bytes;
  }

  override _final(done: Done): void {
    this.signal(Frame.END, 0);
    done();
  }

  override _destroy(error: Error | null, done: Done): void {
    if (this.delivered === null) this.frames.signal(Frame.CLOSE, this.id, this.bytesRead >>> 0);
    this.onGone();
    this.#blocked?.done(error ?? new Error("the connection has closed"));
    this.#blocked = null;
    done(error);
  }

  // The rest is what servers and frameworks call on a socket of `node:net`.

  setTimeout(ms: number, listener?: () => void): this {
    this.timeout = ms;
    this.#idleMs = -1;
    if (listener) this[ms > 0 ? "once" : "off"]("timeout", listener);
    return this;
  }

  destroySoon(): void {
    if (this.writableFinished) this.destroy();
    else this.end().once("finish", () => this.destroy());
  }

  resetAndDestroy(): this {
    return this.destroy();
  }

  setNoDelay(): this {
    return this;
  }

  setKeepAlive(): this {
    return this;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}
