import assert from "node:assert/strict";
import { once } from "node:events";
import { compressionAlgorithms, Client, credentials, type ServerDuplexStream } from "@grpc/grpc-js";
import { checkConfig } from "../../src/node/config.js";
import { GrpcServer } from "../../src/rpc/server/server.js";
import { services } from "../../src/wire/services.js";

const bytes = (value: Buffer) => value;

describe("a fault of a handler", () => {
  // Whatever is in the way of it would have the process go on with a broken state.
  for (const packing of ["identity", "gzip"] as const)
    it(`reaches the process, whose end it is, and not the caller (${packing})`, async () => {
      const fault = new Error("a broken invariant");
      const member = { name: "n1", raftId: 1, grpc: "127.0.0.1:0", http: "127.0.0.1:0" };
      const server = new GrpcServer(
        checkConfig({ name: "n1", cluster: { id: "c", members: [member] }, data: "d" }, "/"),
      );
      const stream = (call: ServerDuplexStream<unknown, unknown>) =>
        call.on("data", () => {
          throw fault;
        });
      server.add({ name: "Coordinator", definition: services.Coordinator, handlers: { stream } });
      const client = new Client(`127.0.0.1:${await server.listen()}`, credentials.createInsecure(), {
        "grpc.default_compression_algorithm": compressionAlgorithms[packing],
      });
      const others = process.rawListeners("uncaughtException") as NodeJS.UncaughtExceptionListener[];
      process.removeAllListeners("uncaughtException");
      try {
        const call = client.makeBidiStreamRequest("/holdfast.v1.Coordinator/Stream", bytes, bytes);
        call.on("error", () => undefined);
        call.write(Buffer.alloc(0));
        assert.deepEqual(await once(process, "uncaughtException"), [fault, "uncaughtException"]);
      } finally {
        for (const listener of others) process.on("uncaughtException", listener);
        client.close();
        await server.close(0);
      }
    });
});
