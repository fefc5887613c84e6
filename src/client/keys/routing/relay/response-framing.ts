/** Finds where an HTTP/1 response ends, by RFC 9112, 6.3. Its bytes are relayed as they are, so nothing else is parsed. */

const LENGTH = /\r\ncontent-length:[ \t]*(\d+)[ \t]*\r\n/i;
const CODING = /\r\ntransfer-encoding:/i;
const CHUNKED = /\r\ntransfer-encoding:[^\r]*\bchunked[ \t]*\r\n/i;
const CLOSE = /\r\nconnection:[^\r]*\bclose\b/i;
const KEEP_ALIVE = /\r\nconnection:[^\r]*\bkeep-alive\b/i;
const LF = 10;
/** Enough of a line for a chunk's size, and to tell an empty line. */
const LINE_MAX = 32;

export class ResponseFraming {
  /** The connection carries no further response. */
  readonly isLast: boolean;
  readonly endsWithConnection: boolean;
  #stage: "bytes" | "size" | "chunk" | "trailers" | "done" | "broken" = "bytes";
  #left = 0;
  #line = "";

  constructor(head: string, status: number, method: string) {
    if (method === "HEAD" || status === 204 || status === 304) this.#stage = "done";
    else if (!CODING.test(head)) this.#left = Number(LENGTH.exec(head)?.[1] ?? Infinity);
    else if (CHUNKED.test(head)) this.#stage = "size";
    else this.#left = Infinity;
    if (this.#stage === "bytes" && this.#left === 0) this.#stage = "done";
    this.endsWithConnection = this.#left === Infinity;
    this.isLast = this.endsWithConnection || CLOSE.test(head) || (head[7] === "0" && !KEEP_ALIVE.test(head));
  }

  get isDone(): boolean {
    return this.#stage === "done";
  }

  get isBroken(): boolean {
    return this.#stage === "broken";
  }

  /** Returns up to where these bytes belong to the response. */
  scan(bytes: Buffer, from: number): number {
    let at = from;
    while (at < bytes.length && !this.isDone && !this.isBroken)
      at =
        this.#stage === "bytes" || this.#stage === "chunk"
          ? this.#skip(bytes, at)
          : this.#readLine(bytes, at);
    return at;
  }

  #skip(bytes: Buffer, at: number): number {
    const length = Math.min(this.#left, bytes.length - at);
    this.#left -= length;
    if (this.#left === 0) this.#stage = this.#stage === "bytes" ? "done" : "size";
    return at + length;
  }

  #readLine(bytes: Buffer, at: number): number {
    const lineFeed = bytes.indexOf(LF, at);
    const end = lineFeed < 0 ? bytes.length : lineFeed;
    if (this.#line.length < LINE_MAX)
      this.#line += bytes.toString("latin1", at, Math.min(end, at + LINE_MAX));
    if (lineFeed < 0) return end;
    if (this.#stage === "size") {
      const size = Number.parseInt(this.#line, 16);
      // A line's end follows each chunk.
      this.#left = size + 2;
      this.#stage = size > 0 ? "chunk" : size === 0 ? "trailers" : "broken";
    } else if (this.#line.length <= 1) this.#stage = "done";
    this.#line = "";
    return end + 1;
  }
}
