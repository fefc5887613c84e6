/** What routed requests cost the log. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, get, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import type { ResumeKeys } from "../../src/client/index.js";
import { type LocalCluster, startCluster } from "../../src/testing/index.js";
import { spiedKeys } from "../integration/key-spy.js";
import { until } from "../until.js";

const WITHIN_MS = 60_000;
const KEYS = Array.from({ length: 20 }, (_, i) => `/${i}`);

describe("routed requests", () => {
  let cluster: LocalCluster;
  const started: { keys: ResumeKeys; http: Server }[] = [];
  const stop = ({ keys, http }: (typeof started)[number]) => {
    keys.close();
    http.close().closeAllConnections();
  };
  beforeEach(async () => void (cluster = await startCluster()));
  afterEach(() => (started.splice(0).forEach(stop), cluster.close()));

  async function start(server: string, leaseMs: number) {
    const http = createServer();
    await once(http.listen(0, "127.0.0.1"), "listening");
    const address = `127.0.0.1:${(http.address() as AddressInfo).port}`;
    const { keys, spy } = spiedKeys([...cluster.nodes], { server, address, leaseMs, onLeaseLost() {} });
    const seen = { requests: 0, closed: 0 };
    http.on("request", (_request, response) => (seen.requests++, response.on("close", () => seen.closed++)));
    http.on(
      "request",
      keys.route(
        ({ url }) => url,
        (_request, response) => void response.end(server),
      ),
    );
    started.push({ keys, http });
    const ask = async (key: string) => (await fetch(`http://${address}${key}`)).text();
    return { keys, spy, http, address, seen, ask };
  }

  it("that wait for a dead owner claim each key once to find it, and once to take it", async () => {
    const [owner, peer] = [await start("owner", 5_000), await start("peer", 30_000)];
    await Promise.all([...KEYS.map(owner.ask), peer.keys.register()]);
    stop(owner);
    const served = await Promise.all([...KEYS, ...KEYS].map(peer.ask));
    assert.deepEqual(new Set(served), new Set(["peer"]));
    assert.ok(peer.spy.claims <= 2 * KEYS.length, `${peer.spy.claims} claims`);
  });

  it("need no claim for any of more than 10,000 keys that their server has used", async () => {
    const { keys, spy, ask } = await start("server", 60_000);
    await Promise.all(Array.from({ length: 10_500 }, (_, i) => keys.own(`/${i}`, () => {})));
    spy.claims = 0;
    await Promise.all(KEYS.map(ask));
    assert.equal(spy.claims, 0);
  });

  it("that wait for the lease make a key only if one of its clients has stayed", async () => {
    const { keys, spy, address, seen, ask } = await start("server", 30_000);
    spy.isSilent = true;
    const leaving = KEYS.map((key) => get(`http://${address}${key}`).on("error", () => {}));
    await until("the requests have come", WITHIN_MS, () => seen.requests === KEYS.length);
    const staying = ask("/7");
    for (const request of leaving) request.destroy();
    await until("their clients have left", WITHIN_MS, () => seen.closed === KEYS.length);
    spy.isSilent = false;
    assert.equal(await staying, "server");
    assert.equal(spy.claims, 1);
    assert.equal(await keys.get("/8"), null);
  });
});
