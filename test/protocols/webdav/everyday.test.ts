import assert from "node:assert/strict";
import { readFileSync, statfsSync } from "node:fs";
import { join } from "node:path";
import { type Ask, ask, lock } from "./ask.js";
import { DavWorld, PASSWORD } from "./dav-world.js";

const ITSELF = { headers: { depth: "0" } };
const QUOTA = '<propfind xmlns="DAV:"><prop><quota-available-bytes/><quota-used-bytes/></prop></propfind>';

describe("everyday work over WebDAV", function () {
  this.timeout(120_000);
  let world: DavWorld;
  let url: string;

  before(async () => {
    world = await DavWorld.start("n1");
    url = world.nodes[0]?.url ?? "";
  });
  after(() => world.destroy());

  async function responded(status: number, method: string, path: string, more: Ask = {}) {
    const response = await ask(method, url + path, more);
    assert.equal(response.status, status, `${method} ${path}`);
    return response;
  }

  it("takes two entries of the log for a PUT of any size, and none for reading", async () => {
    const entries = async (...args: Parameters<typeof responded>) => {
      const before = world.coordinator.revision;
      await responded(...args);
      return world.coordinator.revision - before;
    };
    // A user's first request opens a session.
    await responded(207, "PROPFIND", "/demo/", ITSELF);
    for (const size of [0, 10, 5_000_000]) {
      const at = `/demo/size-${size}`;
      const body = Buffer.alloc(size, "x");
      assert.equal(await entries(201, "PUT", at, { body }), 2, at);
      assert.equal(await entries(204, "PUT", at, { body }), 2, at);
      assert.equal(await entries(200, "GET", at), 0, at);
      assert.equal(await entries(200, "HEAD", at), 0, at);
    }
    assert.equal(await entries(206, "GET", "/demo/size-10", { headers: { range: "bytes=2-" } }), 0);
    assert.equal(await entries(207, "PROPFIND", "/demo/", { headers: { depth: "1" } }), 0);
  });

  it("tells the room of a share to those who ask for it by name, and refuses what cannot fit", async () => {
    const { body } = await responded(207, "PROPFIND", "/demo/", { ...ITSELF, body: QUOTA });
    const told = (name: string) => Number(new RegExp(`<D:quota-${name}-bytes>(\\d+)<`).exec(body)?.[1]);
    const { blocks, bsize } = statfsSync(world.share);
    // Others write to the same disk: only its size stands still.
    assert.ok(told("available") > 0 && told("used") > 0, body);
    assert.ok(told("available") + told("used") <= blocks * bsize, body);
    assert.doesNotMatch((await responded(207, "PROPFIND", "/demo/", ITSELF)).body, /quota/);
    const set =
      '<propertyupdate xmlns="DAV:"><set><prop><quota-used-bytes>1</quota-used-bytes></prop></set></propertyupdate>';
    assert.match((await responded(207, "PROPPATCH", "/demo/", { body: set })).body, /HTTP\/1.1 403/);
    const headers = {
      "x-expected-entity-length": String(2 * blocks * bsize),
      "transfer-encoding": "chunked",
    };
    await responded(507, "PUT", "/demo/huge", { headers });
  });

  it("saves as Finder does: nothing first, then in chunks under a lock, and the same for ._name", async () => {
    assert.match((await responded(200, "OPTIONS", "/demo/")).headers["dav"] ?? "", /\b2\b/);
    for (const name of ["photo.jpg", "._photo.jpg"]) {
      const at = `/demo/${name}`;
      await responded(404, "PROPFIND", at, ITSELF);
      await responded(201, "PUT", at, { body: "" });
      const token = await lock(url + at, { headers: { depth: "0", timeout: "Second-600" } });
      const own = { if: `(<${token}>)` };
      const content = Buffer.alloc(300_000, name);
      const authorization = `Basic ${btoa(`anna:${PASSWORD}`)}`;
      const headers = { ...own, authorization, "x-expected-entity-length": String(content.length) };
      const body = new Blob([content]).stream();
      assert.equal((await fetch(url + at, { method: "PUT", headers, body, duplex: "half" })).status, 204);
      const refreshed = await responded(200, "LOCK", at, { headers: { ...own, timeout: "Second-600" } });
      assert.match(refreshed.body, /Second-600</);
      await responded(204, "UNLOCK", at, { headers: { "lock-token": `<${token}>` } });
      assert.ok(readFileSync(join(world.share, name)).equals(content));
    }
  });

  it("edits as Office does: it asks up to the root, locks, saves, and trusts 304", async () => {
    const at = "/demo/letters/offer.docx";
    await responded(201, "MKCOL", "/demo/letters");
    await responded(201, "PUT", at, { body: "draft" });
    for (const path of [at, "/demo/letters/", "/demo", "/"]) {
      assert.equal((await responded(200, "OPTIONS", path, { user: "" })).headers["ms-author-via"], "DAV");
      await responded(200, "HEAD", path);
    }
    const token = await lock(url + at, { headers: { timeout: "Second-3600" } });
    const headers = { if: `(<${token}>)` };
    const cached = { headers: { "if-none-match": (await responded(200, "GET", at)).headers["etag"] ?? "" } };
    await responded(304, "GET", at, cached);
    await responded(204, "PUT", at, { body: "final", headers });
    await responded(200, "LOCK", at, { headers });
    assert.ok((await responded(207, "PROPFIND", at, ITSELF)).body.includes(token));
    await responded(204, "UNLOCK", at, { headers: { "lock-token": token } });
    assert.equal((await responded(200, "GET", at, cached)).body, "final");
  });
});
