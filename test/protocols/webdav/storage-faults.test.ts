import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import type { Vfs } from "../../../src/vfs/api.js";
import { fileError } from "../../../src/vfs/posix-errors.js";
import { access } from "../../../src/wire/access.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { withRealms } from "../../filenode/realms.js";
import { until } from "../../until.js";
import { type Response, type Ask, ask, hrefsIn, LOCK_BODY } from "./ask.js";
import { type DavNode, type DavOptions, DavWorld, PASSWORD } from "./dav-world.js";

const LIST = { headers: { depth: "1" } };

describe("WebDAV when the storage refuses, fails or hangs", () => {
  let world: DavWorld;
  let node: DavNode;
  let sockets: Socket[];
  /** Runs before each call of the storage. */
  let fault: (call: string, path: string) => void | Promise<void>;

  const storage = (vfs: Vfs): Vfs =>
    new Proxy(vfs, {
      get(target, call: string) {
        const method: unknown = Reflect.get(target, call);
        if (typeof method !== "function") return method;
        if (call === "names")
          return async function* (path: string) {
            await fault(call, path);
            yield* target.names(path);
          };
        return async (...args: unknown[]) => {
          await fault(call, String(args[0]));
          return method.apply(target, args) as unknown;
        };
      },
    });

  async function start(options: DavOptions = {}): Promise<void> {
    fault = () => {};
    world = await DavWorld.startWith({ storage, ...options }, "n1");
    node = world.nodes[0] as DavNode;
    sockets = [];
    node.listener.on("connection", (socket) => sockets.push(socket));
    mkdirSync(join(world.share, "box"));
    writeFileSync(join(world.share, "box", "a"), "old");
    assert.equal((await to("GET", "box/a")).body, "old");
  }
  afterEach(() => {
    fault = () => {};
    return world.destroy();
  });

  const to = (method: string, path: string, more: Ask = {}) => ask(method, `${node.url}/demo/${path}`, more);

  /** Lets time pass quickly until the request has ended. */
  async function hurried<T>(asked: Promise<T>): Promise<T> {
    let ended = false;
    const end = () => (ended = true);
    asked.then(end, end);
    await until("the request has ended", 60_000, () => {
      world.skip(4_000);
      return ended;
    });
    return asked;
  }

  function assertUnavailable({ status, headers, body }: Response): void {
    assert.deepEqual([status, headers["retry-after"]], [503, "5"], body);
  }

  const everyMethod = () =>
    Promise.all([
      to("GET", "box/a"),
      to("GET", "box/"),
      to("PROPFIND", "box", LIST),
      to("PUT", "box/a", { body: "new" }),
      to("MKCOL", "new"),
      to("DELETE", "box/a"),
      to("LOCK", "box/a", { body: LOCK_BODY }),
      to("COPY", "box", { headers: { destination: "/demo/copy" } }),
      to("MOVE", "box", { headers: { destination: "/demo/moved" } }),
    ]);

  it("answers 403 for what the node may not read, before any success", async () => {
    await start();
    fault = (call, path) => {
      if (/^(names|list|open)$/.test(call) && path.startsWith("box"))
        throw fileError(Object.assign(new Error("denied"), { code: "EACCES" }), `open ${path}`);
    };
    assert.equal((await to("PROPFIND", "box", LIST)).status, 403);
    assert.equal((await to("GET", "box/")).status, 403);
    assert.equal((await to("GET", "box/a")).status, 403);
    assert.deepEqual(hrefsIn(await to("PROPFIND", "", LIST)), ["/demo/", "/demo/box/"]);
  });

  it("moves by copy and delete where the storage does not rename", async () => {
    await start({ storage: withRealms });
    mkdirSync(join(world.share, "quota", "box"), { recursive: true });
    writeFileSync(join(world.share, "quota", "box", "replaced"), "");
    writeFileSync(join(world.share, "b"), "replaced");
    const move = async (from: string, destination: string) =>
      (await to("MOVE", from, { headers: { destination } })).status;
    assert.equal(await move("box", "/demo/quota/box"), 204);
    assert.equal(await move("quota/box/a", "/demo/b"), 204);
    assert.deepEqual(readdirSync(join(world.share, "quota", "box")), []);
    assert.deepEqual(hrefsIn(await to("PROPFIND", "", LIST)), ["/demo/", "/demo/b", "/demo/quota/"]);
    assert.equal((await to("GET", "b")).body, "old");
  });

  const failure = (code: string) => fileError(Object.assign(new Error(code), { code }), "the call");
  const asideOf = (name: string) =>
    readdirSync(world.share).find((each) => each.startsWith(`${name}.replaced-`));
  const hindrances: [what: string, status: number, hinder: () => Promise<unknown> | void][] = [
    ["another client has filled its name", 409, () => to("PUT", "target/theirs", { body: "new" })],
    [
      "another client has locked a file in it",
      409,
      () => to("LOCK", `${asideOf("target")}/kept`, { body: LOCK_BODY }),
    ],
    [
      "the storage renames no more",
      500,
      () => {
        fault = (call) => (call === "rename" ? Promise.reject(failure("EROFS")) : undefined);
      },
    ],
  ];
  for (const [what, expected, hinder] of hindrances)
    it(`says with ${expected} where the destination of a failed copy is, if ${what}`, async () => {
      await start();
      mkdirSync(join(world.share, "target"));
      writeFileSync(join(world.share, "target", "kept"), "kept");
      fault = async (call, path) => {
        if (call !== "names" || path !== "box" || !asideOf("target")) return;
        fault = () => {};
        await hinder();
        throw failure("EACCES");
      };
      const { status, body } = await to("COPY", "box", { headers: { destination: "/demo/target" } });
      assert.equal(status, expected, body);
      assert.ok(body.endsWith(`is now at /demo/${asideOf("target")}/\n`), body);
      assert.equal((await to("GET", `${asideOf("target")}/kept`)).body, "kept");
    });

  for (const code of [ErrorCode.FILE_NOT_AVAILABLE, ErrorCode.SHARE_UNAVAILABLE, ErrorCode.LEASE_LOST]) {
    const fail = () => {
      throw new HoldfastError(code, "the mount is gone");
    };

    it(`answers 503 to every method while ${ErrorCode[code]} lasts, and serves afterwards`, async () => {
      await start();
      fault = fail;
      (await hurried(everyMethod())).forEach(assertUnavailable);
      fault = () => {};
      assert.equal((await to("GET", "box/a")).body, "old");
    });

    it(`reports no file of a tree as failed for ${ErrorCode[code]}`, async () => {
      await start();
      fault = (call, path) => (call === "open" && path.endsWith("box/a") ? fail() : undefined);
      assertUnavailable(await hurried(to("COPY", "box", { headers: { destination: "/demo/copy" } })));
    });

    it(`completes an upload that meets ${ErrorCode[code]} for a moment`, async () => {
      await start();
      let left = 2;
      fault = (call) => (call === "create" && left-- > 0 ? fail() : undefined);
      assert.equal((await to("PUT", "box/a", { body: "new" })).status, 204);
      assert.equal(readFileSync(join(world.share, "box", "a"), "utf8"), "new");
    });
  }

  it("answers 503 while the node's lease has lapsed, but closes the connection of Finder", async () => {
    await start();
    node.lease.held = false;
    (await hurried(everyMethod())).forEach(assertUnavailable);
    await assert.rejects(
      hurried(to("GET", "box/a", { headers: { "user-agent": "WebDAVFS/3.0.0" } })),
      /hang up/,
    );
  });

  it("answers 503 to an upload whose node is declared down meanwhile", async () => {
    await start();
    const headers = { "content-length": 3, expect: "100-continue" };
    const sent = request(`${node.url}/demo/box/a`, {
      method: "PUT",
      auth: `anna:${PASSWORD}`,
      headers,
      agent: false,
    });
    const status = new Promise((resolve, reject) =>
      sent.on("response", (response) => resolve(response.resume().statusCode)).on("error", reject),
    );
    await new Promise((resolve) => sent.once("continue", resolve));
    await until("the upload has begun", 10_000, () =>
      [...node.node.core.sessions.values()].some(({ stagedIn }) => stagedIn !== null),
    );
    node.lease.held = false;
    world.notice(node);
    sent.end("new");
    assert.equal(await hurried(status), 503);
  });

  it("answers 503 where a call of the storage never returns", async () => {
    await start({ silenceMs: 2_000 });
    let release = (): void => {};
    const hung = new Promise<void>((resolve) => (release = resolve));
    fault = () => hung;
    try {
      (await Promise.all([to("GET", "box/a"), to("PROPFIND", "box", LIST)])).forEach(assertUnavailable);
    } finally {
      release();
    }
  });

  describe("a request that is given up changes nothing later", () => {
    const content = () => readFileSync(join(world.share, "box", "a"), "utf8");
    const parked = () => [...world.coordinator.state.pending()].length;
    const ended = () =>
      until("the request has ended", 10_000, () => world.audited.some(({ action }) => action !== "read"));

    /** Sends a PUT, whose connection times out once `waits` is true. */
    async function putInVain(waits: () => boolean): Promise<Response> {
      const put = to("PUT", "box/a", { body: "new" });
      await until("it waits", 30_000, waits);
      for (const socket of sockets) socket.emit("timeout");
      return put;
    }

    function gate() {
      let resolve = (): void => {};
      return { promise: new Promise<void>((open) => (resolve = open)), resolve };
    }

    /** Another client caches the file, and does not respond to the break. Resolves with the function that closes it. */
    async function cacheElsewhere(): Promise<() => Promise<unknown>> {
      const channel = node.node.connect({ principal: "user:ben", address: "" }, () => {});
      await channel.call({ attach: { open: { clientGuid: randomBytes(16), protocolVersion: 1 } } });
      const { open } = await channel.call({
        open: {
          share: "demo",
          path: "box/a",
          desiredAccess: access.readData,
          shareMode: { read: true, write: true, delete: true },
          disposition: v1.Disposition.OPEN,
          lease: { key: randomBytes(16), state: 7, version: 2 },
        },
      });
      assert.equal(open?.lease?.state, 7);
      return () => channel.call({ close: { handle: open?.handle ?? null } });
    }

    it("if it waits for another client", async () => {
      await start();
      const close = await cacheElsewhere();
      assertUnavailable(await putInVain(() => parked() > 0));
      assert.equal(parked(), 0);
      await close();
      await ended();
      assert.equal(content(), "old");
    });

    it("if its client has gone", async () => {
      await start();
      const close = await cacheElsewhere();
      const sent = request(`${node.url}/demo/box/a`, { method: "PUT", auth: `anna:${PASSWORD}` });
      sent.on("error", () => {}).end("new");
      await until("it waits", 10_000, () => parked() > 0);
      sent.destroy();
      await until("it is cancelled", 10_000, () => parked() === 0);
      await close();
      await ended();
      assert.equal(content(), "old");
    });

    it("if it waits for the storage before its change", async () => {
      await start();
      const hung = gate();
      let hangs = false;
      fault = () => ((hangs = true), hung.promise);
      assertUnavailable(await putInVain(() => hangs).finally(hung.resolve));
      await ended();
      assert.equal(content(), "old");
    });

    it("or else gets no response", async () => {
      await start();
      const hung = gate();
      const hasIntent = () => [...world.coordinator.state.effects()].length > 0;
      fault = () => (hasIntent() ? hung.promise : undefined);
      const put = putInVain(hasIntent).finally(hung.resolve);
      await assert.rejects(put, { code: "ECONNRESET" });
      await ended();
    });
  });

  it("cuts off request headers that trickle", async () => {
    await start({ silenceMs: 2_000 });
    const socket = connect(Number(new URL(node.url).port), "127.0.0.1");
    socket.on("error", () => undefined).resume();
    socket.write("GET /demo/ HTTP/1.1\r\nx-slow: ");
    try {
      await until("the connection is closed", 20_000, () => {
        if (socket.writable) socket.write("x");
        return socket.destroyed;
      });
    } finally {
      socket.destroy();
    }
  });
});
