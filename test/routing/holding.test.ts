import assert from "node:assert/strict";
import { once } from "node:events";
import { type IncomingMessage, request, type ServerResponse } from "node:http";
import { PassThrough, pipeline } from "node:stream";
import { text } from "node:stream/consumers";
import { setImmediate as turn } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import express from "express";
import type { Handling, RequestHandler, RouteOptions } from "../../src/client/keys/routing/route-options.js";
import { until } from "../integration/cluster.js";
import { StandInGroup } from "./stand-in.js";

const WITHIN_MS = 20_000;

describe("a routed request", function () {
  this.timeout(2 * WITHIN_MS);
  let group: StandInGroup;
  let errors: unknown[];
  beforeEach(() => void ([group, errors] = [new StandInGroup(), []]));
  afterEach(() => group.close());

  /** The ports of the key's owner and of its peer. */
  async function serve(
    handler: RequestHandler<unknown>,
    { keyOf = () => "k", ...options }: RouteOptions & { keyOf?: Handling["keyOf"] } = {},
    app = () => express(),
  ) {
    group.owners.set("k", "a");
    const servers = [await group.join("a"), await group.join("b")];
    for (const { http, routes } of servers)
      http.on(
        "request",
        app().use(routes.requests(keyOf, handler, { onError: (error) => errors.push(error), ...options })),
      );
    return servers.map(({ port }) => port) as [number, number];
  }
  function send(port: number, body = "") {
    const headers = { "content-type": "application/json" };
    const options = { host: "127.0.0.1", localAddress: "127.0.0.7", method: "POST", agent: false };
    return request({ ...options, port, headers })
      .on("error", () => {})
      .end(body);
  }
  async function ask(port: number, body = "") {
    const [response] = (await once(send(port, body), "response")) as [IncomingMessage];
    return { status: response.statusCode, headers: response.headers, body: await text(response) };
  }
  /** Sends a request, whose client leaves once the handler has it. */
  async function abandon(handler: RequestHandler<unknown>, options: RouteOptions = {}) {
    let isClosed = false;
    const [port] = await serve((incoming, response, key) => {
      response.on("close", () => (isClosed = true));
      return handler(incoming, response, key);
    }, options);
    const sent = send(port);
    const run = await until("the handler runs", WITHIN_MS, () => group.runs[0]);
    sent.destroy();
    await until("the client has left", WITHIN_MS, () => isClosed);
    await turn();
    return run;
  }

  for (const method of ["end", "destroy"] as const)
    it(`holds its key after its client has left, until the application calls ${method}`, async () => {
      let kept: ServerResponse | undefined;
      const run = await abandon(async (_incoming, response) => void (kept = response));
      assert.equal(run.hasExited, false);
      kept?.[method]();
      assert.equal(run.hasExited, true);
    });

  it("that waits for an expired lease ends soon after its client has left, and is served if that has stayed", async () => {
    const waits: (() => void)[] = [];
    group.expiredLease = { changed: () => new Promise((wake) => waits.push(wake)) };
    const [port] = await serve((_, response) => void response.end("served"), { keyOf: () => "new" });
    const [leaving, staying] = [send(port), ask(port)];
    await until("both requests wait", WITHIN_MS, () => waits.length === 2);
    leaving.destroy();
    await until("only one waits again", WITHIN_MS, async () => {
      for (const wake of waits.splice(0)) wake();
      await turn();
      return waits.length === 1;
    });
    group.expiredLease = null;
    waits[0]?.();
    assert.equal((await staying).body, "served");
    assert.equal(group.runs.length, 1);
  });

  it("loses its key after the grace, if its handler never ends", async () => {
    const kept: unknown[] = [];
    const run = await abandon(() => new Promise((resolve) => kept.push(resolve)), { graceMs: 20 });
    run.abort(false);
    assert.equal(run.hasExited, false);
    await until("the key is let go", WITHIN_MS, () => run.hasExited);
  });

  it("lets its key go when a download is broken off", async () => {
    const source = new PassThrough();
    const run = await abandon((_incoming, response) => void pipeline(source, response, () => {}));
    assert.equal(run.hasExited, true);
  });

  it("lets its key go when the application has dropped its response", async () => {
    const run = await abandon((_incoming, response) => response.write("an event"));
    setFlagsFromString("--expose-gc");
    const collect = runInNewContext("gc") as () => void;
    await until("the key is let go", WITHIN_MS, () => (collect(), run.hasExited));
  });

  it("gets the response of a handler that gives its body up", async () => {
    const ports = await serve(async (incoming, response) => {
      for await (const _ of incoming) break;
      response.writeHead(413).end();
    });
    for (const port of ports) assert.equal((await ask(port, "x".repeat(2_000))).status, 413);
    await until("the key is let go", WITHIN_MS, () => group.runs.every((run) => run.hasExited));
    assert.deepEqual(errors, []);
  });

  it("gets the router's error without the handler's headers, and survives a late write", async () => {
    const ports = await serve((_incoming, response) => {
      response.setHeader("cache-control", "max-age=86400").statusMessage = "Fine";
      queueMicrotask(() => response.write("late"));
      throw new Error("a bug");
    });
    for (const port of ports) {
      const { status, headers } = await ask(port);
      assert.deepEqual(
        [status, headers["cache-control"], headers["x-powered-by"]],
        [500, undefined, "Express"],
      );
    }
  });

  it("is an error at every server if its body was read before", async () => {
    const app = () => express().use(express.json());
    for (const port of await serve(() => assert.fail(), {}, app))
      assert.equal((await ask(port, "{}")).status, 500);
    assert.equal(errors.filter((error) => /body was read before/.test(String(error))).length, 2);
  });

  it("waits for its key's name, and has the client's address", async () => {
    const handler: RequestHandler<unknown> = (incoming, response) =>
      response.end((incoming as express.Request).ip);
    for (const port of await serve(handler, { keyOf: () => turn("k") }))
      assert.equal((await ask(port, "{}")).body, "127.0.0.7");
  });

  it("makes no key if keyOf rejects it", async () => {
    const keyOf = () => Promise.reject(Object.assign(new Error("no token"), { status: 401 }));
    for (const port of await serve(() => assert.fail(), { keyOf }))
      assert.equal((await ask(port)).status, 401);
    assert.deepEqual([group.runs, errors], [[], []]);
  });
});
