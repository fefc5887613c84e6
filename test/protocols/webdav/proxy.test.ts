import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { isIP } from "node:net";
import { join } from "node:path";
import { DavError } from "../../../src/protocols/webdav/errors.js";
import { Origins } from "../../../src/protocols/webdav/origin.js";
import { Urls } from "../../../src/protocols/webdav/urls.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { seedOr } from "../../soak.js";
import { ask, hrefsIn, lock } from "./ask.js";
import { type DavOptions, DavWorld } from "./dav-world.js";

const LIST = { depth: "1" };

describe("WebDAV behind a reverse proxy", () => {
  let world: DavWorld;
  afterEach(() => world.destroy());

  async function start(options: DavOptions): Promise<[string, string]> {
    world = await DavWorld.startWith(options, "n1", "n2");
    mkdirSync(join(world.share, "box"));
    writeFileSync(join(world.share, "box", "a"), "a");
    return world.nodes.map(({ url }) => url) as [string, string];
  }

  const ways = [
    ["that keeps the prefix", { pathPrefix: "/x/files/" }, "/x/files", {}],
    ["that removes the prefix and says so", {}, "", { "x-forwarded-prefix": "/x/files" }],
  ] as const;
  for (const [name, options, sent, told] of ways)
    it(`has the prefix in every URL, with a proxy ${name}`, async () => {
      const [first, second] = await start(options);
      const through = (method: string, path: string, headers = {}, node = first) =>
        ask(method, node + sent + path, { headers: { host: "example.org", ...told, ...headers } });
      assert.deepEqual(hrefsIn(await through("PROPFIND", "/", LIST)), ["/x/files/", "/x/files/demo/"]);
      assert.deepEqual(hrefsIn(await through("PROPFIND", "/demo/box", LIST)), [
        "/x/files/demo/box/",
        "/x/files/demo/box/a",
      ]);
      assert.match((await through("GET", "/demo/box/")).body, /href="\/x\/files\/demo\/box\/a"/);
      const token = await lock(`${first}${sent}/demo/box/a`, { headers: told });
      assert.match(
        (await through("PROPFIND", "/demo/box/a")).body,
        /<D:lockroot><D:href>\/x\/files\/demo\/box\/a</,
      );
      assert.match((await through("DELETE", "/demo/box")).body, /<D:href>\/x\/files\/demo\/box\/a</);
      assert.equal((await through("COPY", "/demo/box/a", { destination: "/demo/box/b" })).status, 502);
      const url = "https://example.org/x/files/demo/box";
      const move = { destination: `${url}/b`, if: `<${url}/a> (<${token}>)` };
      assert.equal((await through("MOVE", "/demo/box/a", move, second)).status, 201);
      assert.deepEqual(readdirSync(join(world.share, "box")), ["b"]);
    });

  it("lists nothing for a proxy that removes the configured prefix without saying so", async () => {
    const [url] = await start({ pathPrefix: "/files" });
    const { status, body } = await ask("PROPFIND", `${url}/demo/box`, { headers: LIST });
    assert.equal(status, 404);
    assert.match(body, /below \/files\/: a proxy must forward the path unchanged/);
  });

  const forwarded = {
    host: "upstream",
    "x-forwarded-host": "example.org:8443",
    destination: "https://example.org:8443/demo/b",
  };

  it("takes the host from a trusted proxy, also for the node that holds the lock", async () => {
    const [first, second] = await start({ trustedProxies: ["127.0.0.0/8"] });
    const token = await lock(`${first}/demo/box/a`);
    const { status } = await ask("MOVE", `${second}/demo/box/a`, {
      headers: { ...forwarded, if: `(<${token}>)` },
    });
    assert.equal(status, 201);
    assert.equal(readFileSync(join(world.share, "b"), "utf8"), "a");
  });

  it("takes it from no other peer, and names both hosts", async () => {
    const [url] = await start({ trustedProxies: ["192.0.2.1"] });
    const { status, body } = await ask("MOVE", `${url}/demo/box/a`, { headers: forwarded });
    assert.equal(status, 502);
    assert.match(body, /example\.org:8443.* not below upstream\/.*dav\.trustedProxies/);
  });

  it("slows and logs the client with the wrong password, not the proxy", async () => {
    const [url] = await start({ trustedProxies: ["127.0.0.1"] });
    const from = async (address: string, more: object) =>
      (await ask("HEAD", `${url}/demo/box/a`, { headers: { "x-forwarded-for": address }, ...more })).status;
    for (let i = 0; i < 5; i++) assert.equal(await from("192.0.2.7", { password: "stale" }), 401);
    // The guard's pause is the only timer of exactly one second that is not periodic.
    const { scheduler } = world.runtime;
    const after = scheduler.after.bind(scheduler);
    let pauses = 0;
    scheduler.after = (ms, run, kind) => {
      if (ms === 1_000 && kind !== "routine") pauses += 1;
      return after(ms, run);
    };
    assert.equal(await from("192.0.2.8", { user: "ben" }), 200);
    assert.equal(pauses, 0);
    assert.equal(await from("192.0.2.7", { user: "nobody" }), 401);
    assert.equal(pauses, 1);
    const lines = world.log.lines
      .filter(({ message }) => message === "login refused")
      .map(({ fields }) => fields);
    const line = { protocol: "webdav", address: "192.0.2.7" };
    assert.deepEqual(lines.slice(4), [
      { ...line, user: "anna", reason: "wrong password" },
      { ...line, user: "nobody", reason: "unknown user" },
    ]);
  });

  it("sends CORS headers to the listed origins only, and to none by default", async () => {
    const origin = "https://app.example.org";
    const cors = async (method: string, url: string, headers: Record<string, string>) => {
      const response = await ask(method, `${url}/demo/box/a`, { user: "", headers });
      return Object.fromEntries(
        Object.entries(response.headers).filter(([name]) => name.startsWith("access-control")),
      );
    };
    assert.deepEqual(await cors("OPTIONS", (await start({}))[0], { origin }), {});
    await world.destroy();
    const [url] = await start({ corsOrigins: [origin] });
    const preflight = await cors("OPTIONS", url, {
      origin,
      "access-control-request-headers": "authorization, depth",
    });
    assert.equal(preflight["access-control-allow-headers"], "authorization, depth");
    assert.match(preflight["access-control-allow-methods"] ?? "", /PROPFIND/);
    assert.equal((await cors("GET", url, { origin }))["access-control-allow-origin"], origin);
    assert.deepEqual(await cors("OPTIONS", url, { origin: `${origin}.example.net` }), {});
  });
});

describe("the origin of a WebDAV request", () => {
  const origins = new Origins({ trustedProxies: ["10.0.0.0/24", "fd00::/8"] });
  const of = (remoteAddress: string, headers: object) =>
    origins.of({ socket: { remoteAddress }, headers } as IncomingMessage);

  it("is the last address that no trusted proxy has", () => {
    for (const [peer, hops, client] of [
      ["10.0.1.1", "192.0.2.1", "10.0.1.1"],
      ["10.0.0.255", "192.0.2.9, 192.0.2.1", "192.0.2.1"],
      ["::ffff:10.0.0.1", "192.0.2.1:4711,10.0.0.2", "192.0.2.1"],
      ["fd00::1", "[2001:db8::1]:4711", "2001:db8::1"],
      ["10.0.0.1", "192.0.2.1, unknown", "10.0.0.1"],
      ["10.0.0.1", "", "10.0.0.1"],
    ] as const)
      assert.equal(of(peer, { "x-forwarded-for": hops }).address, client, `${peer} ${hops}`);
  });

  it("and its URLs are read from any bytes, or refused; an href leads back to its place", () => {
    const random = new Prng([seedOr(9), 8, 7, 6]);
    const parts = [
      "/",
      "/",
      "%",
      "%2f",
      "%C3",
      "\xa4",
      "\xe4",
      "%0d",
      ".",
      ",",
      ":",
      "[",
      "]",
      "::1",
      "a",
      "?",
      "#",
      " ",
    ];
    const text = () =>
      Array.from({ length: random.below(7) }, () => parts[random.below(parts.length)]).join("");
    let read = 0;
    for (let i = 0; i < 3_000; i++)
      try {
        const origin = of("10.0.0.1", { "x-forwarded-for": text(), "x-forwarded-prefix": `/${text()}` });
        assert.notEqual(isIP(origin.address), 0);
        const urls = new Urls(`/${text()}`, origin, (name) => name);
        const href = urls.href(urls.place, false);
        assert.match(href, /^\/(?!\/)[\w%./]*$/);
        assert.deepEqual(urls.placeOf(href), urls.place);
        read += 1;
      } catch (error) {
        if (!(error instanceof DavError)) throw error;
      }
    assert.ok(read > 300, String(read));
  });
});
