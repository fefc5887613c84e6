import type { IncomingHttpHeaders } from "node:http2";

/** The head of a relayed response, in either protocol. Names are in lower case. */
export interface ResponseHead {
  readonly status: number;
  values(name: string): string[];
  remove(name: string): void;
}

/** If it returns a promise, the client gets nothing until that has resolved, and 503 if it rejects. */
export type Review = (head: ResponseHead) => Promise<void> | undefined;

export class Http1Head implements ResponseHead {
  constructor(
    readonly status: number,
    public text: string,
  ) {}

  values(name: string): string[] {
    return this.text
      .split("\r\n")
      .flatMap((line) => (isOf(line, name) ? line.slice(name.length + 1).trim() : []));
  }

  remove(name: string): void {
    this.text = this.text
      .split("\r\n")
      .filter((line) => !isOf(line, name))
      .join("\r\n");
  }

  /** Puts this head in place of the one with which the bytes begin. */
  replaceIn(bytes: Buffer, original: string): Buffer {
    if (this.text === original) return bytes;
    return Buffer.concat([Buffer.from(this.text, "latin1"), bytes.subarray(original.length)]);
  }
}

const isOf = (line: string, name: string) =>
  line[name.length] === ":" && line.slice(0, name.length).toLowerCase() === name;

/** Changes the headers that it is given. */
export class Http2Head implements ResponseHead {
  readonly status: number;

  constructor(
    private readonly parsed: IncomingHttpHeaders,
    private readonly raw: string[],
  ) {
    this.status = Number(parsed[":status"]);
  }

  values(name: string): string[] {
    return this.raw.filter((_, i) => i % 2 === 1 && this.raw[i - 1] === name);
  }

  remove(name: string): void {
    Reflect.deleteProperty(this.parsed, name);
    for (let i = this.raw.length - 2; i >= 0; i -= 2) if (this.raw[i] === name) this.raw.splice(i, 2);
  }
}
