/** examples/counter.py, alone under the conformance kit, and in one group with a server on objects. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, credentials } from "@grpc/grpc-js";
import {
  CommandRecorder,
  type FileServerCase,
  fileServerConformance,
  type RunningServer,
  type StopPoint,
} from "../../src/testing/index.js";
import { Prng } from "../../src/testing/sim/prng.js";
import type { v1 } from "../../src/wire/index.js";
import { services } from "../../src/wire/services.js";
import { NumberedStream } from "../coordinator/numbered-stream.js";
import { repeats, seedOr } from "../soak.js";
import { freePorts, TestCluster, until } from "./cluster.js";
import { hasPython, PYTHON, pythonStubs, root } from "./leader-programs.js";
import { Supervised } from "./supervised.js";
import { Way } from "./ways.js";

const WITHIN_MS = 90_000;
/** The cases mostly wait for leases. */
const CASES_AT_ONCE = 3;
const COUNTER = readFileSync(join(root, "examples/counter.py"), "utf8");

type Edit = readonly [from: string, to: string];

/** It stops once, and stays when it is declared down: what it does then is what the kit looks at. */
const STOP = `globals().pop("stops", None) and (setattr(sys, "exit", lambda _: time.sleep(999)), __import__("signal").pthread_kill(threading.get_ident(), 19))`;
const STOPS: Record<StopPoint, Edit> = {
  announced: ["reply = ask(update=", `${STOP}; reply = ask(update=`],
  performed: ["json.dumps(last))]))", `json.dumps(last))])); ${STOP}`],
};

const ON_OBJECTS = `
import { createServer } from "node:http";
import { connectKeys } from ${JSON.stringify(join(root, "dist/src/bundle/client.js"))};
const [server, port, nodes] = process.argv.slice(2);
const keys = connectKeys({ nodes: nodes.split(","), server, group: "mixed", address: "127.0.0.1:" + port, leaseMs: 2000 });
const parameter = (request, name) => new URL(request.url, "http://host").searchParams.get(name);
const counters = keys.objects((key) => ({
  async request(request, response) {
    const number = Number(parameter(request, "request"));
    const last = await key.update((entries) => {
      const before = entries.get("last") ?? { request: 0, value: 0 };
      return number > before.request ? entries.set("last", { request: number, value: before.value + 1 }).get("last") : before;
    });
    response.end(JSON.stringify(last));
  },
}));
const route = counters.route((request) => "mixed/" + parameter(request, "client"));
const call = (request, response) =>
  keys.fetch("mixed/" + parameter(request, "client"), request.url, { method: "POST" }).then(
    () => response.end("served"),
    (error) => response.end(error.codeName + " " + error.extras.owner?.grpcAddress));
createServer((request, response) => (request.method === "PUT" ? call : route)(request, response)).listen(port, "127.0.0.1");
await keys.register();
console.log("ready");`;

describe("a counter in Python on the service Keys", function () {
  this.timeout(400_000);
  let cluster: TestCluster;
  const running = new Set<Supervised>();
  let count = 0;

  before(async function () {
    if (!hasPython()) this.skip();
    cluster = await TestCluster.start();
    await pythonStubs(cluster.folder);
  });
  afterEach(async () => {
    for (const server of running) await server.kill();
    running.clear();
  });
  after(() => cluster?.destroy());

  async function supervise(source: string, args: readonly string[], nodes: string): Promise<Supervised> {
    const isPython = source !== ON_OBJECTS;
    const file = join(cluster.folder, `server-${count++}.${isPython ? "py" : "mjs"}`);
    writeFileSync(file, source);
    const variables = [`PYTHONPATH=${join(cluster.folder, "stubs")}`, `HOLDFAST_ENDPOINTS=${nodes}`];
    const command = [...variables, isPython ? PYTHON : process.execPath, file, ...args];
    const server = new Supervised(1, () => command, "env");
    running.add(server);
    await server.ready();
    return server;
  }

  function python(group: string, name: string, port: number, nodes: string, more: readonly Edit[] = []) {
    const edits: Edit[] = [
      ['group="counters"', `group="${group}"`],
      ['f"counters/', `f"${group}/`],
      [
        "lease_ms=5000)",
        "lease_ms=2000); stops = True; http.server.HTTPServer.handle_error = http.server.BaseHTTPRequestHandler.log_message = lambda *_: None",
      ],
      ["until_ms = max(", 'until_ms or reply.renew.until_ms and print("ready", flush=True); until_ms = max('],
      ...more,
    ];
    const edited = edits.reduce((text, [from, to]) => {
      assert.ok(text.includes(from), `the example no longer has: ${from}`);
      return text.replace(from, to);
    }, COUNTER);
    return supervise(edited, [name, String(port)], nodes);
  }

  async function add(
    port: number,
    client: string,
    request: number,
    init: RequestInit,
  ): Promise<number | null> {
    try {
      const url = `http://127.0.0.1:${port}/add?client=${client}&request=${request}`;
      const response = await fetch(url, { method: "POST", ...init });
      if (response.ok) return ((await response.json()) as { value: number }).value;
    } catch {
      // It is gone, or silent.
    }
    return sleep(100, null);
  }

  async function storedValue(key: string): Promise<number> {
    const client = new Client(cluster.node("n1").grpc, credentials.createInsecure(), {
      "grpc.enable_http_proxy": 0,
    });
    const stream = new NumberedStream<v1.ICoordinatorRequest, v1.CoordinatorResponse>(
      client,
      services.Coordinator["Stream"],
      "id",
    );
    try {
      const { answer } = await stream.ask({ query: { key, entries: {} } });
      return (JSON.parse(Buffer.from(answer?.entries?.[0]?.value ?? []).toString()) as { value: number })
        .value;
    } finally {
      stream.call.cancel();
      client.close();
    }
  }

  async function runCase({ run, needs }: FileServerCase, edits: readonly Edit[] = []): Promise<void> {
    const group = `kit${count++}`;
    const recorder = needs === "resendCommands" ? await CommandRecorder.start(cluster.node("n1").grpc) : null;
    const servers: Supervised[] = [];
    const start = async (name: string, _: number, stopAt: StopPoint | null): Promise<RunningServer> => {
      const [port = 0] = await freePorts(1);
      const all = stopAt === null ? edits : [...edits, STOPS[stopAt]];
      const server = await python(
        group,
        `${group}-${name}`,
        port,
        recorder?.address ?? cluster.endpoints,
        all,
      );
      servers.push(server);
      return {
        add: (request, waitMs) =>
          add(port, "c", request, { redirect: "manual", signal: AbortSignal.timeout(waitMs) }),
        kill: () => server.kill(),
        stopped: () => server.stopped(),
        resume: () => server.resume(),
      };
    };
    try {
      await run({
        start,
        stored: () => storedValue(`${group}/c`),
        resendCommands: async () =>
          assert.ok(((await recorder?.resend()) ?? 0) >= 6, "too few were recorded"),
        transfer: async (from, to) =>
          (await cluster.cli("transfer", "--node", `${group}-${from}`, "--to", `${group}-${to}`)).code === 0,
      });
    } finally {
      recorder?.close();
      for (const server of servers) await server.kill();
    }
  }

  it("has at most 50 lines", () => assert.ok(COUNTER.trimEnd().split("\n").length <= 50));

  it("passes the conformance kit, which finds it out without its look at the lease", async () => {
    const stale = fileServerConformance.find(({ name }) => name.includes("epoch is over")) ?? assert.fail();
    const careless: Edit = [" and time.monotonic() * 1000 < until_ms", ""];
    const due = [
      ...fileServerConformance.map((each) => () => runCase(each)),
      () => assert.rejects(runCase(stale, [careless]), /the owner of an earlier epoch answered/),
    ];
    const lane = async () => {
      for (let next = due.pop(); next !== undefined; next = due.pop()) await cluster.undisturbed(next);
    };
    const lanes = await Promise.allSettled(Array.from({ length: CASES_AT_ONCE }, lane));
    for (const each of lanes) if (each.status === "rejected") throw each.reason;
  });

  it("keeps its incarnation behind a single address, when its connection goes silent", async () => {
    const way = await Way.to(cluster.endpoints.split(","));
    try {
      const [port = 0] = await freePorts(1);
      const server = await python("single", "single", port, `127.0.0.1:${way.port}`, [
        ["lease_ms=2000", "lease_ms=10000"],
      ]);
      const { pid } = server;
      for (const request of [1, 2]) {
        assert.equal(await until("it counts", WITHIN_MS, () => add(port, "c", request, {})), request);
        way.silence();
      }
      assert.equal(server.pid, pid);
    } finally {
      way.close();
    }
  });

  it("shares a group with a server on objects, through kills and transfers", async () => {
    const random = Prng.fromSeed(seedOr(1));
    const [ofPython = 0, ofObjects = 0] = await freePorts(2);
    const starts = {
      python: () => python("mixed", "python", ofPython, cluster.endpoints),
      objects: () => supervise(ON_OBJECTS, ["objects", String(ofObjects), cluster.endpoints], ""),
    };
    const servers = { python: await starts.python(), objects: await starts.objects() };
    await until("Python has a key", WITHIN_MS, () => add(ofPython, "own", 1, {}));
    const url = `http://127.0.0.1:${ofObjects}/add?client=own&request=2`;
    const { status, headers } = await fetch(url, { method: "POST", redirect: "manual" });
    assert.deepEqual(
      [status, headers.get("location")],
      [307, `//127.0.0.1:${ofPython}/add?client=own&request=2`],
    );
    assert.equal(await (await fetch(url, { method: "PUT" })).text(), `NOT_OWNER 127.0.0.1:${ofPython}`);

    // Each client asks either server, and repeats a request until it has its response, and now and then beyond that.
    const done = [0, 0, 0, 0];
    let isOver = false;
    const clients = Promise.all(
      done.map(async (_, client) => {
        for (let request = 1; !isOver; await sleep(20)) {
          const signal = AbortSignal.timeout(2_000);
          const value = await add(random.pick([ofPython, ofObjects]), `c${client}`, request, { signal });
          if (value === null) continue;
          assert.equal(value, request, `the counter of client ${client}`);
          done[client] = request;
          if (random.chance(0.8)) request++;
        }
      }),
    ).finally(() => (isOver = true));
    clients.catch(() => {});
    const progress = () => {
      const before = [...done];
      return until(
        "each client goes on",
        WITHIN_MS,
        () => isOver || done.every((n, i) => n > (before[i] ?? 0) + 2),
      );
    };
    const transfer = (from: string) =>
      until(
        `${from} has handed over`,
        WITHIN_MS,
        async () => (await cluster.cli("transfer", "--node", from)).code === 0,
      );
    const restart = async (name: keyof typeof starts) => {
      await servers[name].kill();
      await progress();
      servers[name] = await starts[name]();
    };
    // In this order, each server has keys when it is killed or asked.
    const faults = [
      () => transfer("objects"),
      () => restart("python"),
      () => restart("objects"),
      () => transfer("python"),
    ];
    const pauseNode = async () => {
      const { name } = random.pick(cluster.nodes);
      cluster.signal(name, "SIGSTOP");
      await progress().finally(() => cluster.signal(name, "SIGCONT"));
    };
    try {
      await progress();
      for (const fault of faults) await fault().then(progress);
      for (let more = repeats(0, 30); more > 0; more--)
        await random
          .pick([...faults, pauseNode])()
          .then(progress);
    } finally {
      isOver = true;
      await clients;
    }
  });
});
