/** What programs with the default options hold, on a real cluster. The lean world has the same under faults. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import express from "express";
import Fastify from "fastify";
import {
  connect,
  connectKeys,
  ErrorCode,
  type KeyContext,
  type KeyServerOptions,
  type RequestHandler,
  type ResumeKeys,
  type RoutedKey,
} from "../../src/client/index.js";
import { ended, TestCluster, until } from "./cluster.js";

const WITHIN_MS = 60_000;
const LIBRARY = new URL("../../src/bundle/client.js", import.meta.url).href;
const countOf = ({ state }: KeyContext) => Number(Buffer.from(state).toString());
const add = (key: KeyContext) => key.store(Buffer.from(String(countOf(key) + 1)));
const PAYMENT = { fingerprint: "25", intent: () => null, effect: () => "paid" };

describe("what a program holds, on three nodes", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  let [group, groups] = ["", 0];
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

  async function server(name: string, more: Partial<KeyServerOptions> = {}): Promise<ResumeKeys> {
    const nodes = cluster.endpoints.split(",");
    const keys = connectKeys({ nodes, server: `${group}-${name}`, group, resolve: () => null, ...more });
    servers.push(keys);
    await keys.register();
    return keys;
  }
  /** The first part of a request's path is its key. */
  async function routing(name: string, handler: RequestHandler<RoutedKey>) {
    const http = createServer();
    listeners.push(http);
    await once(http.listen(0, "127.0.0.1"), "listening");
    const address = `127.0.0.1:${(http.address() as AddressInfo).port}`;
    const keys = await server(name, { address });
    const keyOf = ({ url = "" }: IncomingMessage) => `${group}/${url.split("/")[1]}`;
    http.on("request", keys.route(keyOf, handler, { graceMs: WITHIN_MS, onError() {} }));
    return { keys, get: (path: string) => fetch(`http://${address}${path}`) };
  }
  async function must(...args: string[]): Promise<void> {
    const { code, stdout, stderr } = await cluster.cli(...args);
    assert.equal(code, 0, stdout + stderr);
  }
  function program(code: string) {
    const options = JSON.stringify({ nodes: cluster.endpoints.split(","), server: group, group });
    const source = `import { connectKeys } from "${LIBRARY}"; const options = ${options}; ${code}`;
    const child = spawn(process.execPath, ["--input-type=module", "-e", source]);
    return { child, ended: ended(child) };
  }

  it("loses no update of requests that run side by side, and asks the others to repeat", async () => {
    const handler: RequestHandler<RoutedKey> = (_request, response, key) =>
      add(key).then(() => response.end());
    const all = [await routing("a", handler), await routing("b", handler)];
    const responses = await Promise.all(
      Array.from({ length: 20 }, () => all.map(({ get }) => get("/n"))).flat(),
    );
    const statuses = responses.map(({ status }) => status);
    assert.deepEqual(new Set(statuses), new Set([200, 503]));
    const stored = await all[0]?.keys.get(`${group}/n`);
    assert.equal(
      Number(Buffer.from(stored?.state ?? []).toString()),
      statuses.filter((each) => each === 200).length,
    );
  });

  it("has Express and Fastify respond with 503 to a store that would undo another", async () => {
    const keys = await server("a");
    const conflict = () =>
      keys.own(group, (key) =>
        keys.own(group, async (other) => void (await Promise.all([add(key), add(other)]))),
      );
    const fastify = Fastify().get("/", conflict);
    const http = createServer(express().set("env", "test").use(conflict));
    listeners.push(http);
    await once(http.listen(0, "127.0.0.1"), "listening");
    const { status, headers } = await fetch(`http://127.0.0.1:${(http.address() as AddressInfo).port}/`);
    const injected = await fastify.inject("/");
    assert.deepEqual(
      [status, headers.get("retry-after"), injected.statusCode, injected.headers["retry-after"]],
      [503, "1", 503, "1"],
    );
  });

  it("lets a function store again without reading, unless another store has come between", async () => {
    const keys = await server("a");
    const rejected = { code: ErrorCode.PRECONDITION_FAILED, message: /another store has changed/ };
    await keys.own(group, async (key) => {
      await Promise.all([add(key), key.store(Buffer.from("2"))]);
      await keys.own(group, (blind) => blind.store(Buffer.from("3")));
      await assert.rejects(key.store(Buffer.from("9")), rejected);
      const direct = keys.store(group, key.epoch, Buffer.from("4"));
      await assert.rejects(add(key), rejected);
      await direct;
      await add(key);
    });
    assert.equal(await keys.own(group, countOf), 5);
  });

  it("ends the context of a function and of an effect with them", async () => {
    const keys = await server("a");
    const contexts = [await keys.own(group, (key) => key)];
    await keys.once(`${group}/id`, { ...PAYMENT, effect: (_, key) => contexts.push(key as KeyContext) });
    for (const { signal, checkLease } of contexts) {
      assert.ok(signal.aborted);
      assert.throws(checkLease, { code: ErrorCode.LEASE_LOST });
    }
    await assert.rejects(add(contexts[0] as KeyContext), { code: ErrorCode.LEASE_LOST });
    await assert.rejects(
      keys.once(group, { intent: () => null, effect: () => null }),
      /needs the option fingerprint/,
    );
  });

  it("tells of a transfer, an expiry and a removal of idle keys", async () => {
    const lost: string[] = [];
    const a = await server("a", { onLoss: ({ key }, { codeName }) => lost.push(`${key} ${codeName}`) });
    await server("b");
    for (const name of ["moved", "expired", "removed"]) await a.own(`${group}/${name}`, () => {});
    await a.own(`${group}/expired`, () => {}, { ttlMs: 1_000 });
    await must("transfer", "--key", `${group}/moved`);
    await must("keys", "remove", `${group}/removed`, "--yes");
    await until("three losses are told", WITHIN_MS, () => lost.length >= 3);
    // A removal asks the owner for its key, as a transfer does.
    const expected = ["expired UNKNOWN_KEY", "moved NOT_OWNER", "removed NOT_OWNER"];
    assert.deepEqual(
      lost.sort(),
      expected.map((each) => `${group}/${each}`),
    );
  });

  it("serves idle and new keys through a server that leaves, while a stream holds another", async () => {
    let endStream = () => {};
    const handler =
      (name: string): RequestHandler<RoutedKey> =>
      (request, response) => {
        if (request.url !== "/stream") return void response.end(name);
        response.flushHeaders();
        endStream = () => void response.end("whole");
      };
    const [a, b] = [await routing("a", handler("a")), await routing("b", handler("b"))];
    for (const path of ["/idle", "/other"]) assert.equal(await (await a.get(path)).text(), "a");
    const stream = await a.get("/stream");
    const left = a.keys.leave();
    for (const response of [await a.get("/idle"), await a.get("/new"), await b.get("/other")])
      assert.equal(await response.text(), "b");
    assert.equal((await b.keys.get(`${group}/stream`))?.owner, `${group}-a`);
    endStream();
    assert.equal(await stream.text(), "whole");
    await left;
  });

  it("lets a handler release its own key, and respond", async () => {
    const a = await routing("a", async (_request, response, { key, epoch }) => {
      await a.keys.release(key, epoch);
      response.end("gone");
    });
    assert.equal(await (await a.get("/session")).text(), "gone");
  });

  it("gives a key that a request has made a time to live, until something is stored", async () => {
    const a = await routing("a", async ({ url }, response, key) => {
      if (url?.endsWith("/add")) await add(key);
      response.end();
    });
    const ttlAfter = async (path: string) => (await a.get(path), (await a.keys.get(`${group}/n`))?.ttlMs);
    assert.deepEqual([await ttlAfter("/n"), await ttlAfter("/n/add"), await ttlAfter("/n")], [60_000, 0, 0]);
  });

  it("runs a new payment at a drained server", async () => {
    const [a] = [await server("a"), await server("b")];
    await must("drain", `${group}-a`);
    assert.equal(await a.once(`${group}/id`, PAYMENT), "paid");
    await assert.rejects(a.once(`${group}/client`, 1, PAYMENT), { code: ErrorCode.NOT_OWNER });
  });

  it("balances idle keys, and neither those in use nor finished requests", async () => {
    const a = await server("a", { balance: true });
    const names = (kind: string, length: number) => Array.from({ length }, (_, i) => `${group}/${kind}/${i}`);
    const hold = (name: string) =>
      new Promise<KeyContext>((begun) => void a.own(name, (key) => new Promise(() => begun(key))));
    const busy = await Promise.all(names("busy", 10).map(hold));
    await Promise.all(names("idle", 10).map((name) => a.own(name, () => {})));
    await Promise.all(names("payment", 200).map((name) => a.once(name, PAYMENT)));
    const b = await server("b", { balance: true });
    const moved = await until("ten keys move", WITHIN_MS, async () => {
      const keys = [];
      for await (const { key, owner } of b.list()) if (owner === `${group}-b`) keys.push(key);
      return keys.length >= 10 ? keys : null;
    });
    assert.deepEqual(moved, names("idle", 10));
    assert.ok(busy.every(({ signal }) => !signal.aborted));
  });

  it("keeps the lease of a server whose every turn takes nearly half of it", async () => {
    const { code, stdout, stderr } = await program(`
      const keys = connectKeys({ ...options, leaseMs: 4_000 });
      await keys.own(options.group, async ({ checkLease }) => {
        for (let turn = 0; turn < 5; turn++) {
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_900);
          checkLease();
          await new Promise(setImmediate);
        }
      });
      await keys.leave();`).ended;
    assert.equal(code, 0, stdout + stderr);
  });

  it("ends a server that hangs for longer than its lease, with a message and the code 75", async () => {
    const reader = await server("reader");
    const { child, ended: hasEnded } = program(`
      await connectKeys({ ...options, leaseMs: 1_000 }).own(options.group, () => {});
      console.log("ready");
      (await import("node:child_process")).spawnSync("cat", { stdio: "inherit" });`);
    await once(child.stdout, "data");
    await until("its key moves", WITHIN_MS, () => reader.own(group, () => true));
    child.stdin.end();
    const { code, stderr } = await hasEnded;
    assert.deepEqual([code, /^holdfast: this server has lost its lease/.test(stderr)], [75, true], stderr);
  });

  it("passes a lock on that was lost in an outage and never released, with a name or on a file", async () => {
    const nodes = cluster.endpoints.split(",");
    const [anna, bert] = [await connect({ nodes }), await connect({ nodes })];
    try {
      const names = ["leader", "demo:/leader"];
      const locks = await Promise.all(names.map((name) => anna.lock(name, { timeoutMs: 2_000 })));
      for (const node of ["n1", "n2"]) cluster.signal(node, "SIGSTOP");
      await until("both are lost", WITHIN_MS, () =>
        locks.every(({ signal, lost }) => signal.aborted && lost.aborted),
      ).finally(() => {
        for (const node of ["n1", "n2"]) cluster.signal(node, "SIGCONT");
      });
      for (const { checkLease } of locks) assert.throws(checkLease, { code: ErrorCode.LEASE_LOST });
      for (const name of names) {
        const next = await bert.lock(name, { deadlineMs: WITHIN_MS });
        await next.release();
        assert.deepEqual([next.signal.aborted, next.lost.aborted], [true, false]);
      }
    } finally {
      await Promise.all([anna.close(), bert.close()]);
    }
  });
});
