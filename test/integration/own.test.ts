import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, request, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer, text } from "node:stream/consumers";
import { WebSocket } from "ws";
import { askAny } from "../../src/admin/ask.js";
import {
  connectKeys,
  ErrorCode,
  type HoldfastError,
  type KeyContext,
  type KeyServerOptions,
  type RequestHandler,
  type ResumeKeys,
  type RoutedKey,
  type RouteOptions,
} from "../../src/client/index.js";
import { TestCluster, until } from "./cluster.js";
import { type Spy, spiedKeys } from "./key-spy.js";

const WITHIN_MS = 60_000;
const hasCode = (code: ErrorCode) => (error: HoldfastError) => error.code === code;
const digestOf = (bytes: Uint8Array) => createHash("sha256").update(bytes).digest("hex");
const stateOf = ({ state }: KeyContext) => Buffer.from(state).toString();
const aborted = ({ signal }: KeyContext) =>
  until("the signal aborts", WITHIN_MS, () => signal.reason as HoldfastError);

describe("owned keys, on three nodes", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  /** Each test has a group of its own, and a key of that name. */
  let group = "";
  let groups = 0;
  const servers: ResumeKeys[] = [];
  const listeners: Server[] = [];
  before(async () => {
    cluster = await TestCluster.start();
  });
  beforeEach(() => void (group = `g${++groups}`));
  afterEach(() => {
    for (const keys of servers.splice(0)) keys.close();
    for (const http of listeners.splice(0)) http.close().closeAllConnections();
  });
  after(() => cluster?.destroy());

  function server(name: string, more: Partial<KeyServerOptions> = {}) {
    const options = { server: `${group}-${name}`, group, leaseMs: 20_000, ...more };
    const { keys, spy } = spiedKeys(cluster.endpoints.split(","), options);
    servers.push(keys);
    return { keys, spy };
  }
  async function must(...args: string[]): Promise<void> {
    const { code, stdout, stderr } = await cluster.cli(...args);
    assert.equal(code, 0, stdout + stderr);
  }
  const ownerOf = async (keys: ResumeKeys, key = group) =>
    (await keys.get(key))?.owner?.slice(group.length + 1);

  /** Begins a function that ends when the test says so. */
  function hold(keys: ResumeKeys, options = {}) {
    return new Promise<{ key: KeyContext; end: () => void }>((resolve, reject) => {
      keys.own(group, (key) => new Promise<void>((end) => resolve({ key, end })), options).catch(reject);
    });
  }

  describe("own", () => {
    it("claims a key once, keeps its state, and tells a peer the owner", async () => {
      const { keys, spy } = server("a", { address: "a:1" });
      assert.deepEqual(await Promise.all([1, 2, 3].map(() => keys.own(group, stateOf))), ["", "", ""]);
      assert.equal(spy.calls, 2, "a registration and a claim");
      const epoch = await keys.own(group, async (key) => {
        await key.store(Buffer.from("first"));
        return key.epoch;
      });
      assert.equal(await keys.own(group, stateOf), "first");
      await keys.store(group, epoch, Buffer.from("second"));
      assert.equal(await keys.own(group, stateOf), "second");
      assert.equal(spy.calls, 4);
      await assert.rejects(
        server("b").keys.own(group, () => assert.fail()),
        (error: HoldfastError) =>
          error.code === ErrorCode.NOT_OWNER && error.extras.owner?.grpcAddress === "a:1",
      );
      await keys.release(group, epoch);
      assert.ok(await keys.own(group, (key) => key.epoch > epoch && key.state.length === 0));
    });

    it("has a transfer abort every function and wait for the last, which can still call once", async () => {
      const [a, b] = [server("a", { resolve: () => null }).keys, server("b").keys];
      await b.register();
      const [first, second] = [await hold(a), await hold(a)];
      const moved = must("transfer", "--key", group, "--to", `${group}-b`);
      assert.equal((await aborted(first.key)).code, ErrorCode.NOT_OWNER);
      first.end();
      assert.ok(await a.own(group, ({ signal }) => signal.aborted), "a step of the last function joins it");
      assert.throws(first.key.checkLease, hasCode(ErrorCode.LEASE_LOST));
      assert.ok(second.key.signal.aborted);
      assert.equal(await a.once(group, 1, { intent: () => null, effect: () => "paid" }), "paid");
      assert.match(stateOf(second.key), /paid/);
      await assert.rejects(second.key.store(Buffer.from("mine")), hasCode(ErrorCode.PRECONDITION_FAILED));
      second.key.checkLease();
      assert.equal(await ownerOf(b), "a");
      second.end();
      await moved;
      await assert.rejects(a.own(group, stateOf), hasCode(ErrorCode.NOT_OWNER));
      assert.match(await b.own(group, stateOf), /paid/);
      // This server had registered before it first called own.
      await must("transfer", "--key", group, "--to", `${group}-a`);
      await assert.rejects(b.own(group, stateOf), hasCode(ErrorCode.NOT_OWNER));
    });

    it("keeps a stored state from once, and from a function that changes its copy", async () => {
      const { keys } = server("a", { resolve: () => null });
      await keys.own(group, (key) => key.store(Buffer.from('{"cart":[1]}')));
      const steps = { intent: () => null, effect: () => assert.fail() };
      await assert.rejects(keys.once(group, 1, steps), hasCode(ErrorCode.PRECONDITION_FAILED));
      await keys.own(group, (key) => key.state.fill(0));
      assert.equal(await keys.own(group, stateOf), '{"cart":[1]}');
      await assert.rejects(keys.own(group, stateOf, { ttl: 1_000 } as object), /no option ttl: write ttlMs/);
      const mistaken = server("b", { server: "n1" }).keys;
      await assert.rejects(mistaken.register(), /n1 is the name of one of the cluster's own nodes/);
    });

    it("has leave() give a function up at its deadline, and keep the key from peers", async () => {
      const [a, b] = [server("a").keys, server("b").keys];
      const { key } = await hold(a);
      await assert.rejects(a.leave({ deadlineMs: 100 }), hasCode(ErrorCode.DEADLINE_EXCEEDED));
      assert.throws(key.checkLease, hasCode(ErrorCode.LEASE_LOST));
      assert.equal(await ownerOf(b), "a");
    });

    it("gives several keys to a peer that recalls them at the same time", async () => {
      const [a, b] = [server("a").keys, server("b").keys];
      const owned = await Promise.all(
        [1, 2, 3].map((i) => a.own(`${group}/${i}`, ({ key, epoch }) => ({ key, epoch }))),
      );
      await Promise.all(
        owned.map(({ key, epoch }) => b.claim(key, new Uint8Array(0), { expectEpoch: epoch })),
      );
      for (const { key } of owned) assert.equal(await ownerOf(a, key), "b");
    });

    it("has leave() abort a function and wait for it", async () => {
      const [a, b] = [server("a").keys, server("b").keys];
      const { key, end } = await hold(a);
      await b.register();
      const left = a.leave();
      assert.equal((await aborted(key)).code, ErrorCode.STOPPING);
      await a.own(group, (step) => step.store(Buffer.from("last")));
      end();
      await left;
      await assert.rejects(a.own(group, stateOf), hasCode(ErrorCode.STOPPING));
      assert.equal(await b.own(group, stateOf), "last");
    });

    it("aborts before a peer can have the key of a server that is cut off", async () => {
      const [a, b] = [server("a", { leaseMs: 2_000 }), server("b")];
      const { key } = await hold(a.keys);
      const { signal } = key;
      a.spy.isSilent = true;
      const atPeer = await until("the key moves", WITHIN_MS, () => b.keys.own(group, () => [signal.aborted]));
      assert.deepEqual(atPeer, [true]);
      assert.throws(key.checkLease, hasCode(ErrorCode.LEASE_LOST));
      await assert.rejects(key.store(Buffer.from("late")), hasCode(ErrorCode.LEASE_LOST));
      await assert.rejects(
        a.keys.store(group, key.epoch, Buffer.from("late")),
        hasCode(ErrorCode.STALE_EPOCH),
      );
    });

    it("keeps a key from expiring while a function runs, and does not count on it afterwards", async () => {
      const [a, b] = [server("a", { resolve: () => null }).keys, server("b").keys];
      const { key, end } = await hold(a);
      // The function has begun under a key without a time to live.
      await a.once(group, { fingerprint: null, intent: () => null, effect: () => null, ttlMs: 3_000 });
      await b.claim(`${group}/clock`, new Uint8Array(0), { ttlMs: 3_000 });
      await until("a later key expires", WITHIN_MS, async () => !(await b.get(`${group}/clock`)));
      assert.deepEqual([await ownerOf(b), key.signal.aborted], ["a", false]);
      end();
      await until("the key expires", WITHIN_MS, () => b.own(group, () => true));
      await assert.rejects(a.own(group, stateOf), hasCode(ErrorCode.NOT_OWNER));
    });

    it("ends before an operator's removal deletes the key", async () => {
      const { keys } = server("a");
      const { key, end } = await hold(keys);
      const removed = must("keys", "remove", group, "--yes");
      await aborted(key);
      assert.equal(await ownerOf(keys), "a");
      end();
      await removed;
      assert.equal(await keys.get(group), null);
    });

    it("aborts when an operator removes the key with --now", async () => {
      const { key } = await hold(server("a").keys);
      await must("keys", "remove", group, "--yes", "--now", "--reason", "test");
      assert.equal((await aborted(key)).code, ErrorCode.UNKNOWN_KEY);
      assert.throws(key.checkLease, hasCode(ErrorCode.LEASE_LOST));
    });

    it("rejects bad arguments, and says which", async () => {
      const keys = connectKeys({ nodes: cluster.endpoints.split(","), server: group });
      servers.push(keys);
      await assert.rejects(keys.own(group, 7 as never), /work is 7: a function/);
      await assert.rejects(keys.own(group, stateOf, { ttlMs: 5 }), /ttlMs is 5: at least 1000/);
      assert.throws(
        () =>
          keys.route(
            () => group,
            () => {},
          ),
        /address is undefined: route\(\) needs/,
      );
      assert.throws(
        () =>
          keys.route(
            () => group,
            () => {},
            { graceMs: -1 },
          ),
        /graceMs is -1/,
      );
      assert.throws(() => server("a", { balance: "yes" as never }), /balance is "yes"/);
    });
  });

  describe("route", () => {
    type Handler = RequestHandler<RoutedKey | undefined>;
    const keyOf = ({ url = "" }: IncomingMessage) =>
      url === "/none" ? undefined : group + decodeURIComponent(url.slice(1));

    /** Without a handler, it responds with what it has got. */
    async function routing(
      name: string,
      handler?: Handler,
      options: RouteOptions & { leaseMs?: number } = {},
    ) {
      const http = createServer();
      listeners.push(http);
      await once(http.listen(0, "127.0.0.1"), "listening");
      const { port } = http.address() as AddressInfo;
      const { keys, spy } = server(name, {
        address: `127.0.0.1:${port}`,
        leaseMs: options.leaseMs ?? 20_000,
      });
      const made = { keys, spy, http, port, arrived: 0, errors: [] as unknown[] };
      const echo: Handler = async (incoming, response, key) => {
        const body = digestOf(await buffer(incoming));
        response.setHeader("set-cookie", ["a=1", "b=2"]);
        response.end(
          JSON.stringify({
            name,
            body,
            client: key?.clientAddress,
            headers: [incoming.rawHeaders, incoming.headers],
          }),
        );
      };
      await keys.register();
      http.on("request", () => made.arrived++);
      http.on(
        "request",
        keys.route(keyOf, handler ?? echo, { onError: (error) => made.errors.push(error), ...options }),
      );
      return made;
    }
    function begin({ port }: { port: number }, path = "/", headers = {}) {
      const sent = request({
        host: "127.0.0.1",
        localAddress: "127.0.0.7",
        port,
        path,
        method: "POST",
        headers,
        agent: false,
      });
      const response = once(sent, "response").then(([first]) => first as IncomingMessage);
      return { sent: sent.on("error", () => {}), response };
    }
    async function ask(to: { port: number }, path = "/", body?: Buffer, headers = {}) {
      const { sent, response } = begin(to, path, headers);
      sent.end(body);
      const got = await response;
      const said = await text(got);
      const json = (got.statusCode === 200 ? JSON.parse(said) : {}) as Record<string, unknown>;
      return {
        status: got.statusCode,
        said,
        headers: got.headers,
        name: json["name"],
        body: json["body"],
        client: json["client"],
      };
    }

    it("runs a request at its key's owner, with the client's address, and asks the cluster once", async () => {
      const [a, b] = [await routing("a"), await routing("b")];
      const body = randomBytes(3 * 2 ** 20);
      for (const each of [a, b]) await ask(each);
      const calls = [a.spy.calls, b.spy.calls];
      for (const each of [a, b, b]) {
        const got = await ask(each, "/", body);
        assert.deepEqual([got.name, got.body, got.client], ["a", digestOf(body), "127.0.0.7"]);
        assert.deepEqual(got.headers["set-cookie"], ["a=1", "b=2"]);
        assert.doesNotMatch(got.said, /holdfast/i);
      }
      assert.deepEqual([a.spy.calls, b.spy.calls], calls);
      assert.equal((await ask(b, "/none", body)).name, "b");
      assert.equal((await ask(b, "/other")).name, "b");
    });

    it("streams both bodies, and ends the owner's request when the client leaves", async () => {
      let closed = 0;
      const a = await routing("a", (incoming, response) =>
        incoming.pipe(response.on("close", () => closed++)),
      );
      await a.keys.own(group, stateOf);
      const { sent, response } = begin(await routing("b"));
      sent.write("one");
      const got = (await response).on("error", () => {});
      assert.equal(String(await once(got, "data")), "one");
      sent.write("two");
      assert.equal(String(await once(got, "data")), "two");
      sent.destroy();
      await until("the owner's request ends", WITHIN_MS, () => closed === 1);
    });

    it("pays one hop for a stale guess, with a large body intact", async () => {
      const [a, b, c] = [await routing("a"), await routing("b"), await routing("c")];
      for (const each of [a, b, c]) await ask(each);
      await must("transfer", "--key", group, "--to", `${group}-c`);
      for (const each of [a, b, c]) each.arrived = 0;
      const body = randomBytes(2 ** 20);
      for (const _ of [1, 2]) {
        const got = await ask(b, "/", body);
        assert.deepEqual([got.name, got.body], ["c", digestOf(body)]);
      }
      assert.deepEqual([a.arrived, b.arrived, c.arrived], [1, 2, 2]);
      // The new owner's own guess is stale too.
      assert.equal((await ask(c)).name, "c");
    });

    it("lets requests wait while their key moves, up to their limit", async () => {
      const [a, b, c] = [
        await routing("a"),
        await routing("b"),
        await routing("c", undefined, { deadlineMs: 300 }),
      ];
      const { key, end } = await hold(a.keys);
      a.http.close().closeAllConnections();
      const moved = must("transfer", "--key", group, "--to", `${group}-b`);
      await aborted(key);
      const waiting = ask(b, "/", Buffer.from("body"));
      const late = await ask(c);
      assert.deepEqual([late.status, late.headers["retry-after"]], [503, "1"]);
      end();
      assert.equal((await waiting).name, "b");
      await moved;
    });

    it("ends what was forwarded to an owner that is declared down, and never sends it again", async () => {
      const runs: string[] = [];
      const a = await routing("a", () => runs.push("a"), { leaseMs: 2_000 });
      const b = await routing("b", (_request, response) => response.end(String(runs.push("b"))));
      await a.keys.own(group, stateOf);
      // Like a stopped process, it keeps its connections open.
      a.http.prependListener("request", ({ socket }: IncomingMessage) => {
        const destroy = socket.destroy.bind(socket);
        socket.destroy = () => socket;
        socket.write = () => true;
        a.http.once("done", destroy);
      });
      const hanging = ask(b);
      await until("the handler runs", WITHIN_MS, () => runs.length > 0);
      a.spy.isSilent = true;
      const got = await hanging.finally(() => a.http.emit("done"));
      assert.deepEqual([got.status, got.headers["retry-after"], runs], [503, "1", ["a"]]);
      assert.equal((await ask(b)).status, 200);
    });

    it("closes the connection of a handler that ignores a recall", async () => {
      let runs = 0;
      const [a, b] = [await routing("a", () => runs++, { graceMs: 50 }), await routing("b")];
      await a.keys.own(group, stateOf);
      const hanging = ask(b);
      await until("the handler runs", WITHIN_MS, () => runs > 0);
      await must("transfer", "--key", group, "--to", `${group}-b`);
      assert.deepEqual([(await hanging).status, runs], [503, 1]);
    });

    it("leaves a connection open whose response is complete when its key is lost", async () => {
      let held: RoutedKey | undefined;
      let connection: IncomingMessage["socket"] | undefined;
      const a = await routing("a", ({ socket }, response, key) => {
        [held, connection] = [key, socket];
        response.end("{}");
        return key && aborted(key);
      });
      await (await fetch(`http://127.0.0.1:${a.port}/`)).text();
      await a.keys.release(group, held?.epoch ?? 0);
      assert.deepEqual([held?.signal.aborted, connection?.destroyed], [true, false]);
    });

    it("has leave() wait for a forwarded response, which keeps its trailers", async () => {
      let finish: (() => void) | undefined;
      const slow: Handler = async (_incoming, response) => {
        response.write("begun");
        await new Promise<void>((resolve) => (finish = resolve));
        response.addTrailers({ checksum: "7" });
        response.end();
      };
      const [a, b] = [await routing("a", slow), await routing("b", slow, { graceMs: WITHIN_MS })];
      await a.keys.own(group, () => {});
      const { sent, response } = begin(b);
      sent.end();
      const got = await response;
      let hasLeft = false;
      const left = b.keys.leave().then(() => (hasLeft = true));
      await until("b is leaving", WITHIN_MS, async () => {
        const asked = { endpoints: cluster.endpoints.split(","), timeoutMs: WITHIN_MS };
        const { nodes } = await askAny(asked, "ListNodes");
        return nodes.some(({ name, leaving }) => name === `${group}-b` && leaving);
      });
      assert.equal(hasLeft, false);
      finish?.();
      assert.deepEqual([await text(got), got.trailers["checksum"], await left], ["begun", "7", true]);
    });

    it("responds with 500 for a state that can never be stored", async () => {
      const a = await routing("a", (_incoming, _response, key) => key?.store(Buffer.alloc(70_000)));
      assert.equal((await ask(a)).status, 500);
    });

    it("believes no client that claims to be a peer", async () => {
      const a = await routing("a", () => assert.fail());
      await a.keys.own(group, stateOf);
      const { nodes } = await askAny(
        { endpoints: cluster.endpoints.split(","), timeoutMs: WITHIN_MS },
        "ListNodes",
        {},
      );
      const published = nodes.find(({ name }) => name === `${group}-a`)?.labels?.["route"] ?? assert.fail();
      for (const secret of ["", "guess", published])
        for (const path of ["/", "/none"])
          assert.equal(
            (await ask(a, path, undefined, { "Holdfast-Route": `${secret} 192.0.2.1` })).status,
            421,
          );
      assert.deepEqual(a.errors, []);
    });

    it("responds for a bad key and for a handler that throws, and lets the key go", async () => {
      const [a, b] = [await routing("a", () => Promise.reject(new Error("a bug"))), await routing("b")];
      const statuses = [];
      for (const path of ["/%", "/%00", `/${"k".repeat(600)}`, "/"])
        statuses.push((await ask(a, path)).status);
      assert.deepEqual([...statuses, (await ask(b)).status], [400, 400, 400, 500, 500]);
      assert.deepEqual(a.errors.map(String), ["URIError: URI malformed", "Error: a bug", "Error: a bug"]);
      await a.keys.leave();
      assert.equal((await ask(a)).status, 503);
    });

    it("brings the owner's rejection of an upgrade to the client", async () => {
      const [a, b] = [await routing("a"), await routing("b")];
      await a.keys.own(group, stateOf);
      for (const { http, keys } of [a, b])
        http.on(
          "upgrade",
          keys.routeUpgrade(keyOf, (_request, socket) => socket.end("HTTP/1.1 403 Forbidden\r\n\r\n"), {
            onError() {},
          }),
        );
      for (const [path, status] of [
        ["/", /403/],
        ["/%", /400/],
      ] as const)
        await assert.rejects(once(new WebSocket(`ws://127.0.0.1:${b.port}${path}`), "open"), status);
    });
  });

  describe("balance", () => {
    async function balancing(name: string) {
      const made = server(name, { balance: true });
      await made.keys.register();
      return made;
    }
    async function placesOf(keys: ResumeKeys) {
      const places: Record<string, string[]> = { a: [], b: [], c: [] };
      for await (const { key, epoch, owner } of keys.list())
        places[owner?.at(-1) ?? ""]?.push(`${key} ${epoch}`);
      return places;
    }
    const countsOf = async (keys: ResumeKeys) =>
      Object.values(await placesOf(keys)).map(({ length }) => length);
    const create = (keys: ResumeKeys, count: number, prefix = "") =>
      Promise.all(Array.from({ length: count }, (_, i) => keys.own(`${group}/${prefix}${i}`, stateOf)));
    /** Resolves when each of these servers has looked at its group, and has done what followed from that. */
    async function looked(...all: { spy: Spy }[]): Promise<void> {
      const before = all.map(({ spy }) => spy.looks);
      await until("the servers look", WITHIN_MS, () =>
        all.every(({ spy }, i) => spy.looks >= (before[i] ?? 0) + 2),
      );
    }

    it("gives each server its share after a rolling restart, and then moves nothing", async () => {
      const all = [await balancing("a"), await balancing("b"), await balancing("c")];
      for (const [i, { keys }] of all.entries()) await create(keys, 100, `${i}/`);
      for (const [i, name] of ["a", "b", "c"].entries()) {
        await all[i]?.keys.leave();
        all[i] = await balancing(name);
      }
      const { keys } = all[0] ?? assert.fail();
      await until(
        "the keys are spread",
        WITHIN_MS,
        async () => {
          const counts = await countsOf(keys);
          assert.ok(Math.max(...counts) - Math.min(...counts) <= 10, String(counts));
          return true;
        },
        200,
      );
      const settled = await until("the last moves end", WITHIN_MS, async () => {
        const before = JSON.stringify(await placesOf(keys));
        await looked(...all);
        return before === JSON.stringify(await placesOf(keys)) ? countsOf(keys) : null;
      });
      assert.ok(
        settled?.every((count) => count >= 80 && count <= 120),
        String(settled),
      );
    });

    it("waits during a pause, and leaves what an operator has placed", async () => {
      const [a, c] = [await balancing("a"), server("c")];
      await create(c.keys, 12, "placed/");
      await must("transfer", "--node", `${group}-c`, "--to", `${group}-a`);
      await create(a.keys, 4);
      await must("pause", "--for", "10m");
      const b = await balancing("b");
      try {
        await looked(a);
        assert.deepEqual(await countsOf(a.keys), [16, 0, 0]);
      } finally {
        await must("resume");
      }
      await until("the other keys move", WITHIN_MS, async () => (await countsOf(a.keys))[1] === 4);
      await looked(a, b);
      assert.deepEqual(await countsOf(a.keys), [12, 4, 0]);
      assert.ok((await placesOf(a.keys))["a"]?.every((place) => place.includes("placed/")));
    });
  });
});
