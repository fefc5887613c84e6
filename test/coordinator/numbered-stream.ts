import type { Client, ClientDuplexStream, MethodDefinition, StatusObject } from "@grpc/grpc-js";

/** A client's end of Keys.Serve or Locks.Stream. `field` is the number that a reply repeats. */
export class NumberedStream<Request extends object, Reply extends object> {
  /** The replies that no request waits for. */
  readonly notices: Reply[] = [];
  readonly ended: Promise<StatusObject>;
  readonly call: ClientDuplexStream<Request, Reply>;
  readonly #waiting = new Map<number, (reply: Reply) => void>();

  constructor(
    client: Client,
    method: MethodDefinition<unknown, unknown> | undefined,
    private readonly field: keyof Request & keyof Reply,
    public lastNumber = 0,
  ) {
    const { path, requestSerialize, responseDeserialize } = method as MethodDefinition<Request, Reply>;
    this.call = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
    this.ended = new Promise((resolve) => this.call.on("status", resolve).on("error", () => {}));
    this.call.on("data", (reply: Reply) => {
      const number = reply[field] as number;
      const resolve = this.#waiting.get(number);
      this.#waiting.delete(number);
      if (resolve) resolve(reply);
      else this.notices.push(reply);
    });
  }

  /** Rejects with the stream's status if that ends first. */
  ask(request: Request, number = ++this.lastNumber): Promise<Reply> {
    this.call.write({ ...request, [this.field]: number });
    return new Promise((resolve, reject) => {
      this.#waiting.set(number, resolve);
      void this.ended.then(({ code, details }) => reject(Object.assign(new Error(details), { code })));
    });
  }
}
