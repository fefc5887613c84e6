import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { v1 } from "../../../src/wire/index.js";
import { until } from "../../until.js";
import { ask, lock } from "./ask.js";
import { type DavNode, DavWorld } from "./dav-world.js";

const OPEN = v1.HandleState.HANDLE_OPEN;

describe("WebDAV when nodes go", () => {
  let world: DavWorld;

  beforeEach(async () => {
    world = await DavWorld.start("n1", "n2", "n3");
  });
  afterEach(() => world.destroy());

  const node = (i: number) => world.nodes[i] as DavNode;
  const status = async (...args: Parameters<typeof ask>) => (await ask(...args)).status;

  it("a lock holds on after its node has died, for its user at any other node, and readers are served", async () => {
    const at = "/demo/plan.txt";
    await ask("PUT", node(0).url + at, { body: "first" });
    const token = await lock(node(0).url + at);
    world.kill(node(0));
    const headers = { if: `(<${token}>)` };
    for (const { url } of [node(1), node(2)]) {
      assert.equal((await ask("GET", url + at, { user: "ben" })).status, 200);
      assert.equal(await status("PUT", url + at, { user: "ben", body: "ben's" }), 423);
      assert.equal(await status("LOCK", url + at, { headers }), 200);
      assert.equal(await status("PUT", url + at, { body: `at ${url}`, headers }), 204);
      assert.equal(readFileSync(join(world.share, "plan.txt"), "utf8"), `at ${url}`);
    }
    assert.equal(await status("UNLOCK", node(1).url + at, { headers: { "lock-token": `<${token}>` } }), 204);
    assert.equal(await status("PUT", node(2).url + at, { user: "ben", body: "ben's" }), 204);
  });

  it("a lock holds on also on a share that is not continuously available", async () => {
    await world.destroy();
    world = await DavWorld.startWith({ continuouslyAvailable: false }, "n1", "n2");
    const at = "/demo/plan.txt";
    await ask("PUT", node(0).url + at, { body: "first" });
    const headers = { if: `(<${await lock(node(0).url + at)}>)` };
    world.kill(node(0));
    assert.equal(await status("PUT", node(1).url + at, { user: "ben", body: "ben's" }), 423);
    assert.equal(await status("PUT", node(1).url + at, { body: "second", headers }), 204);
  });

  it("requests wait until a dead node's locks are taken over: none is refused", async () => {
    const at = `${node(1).url}/demo/plan.txt`;
    await ask("PUT", `${node(0).url}/demo/plan.txt`, { body: "first" });
    const headers = { if: `(<${await lock(`${node(0).url}/demo/plan.txt`)}>)` };
    world.end(node(0));
    const responded: number[] = [];
    const asked = [
      status("GET", at, { user: "ben" }),
      status("PROPFIND", at, { headers: { depth: "0" } }),
      status("PUT", at, { body: "second", headers }),
    ].map((response) => response.then((code) => void responded.push(code)));
    // It needs nobody's consent.
    await until("the file is described", 10_000, () => responded.length > 0);
    assert.deepEqual(responded, [207]);
    world.notice(node(0));
    await Promise.all(asked);
    assert.deepEqual(new Set(responded), new Set([200, 204, 207]));
  });

  it("a request that belongs to another living node is passed on once, with its body", async () => {
    const at = "/demo/big";
    await ask("PUT", node(0).url + at, { body: "first" });
    const token = await lock(node(0).url + at);
    const body = Buffer.alloc(900_000, "x");
    const headers = { if: `(<${token}>)`, expect: "100-continue" };
    assert.equal(await status("PUT", node(2).url + at, { body, headers }), 204);
    assert.ok(readFileSync(join(world.share, "big")).equals(body));
    // Passed on already: answered where it is.
    const passed = { ...headers, "holdfast-passed-on": "n3" };
    assert.notEqual(await status("PUT", node(0).url + at, { user: "ben", body, headers: passed }), 204);
  });

  it("a request that was forwarded to a host that died in silence ends when that is declared down", async () => {
    const at = "/demo/plan.txt";
    await ask("PUT", node(0).url + at, { body: "first" });
    const headers = { if: `(<${await lock(node(0).url + at)}>)` };
    const ignored: Socket[] = [];
    node(0).listener.removeAllListeners("connection");
    node(0).listener.on("connection", (socket) => ignored.push(socket));
    let outcome: unknown;
    void status("PUT", node(1).url + at, { body: "second", headers }).then(
      (code) => (outcome = code),
      () => (outcome = "closed"),
    );
    try {
      await until("the request is forwarded", 10_000, () => ignored.length > 0);
      world.kill(node(0));
      await until("the client may repeat it", 10_000, () => outcome === "closed");
    } finally {
      for (const socket of ignored) socket.destroy();
    }
    assert.equal(await status("PUT", node(1).url + at, { body: "second", headers }), 204);
  });

  it("an upload whose node dies leaves the old content, and works when it is repeated elsewhere", async () => {
    mkdirSync(join(world.share, "in"));
    writeFileSync(join(world.share, "in", "film"), "old");
    const body = Buffer.alloc(2_000_000, "y");
    const headers = { "content-length": String(body.length + 1) };
    // One byte never comes: it is in progress when its node goes.
    const broken = ask("PUT", `${node(0).url}/demo/in/film`, { body, headers }).then(
      () => "answered",
      () => "broken",
    );
    const staged = () => world.nodes[0]?.node.core.sessions.size === 1;
    await until("the upload has begun", 10_000, staged);
    world.kill(node(0));
    assert.equal(await broken, "broken");
    assert.equal(readFileSync(join(world.share, "in", "film"), "utf8"), "old");
    assert.equal(await status("PUT", `${node(1).url}/demo/in/film`, { body }), 204);
    assert.ok(readFileSync(join(world.share, "in", "film")).equals(body));
  });

  it("a lock that ran out lets others in, and is given back to a late client whose file is unchanged", async () => {
    const locked = () => [...world.coordinator.state.handles()].some((handle) => handle.state === OPEN);
    const at = `${node(0).url}/demo/letter`;
    await ask("PUT", at, { body: "draft" });
    const late = async () => {
      const token = await lock(at, { headers: { timeout: "Second-600" } });
      world.skip(400_000);
      assert.equal(await status("LOCK", at, { headers: { if: `(<${token}>)`, timeout: "Second-600" } }), 200);
      world.skip(590_000);
      assert.equal(await status("PUT", at, { user: "ben", body: "ben's" }), 423);
      await until("the lock has run out", 10_000, () => {
        world.skip(30_000);
        return !locked();
      });
      return { if: `(<${token}>)` };
    };
    const first = await late();
    assert.equal(await status("PUT", at, { body: "after lunch", headers: first }), 204);
    assert.ok(locked());
    assert.equal(await status("UNLOCK", at, { headers: { "lock-token": first.if.slice(1, -1) } }), 204);
    const second = await late();
    assert.equal(await status("PUT", at, { user: "ben", body: "ben's" }), 204);
    assert.equal(await status("PUT", at, { body: "too late", headers: second }), 412);
    assert.equal((await ask("GET", at)).body, "ben's");
  });
});
