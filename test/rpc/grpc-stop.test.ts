import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as dial } from "node:net";
import { mock } from "node:test";
import {
  Client,
  credentials,
  type sendUnaryData,
  type ServerDuplexStream,
  type ServiceError,
  status,
} from "@grpc/grpc-js";
import { checkConfig } from "../../src/node/config.js";
import { GrpcServer } from "../../src/rpc/server/server.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { fromServiceError } from "../../src/wire/grpc-errors.js";
import type { v1 } from "../../src/wire/index.js";
import { services } from "../../src/wire/services.js";

const bytes = (value: Buffer) => value;

describe("a gRPC server that stops", () => {
  let server: GrpcServer;
  let client: Client;
  let port: number;
  /** What the running calls wait for. */
  let response: (() => void)[];
  let ended: string[];

  beforeEach(async () => {
    response = [];
    ended = [];
    const member = { name: "n1", raftId: 1, grpc: "localhost:0", http: "127.0.0.1:0" };
    // Nobody is given up for a response that comes late.
    const options = { connectionSilenceMsMax: 60_000 };
    server = new GrpcServer(
      checkConfig({ name: "n1", cluster: { id: "c", members: [member] }, data: "d", options }, "/"),
    );
    server.add({
      name: "Coordinator",
      definition: services.Coordinator,
      handlers: {
        execute: (_: unknown, done: sendUnaryData<v1.ICommandResult>) =>
          void response.push(() => done(null, {})),
        stream: (call: ServerDuplexStream<unknown, unknown>) => {
          call.write({});
          call.on("cancelled", () => ended.push("stream"));
        },
      },
    });
    port = await server.listen();
    client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  });
  afterEach(() => client.close());

  const execute = () =>
    new Promise<ServiceError | null>((resolve) =>
      client.makeUnaryRequest("/holdfast.v1.Coordinator/Execute", bytes, bytes, Buffer.alloc(0), resolve),
    );
  const running = async (count: number) => {
    while (response.length < count) await new Promise((resolve) => setImmediate(resolve));
  };

  it("waits for the answers of calls that run, for as long as it is told", async () => {
    mock.timers.enable({ apis: ["setTimeout"] });
    try {
      const calls = [execute(), execute()];
      await running(2);
      const closed = server.close(60_000);
      // In steps: who waits for less has a turn after each to cut the calls off.
      for (const ms of [59_000, 500, 499]) {
        mock.timers.tick(ms);
        await new Promise((resolve) => setImmediate(resolve));
      }
      for (const each of response) each();
      assert.deepEqual(await Promise.all(calls), [null, null]);
      await closed;
    } finally {
      mock.timers.reset();
    }
  });

  it("cuts off what does not answer in time", async () => {
    const call = execute();
    await running(1);
    await server.close(100);
    assert.equal((await call)?.code, status.UNAVAILABLE);
  });

  it("ends open streams, saying why, and hangs on none, nor on a connection that says nothing", async () => {
    const silent = dial(port, "127.0.0.1");
    await once(silent, "connect");
    const gone = once(silent, "close");
    silent.resume();
    const streams = ["/holdfast.v1.Coordinator/Stream", "/grpc.health.v1.Health/Watch"].map((path) => {
      const call = client.makeBidiStreamRequest(path, bytes, bytes);
      call.end(Buffer.alloc(0));
      const begun = once(call, "data");
      const error = new Promise<ServiceError>((resolve) => call.on("error", resolve));
      return { begun, error };
    });
    for (const { begun } of streams) await begun;
    // There is no call to wait for, and nobody waits out the time that calls would have.
    await server.close(3_600_000);
    for (const { error } of streams) {
      const typed = fromServiceError(await error);
      assert.deepEqual([typed.code, typed.message], [ErrorCode.STOPPING, "n1 is stopping"]);
    }
    assert.deepEqual(ended, ["stream"]);
    await gone;
  });

  it("has a call go on whose deadline is further away than a timer reaches", async () => {
    const days = async (count: number, path = "/holdfast.v1.Coordinator/Execute") => {
      const deadline = Date.now() + count * 86_400_000;
      return new Promise<ServiceError | null>((resolve) =>
        client.makeUnaryRequest(path, bytes, bytes, Buffer.alloc(0), { deadline }, resolve),
      );
    };
    const calls = [days(20), days(30), days(49), days(60), days(3_650)];
    await running(calls.length);
    // A deadline in the past would have ended them before the response of a later call.
    const last = execute();
    await running(calls.length + 1);
    for (const each of response.toReversed()) each();
    await last;
    assert.deepEqual(
      await Promise.all(calls),
      calls.map(() => null),
    );
    await server.close(0);
  });
});
