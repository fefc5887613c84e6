import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { connect } from "node:net";
import { join } from "node:path";
import { PIPELINED_MAX } from "../../../src/protocols/pipelining.js";
import { OWNER_ELEMENTS_MAX } from "../../../src/protocols/webdav/lock-requests.js";
import { SHARED_LOCKS_MAX } from "../../../src/protocols/webdav/locks.js";
import { PROPERTIES_MAX } from "../../../src/protocols/webdav/properties.js";
import { parseXml, XML_EXPANDED_MAX } from "../../../src/protocols/webdav/xml.js";
import type { Vfs } from "../../../src/vfs/api.js";
import { limits } from "../../../src/wire/limits.js";
import { until } from "../../until.js";
import { ask, hrefsIn, lock, LOCK_BODY } from "./ask.js";
import { DavWorld, PASSWORD } from "./dav-world.js";

const times = (count: number, make: (i: number) => string) =>
  Array.from({ length: count }, (_, i) => make(i));

describe("WebDAV at its limits", function () {
  this.timeout(60_000);
  let world: DavWorld;
  let url: string;
  let stores: Vfs[];

  beforeEach(async () => {
    stores = [];
    world = await DavWorld.startWith({ storage: (vfs) => (stores.push(vfs), vfs) }, "n1");
    url = `${world.nodes[0]?.url}/demo`;
    writeFileSync(join(world.share, "f"), "");
  });
  afterEach(() => world.destroy());

  const status = async (method: string, path: string, body = "") =>
    (await ask(method, `${url}/${path}`, { body, headers: { depth: "0" } })).status;
  const edge = async (max: number, run: (count: number) => Promise<unknown>) => [
    await run(max),
    await run(max + 1),
  ];

  it("free space, where the storage reports a size", async () => {
    const putWith = (totalBytes: number) => {
      for (const vfs of stores) vfs.space = async () => ({ totalBytes, freeBytes: 0, availableBytes: 0 });
      return status("PUT", "f", "x".repeat(limits.chunkBytesMax + 1));
    };
    assert.deepEqual([await putWith(0), await putWith(2 ** 30)], [204, 507]);
  });

  it("components of a path", async () => {
    const get = (depth: number) => status("GET", times(depth, () => "d").join("/"));
    assert.deepEqual(await edge(limits.pathDepthMax, get), [404, 414]);
  });

  it("properties of a request", async () => {
    const prop = (count: number) => `<prop>${times(count, (i) => `<p${i}/>`).join("")}</prop>`;
    const find = (count: number) =>
      status("PROPFIND", "f", `<propfind xmlns="DAV:">${prop(count)}</propfind>`);
    const patch = (count: number) =>
      status("PROPPATCH", "f", `<propertyupdate xmlns="DAV:"><set>${prop(count)}</set></propertyupdate>`);
    for (const run of [find, patch]) assert.deepEqual(await edge(PROPERTIES_MAX, run), [207, 413]);
  });

  it("attributes, and namespaces as they would be written out", () => {
    const attributes = (count: number) => Buffer.from(`<a ${times(count, (i) => `a${i}=""`).join(" ")}/>`);
    parseXml(attributes(limits.xmlElementsMax));
    assert.throws(() => parseXml(attributes(limits.xmlElementsMax + 1)), { status: 400 });
    const spaced = (count: number) =>
      Buffer.from(`<a xmlns="${"s".repeat(1_024)}">${"<b/>".repeat(count - 1)}</a>`);
    parseXml(spaced(XML_EXPANDED_MAX / 1_024));
    assert.throws(() => parseXml(spaced(XML_EXPANDED_MAX / 1_024 + 1)), { status: 413 });
  });

  it("shared locks of a file, and elements of their owners", async () => {
    const shared = LOCK_BODY.replace("exclusive", "shared");
    const owned = (count: number) => status("LOCK", "f", shared.replace("anna", "<D:a/>".repeat(count - 2)));
    assert.deepEqual(await edge(OWNER_ELEMENTS_MAX, owned), [200, 400]);
    for (let held = 1; held < SHARED_LOCKS_MAX; held++) assert.equal(await status("LOCK", "f", shared), 200);
    assert.equal(await status("LOCK", "f", shared), 507);
  });

  it("pipelined requests", async () => {
    const responded = (count: number) =>
      new Promise<boolean>((resolve) => {
        let text = "";
        const socket = connect(Number(new URL(url).port), "127.0.0.1").on("error", () => {});
        socket.on("close", () => resolve(text.split("HTTP/1.1 200").length > count));
        socket.on(
          "data",
          (data) => (text += String(data)).split("HTTP/1.1 200").length > count && socket.end(),
        );
        socket.write("OPTIONS / HTTP/1.1\r\nHost: h\r\n\r\n".repeat(count));
      });
    assert.deepEqual([await responded(PIPELINED_MAX), await responded(10 * PIPELINED_MAX)], [true, false]);
  });

  it("an upload whose lock ends meanwhile gets no 500, and its repeat is judged anew", async () => {
    const token = await lock(`${url}/f`);
    const headers = { if: `(<${token}>)` };
    const upload = request(`${url}/f`, { method: "PUT", auth: `anna:${PASSWORD}`, headers, agent: false });
    const outcome = once(upload, "response");
    const isStaged = () =>
      readdirSync(world.share, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())
        .length > 1;
    upload.write("new");
    await until("it has begun", 30_000, () => isStaged());
    await ask("UNLOCK", `${url}/f`, { headers: { "lock-token": `<${token}>` } });
    upload.end();
    await assert.rejects(outcome, /socket hang up/);
    assert.equal((await ask("PUT", `${url}/f`, { body: "new", headers })).status, 412);
  });

  it("stored properties that no node has written spoil no listing", async () => {
    const stored = ["null", "7", "{}", '{"properties":[null,{"name":1}],"lapsed":5}', "[".repeat(70_000)];
    mkdirSync(join(world.share, ".holdfast-dav"));
    for (const [i, text] of stored.entries()) {
      writeFileSync(join(world.share, `${i}`), "");
      writeFileSync(join(world.share, ".holdfast-dav", `${i}`), text);
    }
    const listing = await ask("PROPFIND", url, { headers: { depth: "1" } });
    assert.equal(hrefsIn(listing).length, stored.length + 2);
  });
});
