import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import type { Duplex } from "node:stream";
import type { MethodDefinition, ServiceDefinition } from "@grpc/grpc-js";
import { checkConfig } from "../../src/node/config.js";
import { writeMessage } from "../../src/rpc/messages.js";
import { Backlogs } from "../../src/rpc/server/backlog.js";
import { GrpcServer } from "../../src/rpc/server/server.js";
import { PREFACE } from "../../src/rpc/tcp-stream.js";
import { services } from "../../src/wire/services.js";
import { standardServices } from "../../src/wire/standard-services.js";
import { until } from "../until.js";

const MIB = 1024 * 1024;
const RESPONSE = Buffer.alloc(MIB);
const BOUNDS = { rpcUnreadBytesMax: 2 * MIB, rpcNodeUnreadBytesMax: 8 * MIB };
/** More than the bounds and the kernel's buffers hold. */
const REQUESTS = 64;

type Method = MethodDefinition<unknown, unknown>;
const definitions: ServiceDefinition[] = [
  ...Object.values(services),
  standardServices.health,
  ...standardServices.reflection,
];
const streams = definitions.flatMap((each) => Object.values(each)).filter((each) => each.responseStream);

describe("a client that reads no responses", () => {
  let backlogs: Backlogs;
  const endings: (() => unknown)[] = [];
  afterEach(async () => {
    for (const end of endings.splice(0).reverse()) await end();
    await until("nothing is counted any more", 30_000, () => backlogs.bytes === 0);
  });

  /** Serves the method with a handler that takes no care, and whose every response is large. */
  async function serve(method: Method, handle: (call: Duplex, respond: (error: null) => void) => void) {
    const members = [{ name: "n1", raftId: 1, grpc: "127.0.0.1:0", http: "127.0.0.1:0" }];
    const options = { connectionSilenceMsMax: 60_000 };
    const config = checkConfig({ name: "n1", cluster: { id: "c", members }, data: "d", options }, "/");
    backlogs = new Backlogs(BOUNDS);
    const server = new GrpcServer(config, undefined, backlogs);
    const definition = { Call: { ...method, responseSerialize: () => RESPONSE } };
    server.add({ name: "Test", definition, handlers: { Call: handle as never } });
    endings.push(() => server.close(0));
    return server.listen();
  }

  /** Each opens a call that is not read from. */
  const transports = {
    "HTTP/2": async (port: number, { path }: Method): Promise<Duplex> => {
      const session = connectHttp2(`http://127.0.0.1:${port}`).on("error", () => {});
      endings.push(() => session.destroy());
      const headers = { ":method": "POST", ":path": path, "content-type": "application/grpc" };
      return session.request(headers).on("error", () => {});
    },
    TCP: async (port: number, { path }: Method): Promise<Duplex> => {
      const socket = connect(port, "127.0.0.1").on("error", () => {});
      endings.push(() => socket.destroy());
      socket.write(PREFACE);
      await once(socket, "data");
      socket.pause();
      writeMessage(socket, Buffer.from(path));
      return socket;
    },
  };

  for (const method of streams)
    for (const [transport, open] of Object.entries(transports)) {
      if (transport === "TCP" && !method.requestStream) continue;

      it(`has ${method.path} reset over ${transport} when the node's bound is reached`, async () => {
        let [isReset, most] = [false, 0];
        const port = await serve(method, (call) => {
          call.on("cancelled", () => (isReset = true));
          for (let i = 0; i < REQUESTS; i++) {
            call.write({});
            most = Math.max(most, backlogs.bytes);
          }
        });
        const call = await open(port, method);
        writeMessage(call, Buffer.alloc(0));
        if (!method.requestStream) call.end();
        await until("the call is reset", 30_000, () => isReset);
        assert.ok(most > BOUNDS.rpcUnreadBytesMax && most <= BOUNDS.rpcNodeUnreadBytesMax, `${most} bytes`);
      });

      if (!method.requestStream) continue;
      it(`is not read from on ${method.path} over ${transport}, until it reads again`, async () => {
        let [taken, most] = [0, 0];
        const port = await serve(method, (call) =>
          call.on("data", () => {
            taken++;
            call.write({});
            // A handler's own flow control must not lift the bound.
            call.resume();
            most = Math.max(most, backlogs.bytes);
          }),
        );
        const call = await open(port, method);
        call.write(Buffer.alloc(5 * REQUESTS));
        await until("the backlog is full", 30_000, () => most >= BOUNDS.rpcUnreadBytesMax);
        assert.ok(taken < REQUESTS);
        call.resume();
        await until("all requests are served", 30_000, () => taken === REQUESTS);
        assert.ok(most < BOUNDS.rpcUnreadBytesMax + 2 * MIB, `${most} bytes`);
      });
    }

  it("loses its oldest unary calls when their responses reach the node's bound", async () => {
    const method = services.Coordinator["Query"] as Method;
    let [served, most] = [0, 0];
    const port = await serve(method, (_call, respond) => {
      respond(null);
      served++;
      most = Math.max(most, backlogs.bytes);
    });
    const reset: number[] = [];
    for (let i = 0; i < 10; i++) {
      const call = await transports["HTTP/2"](port, method);
      call.on("error", () => reset.push(i));
      call.end(Buffer.alloc(5));
      await until("it is served", 30_000, () => served > i);
    }
    await until("three are reset", 30_000, () => reset.length === 3);
    assert.deepEqual([reset.sort((a, b) => a - b), most <= BOUNDS.rpcNodeUnreadBytesMax], [[0, 1, 2], true]);
  });
});
