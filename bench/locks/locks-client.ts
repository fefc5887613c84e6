import { Client, credentials } from "@grpc/grpc-js";
import type { v1 } from "../../src/wire/index.js";
import { services } from "../../src/wire/services.js";

interface Calls {
  Acquire: [v1.IAcquireRequest, v1.AcquireReply];
  Renew: [v1.IRenewRequest, v1.RenewReply];
  Release: [v1.IReleaseRequest, v1.ReleaseReply];
}

/** The service `Locks` at one node, through grpc-js on a connection of its own, as etcd's clients have. */
export class LocksClient {
  readonly #client: Client;

  constructor(address: string) {
    const options = { "grpc.enable_http_proxy": 0, "grpc.use_local_subchannel_pool": 1 };
    this.#client = new Client(address, credentials.createInsecure(), options);
  }

  call<Name extends keyof Calls>(
    name: Name,
    request: Calls[Name][0],
    timeoutMs = 30_000,
  ): Promise<Calls[Name][1]> {
    const method = services.Locks[name];
    if (method === undefined) throw new Error(`Locks.${name} is not in the service table`);
    return new Promise((resolve, reject) => {
      this.#client.makeUnaryRequest(
        method.path,
        method.requestSerialize,
        method.responseDeserialize,
        request,
        { deadline: Date.now() + timeoutMs },
        (error, reply) => (error ? reject(error) : resolve(reply as Calls[Name][1])),
      );
    });
  }

  close(): void {
    this.#client.close();
  }
}
