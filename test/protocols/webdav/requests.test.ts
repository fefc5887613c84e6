import assert from "node:assert/strict";
import { chmodSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { maxHeaderSize } from "node:http";
import { join } from "node:path";
import { Prng } from "../../../src/testing/sim/prng.js";
import { ErrorCode } from "../../../src/wire/errors.js";
import { hex } from "../../../src/wire/format.js";
import { limits } from "../../../src/wire/limits.js";
import { v1 } from "../../../src/wire/index.js";
import { until } from "../../until.js";
import { seedOr } from "../../soak.js";
import { ask, lock, LOCK_BODY } from "./ask.js";
import { type DavNode, DavWorld } from "./dav-world.js";

const PROPFIND = '<propfind xmlns="DAV:"><prop><getetag/><x xmlns="urn:other"/></prop></propfind>';

describe("requests of WebDAV", () => {
  let world: DavWorld;
  let node: DavNode;
  let url: string;

  before(async () => {
    world = await DavWorld.start("n1");
    node = world.nodes[0] as DavNode;
    url = `${node.url}/demo`;
  });
  after(() => world.destroy());

  const status = async (...args: Parameters<typeof ask>) => (await ask(...args)).status;

  it("want a login, but for OPTIONS", async () => {
    assert.equal(await status("OPTIONS", `${node.url}/`, { user: "" }), 200);
    const rejected = await ask("GET", `${url}/`, { user: "" });
    assert.equal(rejected.status, 401);
    assert.match(rejected.headers["www-authenticate"] ?? "", /^Basic /);
    assert.equal(await status("GET", `${url}/`, { password: "wrong" }), 401);
    assert.equal(
      await status("PROPFIND", `${node.url}/`, { user: "OFFICE\\Anna", headers: { depth: "1" } }),
      207,
    );
  });

  it("know names as they are: letters of all kinds, percent signs, 255 bytes, both ways to write accents", async () => {
    const names = [
      "a%b",
      "a#b",
      "a&b<c>",
      " space ",
      "Grüße",
      "x".repeat(255),
      "😀",
      "Käse".normalize("NFD"),
    ];
    await ask("MKCOL", `${url}/moved`);
    for (const name of names) {
      const at = `${url}/${encodeURIComponent(name)}`;
      assert.equal(await status("PUT", at, { body: name }), 201, name);
      assert.equal((await ask("GET", at)).body, name);
      assert.match((await ask("PROPFIND", at, { headers: { depth: "0" } })).body, /200 OK/);
      assert.ok(readdirSync(world.share).includes(name));
      const destination = `${url}/moved/${encodeURIComponent(name)}`;
      assert.equal(await status("MOVE", at, { headers: { destination } }), 201, name);
      assert.deepEqual(readdirSync(join(world.share, "moved")), [name]);
      // Back by the name that a listing gives it.
      const listed = await ask("PROPFIND", `${url}/moved`, { headers: { depth: "1" } });
      const href = /<D:href>(\/demo\/moved\/[^<]+)</.exec(listed.body)?.[1];
      assert.equal(await status("MOVE", node.url + href, { headers: { destination: at } }), 201, name);
      assert.equal((await ask("GET", at)).body, name);
    }
    assert.equal(await status("GET", `${url}/${encodeURIComponent("Grüße".normalize("NFD"))}`), 200);
    assert.equal(await status("PUT", `${url}/${"x".repeat(256)}`, { body: "" }), 400);
    for (const path of ["/demo/%80", "/demo/100%", "/demo/a%2fb", "/demo/..%2f..", "/demo/%2e%2e/x"])
      assert.equal(await status("GET", node.url + path), 400, path);
    assert.equal(await status("GET", `${url}/.holdfast/x`), 404);
  });

  it("with conditions are judged by the entity tag, also if a rival has stored the same content", async () => {
    const at = `${url}/tagged`;
    const etag = (await ask("PUT", at, { body: "one" })).headers["etag"] ?? "";
    assert.equal(await status("GET", at, { headers: { "if-none-match": etag } }), 304);
    assert.equal(await status("PUT", at, { body: "two", headers: { "if-match": etag } }), 204);
    for (const body of ["two", "six", "three"])
      for (const headers of [{ "if-match": etag }, { "if-none-match": "*" }])
        assert.equal(await status("PUT", at, { body, headers }), 412);
    assert.equal((await ask("GET", at)).body, "two");
  });

  it("with conditions may be repeated by the holder of the file's lock", async () => {
    const at = `${url}/repeated`;
    const etag = (await ask("PUT", at, { body: "one" })).headers["etag"] ?? "";
    const token = await lock(at);
    const save = (body: string, more: Record<string, string> = { if: `(<${token}>)` }) =>
      status("PUT", at, { body, headers: { "if-match": etag, ...more } });
    assert.deepEqual(
      [await save("two"), await save("two"), await save("six"), await save("two", {})],
      [204, 204, 412, 412],
    );
    assert.equal(await status("UNLOCK", at, { headers: { "lock-token": `<${token}>` } }), 204);
  });

  it("that save with the same tag at the same time do not overwrite each other", async () => {
    const at = `${url}/counter`;
    for (let round = 0; round < 5; round++) {
      const etag = (await ask("PUT", at, { body: "none" })).headers["etag"] ?? "";
      const save = (body: string) => status("PUT", at, { body, headers: { "if-match": etag } });
      assert.deepEqual(new Set(await Promise.all([save("one"), save("two")])), new Set([204, 412]));
    }
  });

  it("for a part of a file are answered with it, and write a part in its place", async () => {
    const at = `${url}/parts`;
    await ask("PUT", at, { body: "0123456789" });
    const part = await ask("GET", at, { headers: { range: "bytes=2-4" } });
    assert.deepEqual([part.status, part.body, part.headers["content-range"]], [206, "234", "bytes 2-4/10"]);
    assert.equal((await ask("GET", at, { headers: { range: "bytes=-3" } })).body, "789");
    assert.equal(await status("GET", at, { headers: { range: "bytes=10-" } }), 416);
    const write = (range: string, body: string, more = {}) =>
      status("PUT", at, { body, headers: { "content-range": range, ...more } });
    assert.equal(await write("bytes 10-11/12", "ab"), 204);
    assert.equal(await write("bytes 20-21/22", "ab"), 416);
    assert.equal(await write("bytes 1-5/12", "ab"), 400);
    const token = await lock(at);
    assert.equal(await write("bytes 0-1/12", "AB", { if: `(<${token}>)` }), 204);
    assert.equal((await ask("GET", at)).body, "AB23456789ab");
  });

  it("hold off clients of other protocols by a lock, and are held off by theirs", async () => {
    const at = `${url}/shared.txt`;
    await ask("PUT", at, { body: "hello" });
    const channel = node.node.connect({ principal: "carl", address: "" }, () => {});
    const open = { clientGuid: new Uint8Array(16).fill(9), clientName: "carl", protocolVersion: 1 };
    await channel.call({ id: 0, attach: { open } });
    const file = { share: "demo", path: "shared.txt", disposition: v1.Disposition.OPEN };
    const shareMode = { read: true, write: true, delete: true };
    let id = 0;
    const opened = async (desiredAccess: number) =>
      channel.call({ id: ++id, open: { ...file, desiredAccess, shareMode } });
    const token = await lock(at);
    const { error } = await opened(2);
    assert.equal(error?.code, ErrorCode.SHARING_VIOLATION);
    const held = [...world.coordinator.state.handles()].find(({ path }) => path === file.path);
    assert.match(error?.message ?? "", new RegExp(`handle ${hex(held?.id).slice(0, 16)}\\)`));
    assert.match((await ask("DELETE", at, { user: "ben" })).body, /locked by anna/);
    assert.equal((await opened(1)).error ?? null, null);
    assert.equal(await status("PUT", at, { user: "ben", body: "ben's" }), 423);
    assert.equal(
      await status("PUT", at, { user: "ben", body: "ben's", headers: { if: `(<${token}>)` } }),
      423,
    );
    assert.equal(await status("DELETE", at), 423);
    assert.equal(await status("UNLOCK", at, { user: "ben", headers: { "lock-token": `<${token}>` } }), 403);
    assert.doesNotMatch(
      (await ask("PROPFIND", at, { user: "ben", headers: { depth: "0" } })).body,
      /urn:uuid/,
    );
    assert.equal(await status("UNLOCK", at, { headers: { "lock-token": `<${token}>` } }), 204);
    const writing = await opened(2);
    const rejected = await ask("LOCK", at, { body: LOCK_BODY });
    assert.equal(rejected.status, 423);
    assert.match(rejected.body, /^carl has it open/);
    await channel.call({ id: ++id, close: { handle: writing.open?.handle ?? null } });
    channel.close();
  });

  it("for a folder cover what is in it, and remove it whole", async () => {
    await ask("MKCOL", `${url}/box`);
    await ask("PUT", `${url}/box/a`, { body: "a" });
    const token = await lock(`${url}/box`);
    assert.equal(await status("PUT", `${url}/box/a`, { user: "ben", body: "b" }), 423);
    assert.equal(
      await status("PUT", `${url}/box/b`, { body: "b", headers: { if: `<${url}/box> (<${token}>)` } }),
      201,
    );
    assert.equal(await status("DELETE", `${url}/box`, { headers: { if: `(<${token}>)` } }), 204);
    assert.ok(!readdirSync(world.share).includes("box"));
  });

  it("that remove a large folder do it at once; with a file open in it all stays, and that is named", async () => {
    const fill = (directory: string) => {
      mkdirSync(join(world.share, directory, "below"), { recursive: true });
      for (let i = 0; i < 100; i++) writeFileSync(join(world.share, directory, "below", `${i}`), "x");
    };
    fill("full");
    const before = world.coordinator.revision;
    assert.equal(await status("DELETE", `${url}/full`), 204);
    assert.ok(!readdirSync(world.share).includes("full"));
    assert.ok(world.coordinator.revision - before <= 4, `${world.coordinator.revision - before} entries`);
    const hidden = join(world.share, ".holdfast");
    await until(
      "its files are gone too",
      10_000,
      () => !readdirSync(hidden).some((name) => /^gone/.test(name)),
    );

    fill("busy");
    await lock(`${url}/busy/below/7`, { user: "ben" });
    assert.equal(await status("DELETE", `${url}/busy`), 423);
    const channel = node.node.connect({ principal: "carl", address: "" }, () => {});
    const open = { clientGuid: new Uint8Array(16).fill(8), clientName: "carl", protocolVersion: 1 };
    await channel.call({ id: 0, attach: { open } });
    fill("read");
    const file = { share: "demo", path: "read/below/7", disposition: v1.Disposition.OPEN, desiredAccess: 1 };
    assert.equal(
      (await channel.call({ id: 1, open: { ...file, shareMode: { read: true } } })).error ?? null,
      null,
    );
    const { status: some, body } = await ask("DELETE", `${url}/read`);
    assert.equal(some, 423);
    assert.match(body, /^carl has \/demo\/read\/below\/7 open/);
    assert.equal(readdirSync(join(world.share, "read", "below")).length, 100);
    channel.close();
  });

  it("that copy within a share have the node do it, and leave a locked source alone", async () => {
    const content = "content".repeat(200_000);
    await ask("PUT", `${url}/original`, { body: content });
    chmodSync(join(world.share, "original"), 0o444);
    const headers = { destination: `${url}/copy` };
    assert.equal(await status("COPY", `${url}/original`, { headers }), 201);
    assert.equal(await status("PUT", `${url}/copy`, { body: "more" }), 204);
    assert.equal(await status("COPY", `${url}/original`, { headers }), 204);
    assert.equal((await ask("GET", `${url}/copy`)).body, content);
    const token = await lock(`${url}/copy`);
    assert.equal(await status("COPY", `${url}/original`, { headers }), 423);
    const own = { ...headers, if: `<${url}/copy> (<${token}>)` };
    assert.equal(await status("COPY", `${url}/original`, { headers: own }), 204);
    assert.deepEqual(readFileSync(join(world.share, "copy"), "utf8"), content);
  });

  it("of Windows after a copy are taken, and change the time of the file", async () => {
    const at = `${url}/from-windows.txt`;
    assert.equal(await status("PROPFIND", at, { headers: { depth: "0" } }), 404);
    assert.equal(await status("PUT", at, { body: "" }), 201);
    const token = await lock(at, { headers: { timeout: "Second-3600" } });
    const times = `<?xml version="1.0"?><D:propertyupdate xmlns:D="DAV:" xmlns:Z="urn:schemas-microsoft-com:"><D:set><D:prop><Z:Win32CreationTime>Tue, 01 Dec 2026 10:00:00 GMT</Z:Win32CreationTime><Z:Win32LastModifiedTime>Tue, 01 Dec 2026 11:00:00 GMT</Z:Win32LastModifiedTime><Z:Win32FileAttributes>00000020</Z:Win32FileAttributes></D:prop></D:set></D:propertyupdate>`;
    const headers = { if: `(<${token}>)` };
    assert.equal(await status("PUT", at, { body: "text", headers }), 204);
    const patched = await ask("PROPPATCH", at, { body: times, headers });
    assert.match(patched.body, /200 OK/);
    assert.doesNotMatch(patched.body, /HTTP\/1.1 [45]/);
    assert.equal(await status("UNLOCK", at, { headers: { "lock-token": `<${token}>` } }), 204);
    assert.equal((await ask("HEAD", at)).headers["last-modified"], "Tue, 01 Dec 2026 11:00:00 GMT");
  });

  it("with a body that is no XML, too large or dangerous get a plain answer, and the next one is served", async () => {
    const find = (body: string | Uint8Array) =>
      status("PROPFIND", `${url}/`, { body, headers: { depth: "0" } });
    assert.equal(await find(PROPFIND), 207);
    assert.equal(await find("<propfind"), 400);
    assert.equal(await find(`<!DOCTYPE a [<!ENTITY b "c">]>${PROPFIND}`), 403);
    assert.equal(await find("<a>".repeat(limits.xmlDepthMax + 1)), 400);
    assert.equal(await find(`<a>${"<b/>".repeat(limits.xmlElementsMax)}</a>`), 400);
    assert.equal(await find(Buffer.from([0x3c, 0xff])), 400);
    assert.equal(await find(" ".repeat(limits.xmlBytesMax - PROPFIND.length) + PROPFIND), 207);
    assert.equal(await find(" ".repeat(limits.xmlBytesMax + 1)), 413);
    assert.equal(await status("GET", `${url}/`, { headers: { "x-much": "x".repeat(maxHeaderSize) } }), 431);
    const random = new Prng([seedOr(5), 6, 7, 8]);
    for (let i = 0; i < 150; i++) {
      const body = Buffer.from(i % 2 === 0 ? PROPFIND : LOCK_BODY);
      for (let n = 0; n <= random.below(3); n++) body[random.below(body.length)] = random.below(256);
      const response = await status("PROPFIND", `${url}/`, {
        body,
        headers: { depth: "0", if: `(<${i}>)`.slice(random.below(3)) },
      });
      assert.ok([207, 400, 403, 412].includes(response), `${response} for ${body.toString("latin1")}`);
    }
  });

  it("that list a folder tell each thing once, with what was asked for in its own namespace", async () => {
    mkdirSync(join(world.share, "many"));
    for (let i = 0; i < 1_200; i++) writeFileSync(join(world.share, "many", `file-${i}.txt`), "");
    const all = await ask("PROPFIND", `${url}/many`, { headers: { depth: "1" } });
    assert.equal(all.body.match(/<D:response>/g)?.length, 1_201);
    // More than that Windows rejects, until it is told otherwise.
    assert.ok(all.body.length < 1_000_000, String(all.body.length));
    const some = await ask("PROPFIND", `${url}/many`, { body: PROPFIND, headers: { depth: "0" } });
    assert.match(some.body, /<x xmlns="urn:other"\/><\/D:prop><D:status>HTTP\/1.1 404/);
    assert.equal(await status("PROPFIND", `${url}/many`, { headers: { depth: "infinity" } }), 403);
    assert.equal(readFileSync(join(world.share, "many", "file-0.txt"), "utf8"), "");
  });
});
