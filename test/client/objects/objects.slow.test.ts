import assert from "node:assert/strict";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { WebSocket, WebSocketServer } from "ws";
import {
  connectKeys,
  type Entries,
  type KeyObject,
  type ObjectKey,
  type ObjectOptions,
} from "../../../src/client/index.js";
import { type LocalCluster, startCluster } from "../../../src/testing/index.js";
import { limits } from "../../../src/wire/limits.js";
import { until } from "../../until.js";

const WITHIN_MS = 30_000;
const never = () => new Promise<never>(() => {});
const add = (entries: Entries) => entries.set("n", (entries.get<number>("n") ?? 0) + 1).get<number>("n");
const code = (codeName: string) => ({ codeName });

describe("objects, on the cluster of holdfast/testing", () => {
  let cluster: LocalCluster;
  let log: string[];
  let errors: unknown[];
  beforeEach(async () => {
    [cluster, log, errors] = [await startCluster(), [], []];
  });
  afterEach(() => cluster.close());

  /** A server of counters. `more` replaces their methods. */
  async function counters(
    name: string,
    more: (key: ObjectKey) => KeyObject | Promise<KeyObject> = () => ({}),
    options: ObjectOptions = {},
    balance = false,
  ) {
    const server = await cluster.server(name, { group: "g", balance });
    const open = async (key: ObjectKey): Promise<KeyObject> => {
      log.push(`${name} opens ${key.key}`);
      return {
        async request(request, response) {
          response.end(`${request.method === "GET" ? key.entries.get<number>("n") : await key.update(add)}`);
        },
        close: (why) => log.push(`${name} closes ${key.key}: ${why}`),
        ...(await more(key)),
      };
    };
    const objects = server.keys.objects(open, { onError: (error) => errors.push(error), ...options });
    const keyOf = ({ url = "" }) => decodeURIComponent(url.slice(1)) || undefined;
    server.http.on("request", objects.route(keyOf)).on("upgrade", objects.routeUpgrade(keyOf));
    await server.keys.register();
    const send = async (key: string, method = "POST") => {
      const response = await fetch(`${server.url}/${key}`, { method });
      const body = await response.text();
      return response.ok ? body : response.status;
    };
    return { ...server, objects, send };
  }
  const logged = (line: string) => until(line, WITHIN_MS, () => log.includes(line));

  it("loses no update of concurrent requests at any server, through a move and a kill", async () => {
    const [a, b] = [await counters("a"), await counters("b")];
    await a.send("k");
    const all = await Promise.all(Array.from({ length: 40 }, (_, i) => (i % 2 ? a : b).send("k")));
    assert.equal(new Set(all).size, 40);
    await cluster.move("k");
    assert.equal(await a.send("k"), "42");
    await cluster.kill("b");
    assert.equal(await a.send("k", "GET"), "42");
    const moves = ["a opens k", "a closes k: recalled", "b opens k", "b closes k: lost", "a opens k"];
    assert.deepEqual([log, errors], [moves, []]);
    assert.ok(((await a.keys.get("k"))?.version ?? 0) < 43, "waiting changes share a commit");
  });

  it("awaits close before the key moves, and keeps what that stores", async () => {
    const close = (key: ObjectKey) => ({
      close: async () => {
        await sleep(100);
        void key.update((entries) => entries.set("n", 100));
      },
    });
    const [a, b] = [await counters("a", close), await counters("b")];
    await a.send("k");
    await a.keys.leave();
    assert.equal(await b.send("k"), "101");
  });

  it("closes after the requests that run, but lets no open, close or handler keep the key beyond the grace", async () => {
    const kept: ObjectKey[] = [];
    const careless = (key: ObjectKey): KeyObject | Promise<KeyObject> => {
      kept.push(key);
      if (key.key === "open") return never();
      if (key.key === "close") return { close: never };
      if (key.key === "request") return { request: never };
      const late = () => log.push("responds");
      return {
        request: (_, response) =>
          key.signal.addEventListener("abort", () => setTimeout(() => response.end(`${late()}`), 50)),
      };
    };
    const [a, b] = [await counters("a", careless, { graceMs: 1_000 }), await counters("b")];
    const names = ["open", "close", "request", "slow"];
    const sent = names.map((name) => a.send(name));
    await until("all have begun", WITHIN_MS, () => kept.length === 4);
    await sent[1];
    await Promise.all(names.map((name) => cluster.move(name)));
    assert.deepEqual((await Promise.all(sent)).slice(0, 3), [503, "1", 503]);
    assert.deepEqual(
      log.filter((line) => /responds|closes slow/.test(line)),
      ["responds", "a closes slow: recalled"],
    );
    assert.equal(await b.send("close"), "2");
    for (const key of kept) {
      assert.throws(() => key.entries.size, code("LEASE_LOST"));
      await assert.rejects(key.update(add), code("LEASE_LOST"));
      // Nobody awaits this one.
      void key.update(add);
    }
  });

  it("closes an idle object, but none with a connection, which a move ends", async () => {
    const sockets = new WebSocketServer({ noServer: true });
    const chat = (): KeyObject => ({
      upgrade: (request, socket, head) => sockets.handleUpgrade(request, socket, head, () => {}),
    });
    const [a, b] = [await counters("a", chat, { idleMs: 50 }), await counters("b", chat)];
    const client = new WebSocket(`${a.url.replace("http", "ws")}/room`);
    await once(client, "open");
    await a.send("k");
    await logged("a closes k: idle");
    assert.ok(!log.includes("a closes room: idle"));
    assert.equal(await b.send("k"), "2");
    await Promise.all([cluster.move("room"), once(client, "close")]);
  });

  it("opens again after an open that has thrown, and keeps clients from tasks and other prefixes", async () => {
    let opens = 0;
    const a = await counters("a", () => (++opens === 1 ? Promise.reject(new Error("not yet")) : {}));
    a.keys.objects(() => ({ request: assert.fail }), { prefix: "private/" });
    a.keys.keep("task", never);
    assert.deepEqual(
      [await a.send("k"), await a.send("k"), errors.map(String)],
      [500, "1", ["Error: not yet"]],
    );
    assert.deepEqual([await a.send(""), await a.send("private/x"), await a.send("task")], [404, 404, 404]);
    const forged = await fetch(`${a.url}/k`, { headers: { "holdfast-object": "private/x" } });
    assert.equal(await forged.text(), "1");
    assert.throws(() => a.keys.objects(() => ({})), /objects with the prefix "" already/);
  });

  it("takes entries up to each limit, rejects a byte more, and gives all of them to the heir", async () => {
    const [a, b] = [await counters("a"), await counters("b")];
    const update = (change: (entries: Entries) => unknown) =>
      a.objects.use("k", (_, key) => key.update(change));
    const bytes = (count: number) => new Uint8Array(count).fill(7);
    const tooLarge = code("LIMIT_EXCEEDED");
    await assert.rejects(
      update((entries) => entries.set("x", bytes(limits.entryBytesMax + 1))),
      tooLarge,
    );
    await assert.rejects(
      update((entries) => entries.set("x".repeat(513), 1)),
      tooLarge,
    );
    const fill = (from: number, count: number, each: number) => (entries: Entries) => {
      for (let i = from; i < from + count; i++) entries.set(`${1_000 + i}`, bytes(each - 68));
    };
    await assert.rejects(update(fill(0, 20, limits.updateBytesMax / 20 + 1)), tooLarge);
    await update(fill(0, 20, limits.updateBytesMax / 20));
    await update((entries) => entries.set("x".repeat(512), bytes(limits.entryBytesMax)));
    await update((entries) => entries.clear());
    await Promise.all(Array.from({ length: 16 }, (_, i) => update(fill(8 * i, 8, 65_536))));
    await assert.rejects(
      update((entries) => entries.set("1000", bytes(65_536 - 67))),
      tooLarge,
    );
    await cluster.kill("a");
    const sizes = await b.objects.use("k", (_, key) =>
      [...key.entries.values<Uint8Array>()].map(({ length }) => length),
    );
    assert.deepEqual(sizes, Array(128).fill(65_536 - 68));
    assert.equal((await b.keys.get("k"))?.entryBytes, limits.keyEntriesBytesMax);
  });

  it("lets entries expire, whether their object is open or not, and gives a key without lasting ones a time to live", async () => {
    const a = await counters("a");
    const brief = a.keys.objects(() => ({}), { prefix: "closed", idleMs: 0 });
    const put = (_: unknown, key: ObjectKey) => key.update((entries) => entries.set("x", 1, { ttlMs: 100 }));
    await Promise.all([a.objects.use("open", put), brief.use("closed", put)]);
    await until("it has gone here", WITHIN_MS, () =>
      a.objects.use("open", (_, key) => !key.entries.has("x")),
    );
    await until("it has gone there", WITHIN_MS, async () => (await a.keys.get("closed"))?.entryCount === 0);
    assert.ok((await a.keys.get("open"))?.expiresMs);
    await a.send("open");
    assert.equal((await a.keys.get("open"))?.expiresMs, 0);
  });

  it("rings an alarm at the heir without a request, not early, and again until it has returned", async () => {
    const rung: number[] = [];
    const alarm = () => ({ alarm: () => assert.ok(rung.push(Date.now()) > 1, "fails once") });
    const [a, b] = [await counters("a", () => ({ alarm: never })), await counters("b", alarm)];
    const atMs = Date.now() + 500;
    await a.objects.use("k", (_, key) => key.setAlarm(new Date(atMs)));
    await cluster.kill("a");
    await until("it is cleared", WITHIN_MS, async () => (await b.keys.get("k"))?.alarmMs === 0);
    assert.deepEqual([rung.length, Math.min(...rung) >= atMs, errors.length], [2, true, 1]);
  });

  it("keeps an alarm that alarm() has set, and none that was removed or belongs to a change that has thrown", async () => {
    const repeats = (key: ObjectKey) => ({
      alarm: async () => ((await key.update(add)) ?? 0) < 3 && key.setAlarm(0),
    });
    const a = await counters("a", repeats);
    await a.objects.use("removed", async (_, key) => {
      await Promise.all([key.setAlarm(0), key.setAlarm(null)]);
      await assert.rejects(key.update(() => assert.fail(typeof key.setAlarm(0))));
      assert.equal(key.alarm, null);
    });
    await a.objects.use("k", (_, key) => key.setAlarm(0));
    await until(
      "three",
      WITHIN_MS,
      async () => (await a.send("k", "GET")) === "3" && !(await a.keys.get("k"))?.alarmMs,
    );
    assert.deepEqual([await a.send("k", "GET"), await a.send("removed", "GET")], ["3", "undefined"]);
  });

  it("keeps each task at one server, spreads them, and ends one that a peer removes", async () => {
    const running = new Map<string, string>();
    const names = ["t0", "t1", "t2", "t3", "t4", "t5"];
    const start = async (name: string) => {
      const { keys } = await counters(name, undefined, {}, true);
      const work = async ({ key, signal }: ObjectKey) => {
        if (running.has(key)) errors.push(`${key} runs twice`);
        running.set(key, name);
        await once(signal, "abort");
        running.delete(key);
      };
      return names.map((task) => keys.keep(task, work));
    };
    const at = (name: string, count: number) =>
      until(
        `${count} at ${name}`,
        WITHIN_MS,
        () => [...running.values()].filter((each) => each === name).length === count,
      );
    await start("a");
    await at("a", 6);
    const tasks = await start("b");
    await at("b", 3);
    const index = names.findIndex((name) => running.get(name) === "a");
    await tasks[index]?.remove();
    assert.deepEqual([running.has(`t${index}`), await cluster.ownerOf(`t${index}`)], [false, null]);
    await cluster.kill("a");
    await at("b", 5);
    assert.deepEqual(errors, []);
  });

  it("passes a task on from an heir that lacks its function, and calls it again when it has thrown", async () => {
    const [a] = [await counters("a"), await counters("b")];
    a.keys.keep("task", () => (log.push("a works"), never()));
    await logged("a works");
    await cluster.kill("a");
    await until("b has it", WITHIN_MS, async () => (await cluster.ownerOf("task")) === "b");
    const work = () => assert.ok(log.push("c works") > 2);
    (await counters("c")).keys.keep("task", work, { onError: (error) => errors.push(error) });
    await until("twice", WITHIN_MS, () => log.length > 2);
    assert.deepEqual([log.slice(0, 3), errors.length], [["a works", "c works", "c works"], 1]);
    await cluster.move("task", "b");
    await until("it is back", WITHIN_MS, async () => (await cluster.ownerOf("task")) === "c");
  });

  it("tells of an alarm without a method, and responds to a call with 404 if no server has such objects", async () => {
    const options = { prefix: "known/" };
    const [a, b] = [await counters("a", undefined, options), await counters("b", undefined, options)];
    await a.objects.use("known/k", (_, key) => key.setAlarm(0));
    await until("it is told", WITHIN_MS, () => /no method alarm/.test(errors.join()));
    await b.keys.own("owned", (key) => key.store(Buffer.of(1)));
    for (const key of ["unknown", "owned"]) assert.equal((await a.keys.fetch(key)).status, 404);
    assert.equal(await cluster.ownerOf("unknown"), null);
  });

  it("calls objects from objects, and from a program that serves nothing and inherits nothing", async () => {
    const more = (key: ObjectKey): KeyObject => {
      if (key.key === "outer")
        return {
          request: async (_, response) =>
            response.end(await (await a.keys.fetch("k", "/", { method: "POST" })).text()),
        };
      if (key.key === "stuck") return { request: () => (log.push("stuck"), never()) };
      if (key.key === "stream")
        return { request: (_, response) => response.on("close", () => log.push("left")).write("first") };
      if (key.key !== "écho/1") return {};
      return {
        async request(request, response) {
          response.writeHead(201, { "set-cookie": ["a=1", "b=2"] });
          response.end(
            `${request.method} ${request.url} ${request.headers["content-type"]} ${await text(request)}`,
          );
        },
      };
    };
    const a = await counters("a", more);
    const caller = connectKeys({ nodes: cluster.nodes, server: "caller", group: "g", onLeaseLost: () => {} });
    try {
      const post = async (key: string) => (await caller.fetch(key, "/", { method: "post" })).text();
      assert.deepEqual([await post("k"), await post("outer")], ["1", "2"]);
      const echo = await caller.fetch("écho/1", "/é?q=1", {
        method: "PUT",
        body: new URLSearchParams({ x: "y" }),
      });
      const said = "PUT /%C3%A9?q=1 application/x-www-form-urlencoded;charset=UTF-8 x=y";
      assert.deepEqual(
        [echo.status, echo.headers.getSetCookie(), await echo.clone().text()],
        [201, ["a=1", "b=2"], said],
      );
      assert.equal(await new Response(echo.body).text(), said);
      await assert.rejects(echo.text(), TypeError);
      const read = await caller.fetch("k");
      assert.deepEqual(
        [read instanceof Response, read.ok, await read.json(), read.bodyUsed, read.statusText],
        [true, true, 2, true, "OK"],
      );
      await assert.rejects(read.arrayBuffer(), TypeError);
      assert.match(inspect(read), /status: 200/);
      const reader = (await caller.fetch("stream")).body?.getReader();
      assert.equal(Buffer.from((await reader?.read())?.value as Uint8Array).toString(), "first");
      await reader?.cancel();
      await logged("left");
      await assert.rejects(caller.fetch("stuck", "/", { signal: AbortSignal.timeout(50) }), {
        name: "TimeoutError",
      });
      await counters("b");
      await assert.rejects(cluster.move("k", "caller"), /only calls objects/);
      for (const key of ["k", "outer"]) await cluster.move(key);
      assert.deepEqual([await post("k"), await cluster.ownerOf("outer")], ["3", "b"]);
      log.length = 0;
      const cut = assert.rejects(post("stuck"), code("OUTCOME_UNKNOWN"));
      await logged("stuck");
      await Promise.all([cluster.kill("a"), cut]);
      await cluster.kill("b");
      await assert.rejects(
        caller.fetch("k", "/", { deadlineMs: 300 }),
        /no server has served|cannot be reached/,
      );
      assert.notEqual(await cluster.ownerOf("k"), "caller");
      await counters("c");
      assert.equal(await post("k"), "4");
    } finally {
      caller.close();
    }
  });
});
