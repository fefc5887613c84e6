/** The standard `Response` of a call to an object. */
import { STATUS_CODES } from "node:http";
import type { Dispatcher } from "undici";

const BUFFERED_BYTES = 64 * 1024;
const WITHOUT_BODY = new Set([204, 205, 304]);

type Fields = Readonly<Record<string, string | string[] | undefined>>;

export function responseOf(
  body: Buffer | ReadableStream<Uint8Array>,
  status: number,
  fields: Fields,
): Response {
  const headers = Object.entries(fields).flatMap(([name, values]) =>
    [values ?? []].flat().map((value): [string, string] => [name, value]),
  );
  return new Response(WITHOUT_BODY.has(status) ? null : body, {
    status,
    statusText: STATUS_CODES[status] ?? "",
    headers,
  });
}

const utf8 = new TextDecoder();

/**
 * A response whose body has arrived. Making a real one with its stream costs more than the whole call, and most callers only read the
 * status and the text. So this makes the real one when anything else is used.
 */
class WholeResponse {
  #real: Response | null = null;
  #isRead = false;
  readonly #body: Buffer;
  readonly #status: number;
  readonly #fields: Fields;

  constructor(body: Buffer, status: number, fields: Fields) {
    this.#body = body;
    this.#status = status;
    this.#fields = fields;
  }

  get status(): number {
    return this.#status;
  }

  get ok(): boolean {
    return this.status < 300;
  }

  async text(): Promise<string> {
    if (this.#real !== null || this.#isRead) return this.#made().text();
    this.#isRead = true;
    return utf8.decode(this.#body);
  }

  async json(): Promise<unknown> {
    return JSON.parse(await this.text());
  }

  #made(): Response {
    if (this.#real !== null) return this.#real;
    this.#real = responseOf(this.#body, this.status, this.#fields);
    if (this.#isRead) void this.#real.text();
    return this.#real;
  }

  static {
    for (const name of Reflect.ownKeys(Response.prototype)) {
      if (Object.hasOwn(this.prototype, name) || name === Symbol.toStringTag) continue;
      Object.defineProperty(this.prototype, name, {
        get(this: WholeResponse): unknown {
          const value: unknown = Reflect.get(this.#made(), name);
          return typeof value === "function" ? value.bind(this.#made()) : value;
        },
      });
    }
    Object.setPrototypeOf(this.prototype, Response.prototype);
  }
}

export function wholeResponseOf(body: Buffer, status: number, fields: Fields): Response {
  return new WholeResponse(body, status, fields) as unknown as Response;
}

/** A body that is still coming. The object is held up while the caller does not read. */
export class ResponseStream {
  readonly readable: ReadableStream<Uint8Array>;
  #output!: ReadableStreamDefaultController<Uint8Array>;

  constructor(
    private readonly input: Dispatcher.DispatchController,
    begun: readonly Buffer[],
  ) {
    const source = {
      start: (output: ReadableStreamDefaultController<Uint8Array>) => void (this.#output = output),
      pull: () => input.resume(),
      cancel: () => input.abort(new Error("the caller has cancelled the body")),
    };
    this.readable = new ReadableStream(
      source,
      new ByteLengthQueuingStrategy({ highWaterMark: BUFFERED_BYTES }),
    );
    for (const chunk of begun) this.push(chunk);
  }

  push(chunk: Buffer): void {
    this.#output.enqueue(chunk);
    if ((this.#output.desiredSize ?? 0) <= 0) this.input.pause();
  }

  end(): void {
    this.#output.close();
  }

  fail(error: Error): void {
    this.#output.error(error);
  }
}
