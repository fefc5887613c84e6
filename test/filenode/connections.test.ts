import assert from "node:assert/strict";
import {
  Metadata,
  Server,
  ServerCredentials,
  type sendUnaryData,
  type ServerDuplexStream,
} from "@grpc/grpc-js";
import { FileServiceForwarder } from "../../src/protocols/grpc/forward.js";
import { GrpcHeartbeats } from "../../src/filenode/lease/grpc-heartbeat.js";
import { nullLog, realClock, realRandom, realScheduler, type Scheduler } from "../../src/runtime/index.js";
import { nullMeter } from "../../src/runtime/null.js";
import { noSecurity } from "../../src/wire/channels.js";
import type { v1 } from "../../src/wire/index.js";
import { services } from "../../src/wire/services.js";
import { freePort, until } from "../transport/fixtures.js";

type Beats = ServerDuplexStream<v1.IHeartbeatRequest, v1.IHeartbeatResponse>;

/** Answers heartbeats and calls that are passed on. */
async function serve(port: number): Promise<Server> {
  const server = new Server();
  server.addService(services.Coordinator, {
    heartbeat: (call: Beats) => {
      call.on("data", ({ sequence }: v1.HeartbeatRequest) => call.write({ sequence }));
      call.on("error", () => undefined);
    },
  });
  server.addService(services.FileService, {
    stat: (_: unknown, respond: sendUnaryData<v1.IStatReply>) => respond(null, {}),
  });
  await new Promise<void>((resolve, reject) =>
    server.bindAsync(`127.0.0.1:${port}`, ServerCredentials.createInsecure(), (error) =>
      error === null ? resolve() : reject(error),
    ),
  );
  return server;
}

/** So many dials fail while a coordinator or an owner is away: enough for a pause that grows to show. */
const FAILURES = 10;

describe("connections of a file node", () => {
  const runtime = {
    clock: realClock,
    scheduler: realScheduler,
    random: realRandom,
    log: nullLog,
    meter: nullMeter,
  };
  const proxies = ["http_proxy", "https_proxy", "grpc_proxy"];
  let port: number;
  let server: Server;
  let before: NodeJS.ProcessEnv;

  beforeEach(async () => {
    before = { ...process.env };
    // Nobody listens there: whoever asked this proxy would get nowhere.
    for (const name of proxies) process.env[name] = `http://127.0.0.1:${await freePort()}`;
    port = await freePort();
    server = await serve(port);
  });
  afterEach(() => {
    for (const name of proxies)
      if (before[name] === undefined) delete process.env[name];
      else process.env[name] = before[name];
    server.forceShutdown();
  });

  it("bring a coordinator the last heartbeat that it has missed, without waiting for the next", async () => {
    const heartbeats = new GrpcHeartbeats(runtime, noSecurity, { name: "n1", heartbeat: () => ({}) });
    const responded: unknown[] = [];
    heartbeats.onResponse((_, { sequence }) => responded.push(sequence));
    heartbeats.setCoordinators([{ name: "n2", address: `127.0.0.1:${port}` }]);
    try {
      for (const sequence of [1, 2]) heartbeats.send("n2", { node: "n1", sequence });
      await until("an answer", () => responded.length > 0);
      assert.deepEqual(responded, [2]);
    } finally {
      heartbeats.close();
    }
  });

  it("carry heartbeats past the proxies of the environment, and again as soon after the tenth failed dial as after the first", async () => {
    const pausesMs: number[] = [];
    const scheduler: Scheduler = {
      ...realScheduler,
      after: (ms, run) => {
        pausesMs.push(ms);
        return realScheduler.after(ms, run);
      },
    };
    const heartbeats = new GrpcHeartbeats({ ...runtime, scheduler }, noSecurity, {
      name: "n1",
      heartbeat: () => ({ coordinator: "n1" }),
    });
    let responses = 0;
    heartbeats.onResponse(() => responses++);
    heartbeats.setCoordinators([{ name: "n2", address: `localhost:${port}` }]);
    const beat = setInterval(() => heartbeats.send("n2", { node: "n1" }), 20);
    await until("an answer", () => responses > 0);
    let own = 0;
    heartbeats.onResponse((coordinator) => (coordinator === "n1" ? own++ : responses++));
    heartbeats.send("n1", { node: "n1" });
    await until("the coordinator in this process has answered", () => own === 1);
    server.forceShutdown();
    await until("some dials have failed", () => pausesMs.length > FAILURES);
    responses = 0;
    server = await serve(port);
    await until("an answer", () => responses > 0);
    assert.deepEqual([...new Set(pausesMs)], [pausesMs[0]]);
    clearInterval(beat);
    heartbeats.close();
  });

  it("pass calls on past those proxies, and to an owner that is back", async () => {
    const forwarder = new FileServiceForwarder("n1", noSecurity);
    const ask = () =>
      forwarder.forward(
        `localhost:${port}`,
        "Stat",
        {},
        { metadata: new Metadata(), getDeadline: () => Infinity, getPeer: () => "192.0.2.1:1" },
      );
    await ask();
    server.forceShutdown();
    for (let failed = 0; failed < FAILURES; failed++) await assert.rejects(ask());
    server = await serve(port);
    // Not rejected once: a call finds out for itself that the owner is back.
    await ask();
    forwarder.close();
  });
});
