import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseXml } from "../../../src/protocols/webdav/xml.js";
import { ask, hrefsIn, lock, LOCK_BODY } from "./ask.js";
import { DavWorld } from "./dav-world.js";

const LIST = { headers: { depth: "1" } };
const SHARE = "Büro Drive$";
const nfd = (text: string) => text.normalize("NFD");
/** UTF-8 in a header without percent signs. */
const raw = (text: string) => Buffer.from(text).toString("latin1");
const status = async (...args: Parameters<typeof ask>) => (await ask(...args)).status;

describe("names and headers as WebDAV clients send them", () => {
  let world: DavWorld;
  let root: string;
  let url: string;

  before(async () => {
    world = await DavWorld.startWith({ shareName: SHARE }, "n1", "n2");
    root = world.nodes[0]?.url ?? "";
    url = `${root}/${encodeURIComponent(SHARE)}`;
  });
  after(() => world.destroy());

  const at = (path: string) => `${url}/${path.split("/").map(encodeURIComponent).join("/")}`;
  const namesIn = (path: string) => readdirSync(join(world.share, path)).sort();
  function make(directory: string, ...files: string[]): void {
    mkdirSync(join(world.share, directory), { recursive: true });
    for (const file of files) writeFileSync(join(world.share, directory, file), file);
  }

  it("reads raw UTF-8 in Destination and If, and Latin-1 in URLs", async () => {
    make("raw", "a", "Mädchen");
    assert.equal(
      await status("MOVE", at("raw/a"), { headers: { destination: raw(`${url}/raw/Käse à`) } }),
      201,
    );
    assert.deepEqual(namesIn("raw"), ["Käse à", "Mädchen"]);
    const token = await lock(at("raw/Käse à"));
    const headers = { if: raw(`<${url}/raw/Käse%20à> (<${token}>)`) };
    assert.equal(await status("DELETE", at("raw/Käse à"), { headers }), 204);
    assert.equal((await ask("GET", `${url}/raw/M%E4dchen`)).body, "Mädchen");
  });

  it("finds each component in its own Unicode form", async () => {
    const stored = `Büro/${nfd("Käse")}`;
    const asked = `${nfd("Büro")}/Käse`;
    make(stored, "Öl");
    assert.equal((await ask("GET", at(`${asked}/${nfd("Öl")}`))).body, "Öl");
    assert.equal(await status("PUT", at(`${asked}/put`), { body: "" }), 201);
    assert.equal(await status("MKCOL", at(`${asked}/made`)), 201);
    assert.equal(
      await status("MOVE", at(`${asked}/put`), { headers: { destination: at(`${asked}/moved`) } }),
      201,
    );
    const token = await lock(at(`${asked}/locked`));
    for (const node of world.nodes) {
      const there = at(`${asked}/locked`).replace(root, node.url);
      assert.equal(await status("PUT", there, { body: "", headers: { if: `(<${token}>)` } }), 204);
    }
    assert.deepEqual(namesIn(stored), ["locked", "made", "moved", "Öl"]);
    assert.deepEqual(namesIn("Büro"), [nfd("Käse")]);
    assert.equal(await status("PUT", at(`${asked}/nö/new`), { body: "" }), 409);
  });

  it("renames to the other form, keeps twins apart, and knows names that fit in one form only", async () => {
    const long = "ä".repeat(127);
    make("forms", nfd("é"), "ü", nfd("ü"));
    assert.equal(
      await status("MOVE", at(`forms/${nfd("é")}`), { headers: { destination: at("forms/é") } }),
      201,
    );
    assert.equal(await status("PUT", at(`forms/${long}`), { body: "long" }), 201);
    assert.equal((await ask("GET", at(`forms/${nfd(long)}`))).body, "long");
    assert.equal(await status("PUT", at(`forms/${long}ä`), { body: "" }), 400);
    assert.deepEqual(namesIn("forms"), [nfd("ü"), long, "é", "ü"]);
    for (const name of ["ü", nfd("ü")]) assert.equal((await ask("GET", at(`forms/${name}`))).body, name);
  });

  it("finds a share in any case and form, and lists below the very URL that was asked for", async () => {
    make("Löss", "ä");
    assert.deepEqual(hrefsIn(await ask("PROPFIND", `${root}/`, LIST)), ["/", "/B%C3%BCro%20Drive%24/"]);
    for (const share of [SHARE, SHARE.toUpperCase(), nfd(SHARE).toLowerCase()]) {
      const path = `/${encodeURIComponent(share)}/${encodeURIComponent(nfd("Löss"))}/`;
      assert.deepEqual(hrefsIn(await ask("PROPFIND", root + path, LIST)), [path, `${path}%C3%A4`]);
    }
    const headers = { destination: raw(`${root}/BÜRO DRIVE$/Löss/b`) };
    assert.equal(await status("MOVE", at("Löss/ä"), { headers }), 201);
    assert.deepEqual(namesIn("Löss"), ["b"]);
  });

  it("lists, fetches, moves and deletes every name that a local program can make", async () => {
    const controls = Array.from({ length: 31 }, (_, i) => String.fromCharCode(i + 1)).join("");
    const names = [
      controls,
      "Icon\r",
      "a\nb.txt",
      '\\:*?"<>|',
      "...",
      "Inc. ",
      "\x7f\x85",
      "\uffff",
      "M\ufffdrz",
      "\ufeffbom",
      "%41",
      "]]>",
    ];
    make("odd", ...names);
    make("odd-moved");
    writeFileSync(Buffer.concat([Buffer.from(join(world.share, "odd/")), Buffer.from([0xe4])]), "");
    const listing = await ask("PROPFIND", at("odd"), LIST);
    parseXml(Buffer.from(listing.body));
    assert.doesNotMatch(listing.body, /<D:displayname>\?/);
    const hrefs = hrefsIn(listing).slice(1);
    assert.equal(hrefs.length, names.length);
    assert.equal(await status("GET", at("odd")), 200);
    for (const href of hrefs) {
      const name = (await ask("GET", root + href)).body;
      const destination = href.replace("/odd/", "/odd-moved/");
      assert.equal(await status("MOVE", root + href, { headers: { destination } }), 201, href);
      assert.deepEqual(namesIn("odd-moved"), [name]);
      assert.equal(await status("DELETE", root + destination), 204, href);
    }
  });

  it("lists a file that has taken the place of a directory with properties", async () => {
    make("swap/x");
    const body =
      '<propertyupdate xmlns="DAV:"><set><prop><a xmlns="urn:a">1</a></prop></set></propertyupdate>';
    assert.equal(await status("PROPPATCH", at("swap/x"), { body }), 207);
    rmSync(join(world.share, "swap/x"), { recursive: true });
    make("swap", "x");
    assert.equal(hrefsIn(await ask("PROPFIND", at("swap"), LIST)).length, 2);
  });

  it("ignores Depth for all but directories", async () => {
    make("depth", "a");
    assert.equal(await status("PROPFIND", at("depth/a")), 207);
    assert.equal(await status("PROPFIND", at("depth/none")), 404);
    assert.equal(await status("PROPFIND", at("depth")), 403);
    const to = (path: string, depth: string) => ({ headers: { depth, destination: at(path) } });
    assert.equal(await status("MOVE", at("depth/a"), to("depth/b", "0")), 201);
    assert.equal(await status("COPY", at("depth/b"), to("depth/c", "1")), 201);
    assert.equal(await status("MOVE", at("depth"), to("deeper", "0")), 400);
    assert.equal(await status("LOCK", at("depth/c"), { body: LOCK_BODY, ...LIST }), 200);
    assert.equal(await status("LOCK", at("depth"), { body: LOCK_BODY, ...LIST }), 400);
  });

  it("reads XML in the encoding that it declares", async () => {
    const xml = (encoding: string) =>
      LOCK_BODY.replace('"1.0"', `"1.0"${encoding && ` encoding="${encoding}"`}`).replace("anna", "Jürgen");
    const bodies = [
      Buffer.from(xml("ISO-8859-1"), "latin1"),
      Buffer.from(xml(""), "latin1"),
      Buffer.from(xml("UTF-16"), "utf16le"),
      Buffer.from(xml("UTF-16"), "utf16le").swap16(),
      Buffer.from(xml("UTF-16")),
    ];
    for (const [i, body] of bodies.entries()) {
      const headers = i === 1 ? { "content-type": 'text/xml; charset="iso-8859-1"' } : {};
      assert.match((await ask("LOCK", at(`encoded-${i}`), { body, headers })).body, />Jürgen</, String(i));
    }
    for (const encoding of ["", "no-such"])
      assert.equal(await status("LOCK", at("encoded"), { body: Buffer.from(xml(encoding), "latin1") }), 400);
  });

  it("takes Content-Encoding: identity, and no other", async () => {
    const put = (encoding: string) =>
      status("PUT", at("plain"), { body: encoding, headers: { "content-encoding": encoding } });
    assert.deepEqual([await put("identity"), await put("gzip")], [201, 415]);
    assert.equal(readFileSync(join(world.share, "plain"), "utf8"), "identity");
  });

  it("sets times before and after 1970, and refuses what is no time", async () => {
    const modifiedMs = () => statSync(join(world.share, "dated")).mtimeMs;
    const put = (time: string) => status("PUT", at("dated"), { body: "", headers: { "x-oc-mtime": time } });
    const patch = (time: string) =>
      ask("PROPPATCH", at("dated"), {
        body: `<propertyupdate xmlns="DAV:"><set><prop><lastmodified>${time}</lastmodified></prop></set></propertyupdate>`,
      });
    for (const set of [put, patch])
      for (const seconds of [-86_400, 0, 1_700_000_000.5]) {
        await set(String(seconds));
        assert.equal(modifiedMs(), seconds * 1000);
      }
    for (const time of ["1e30", "9".repeat(30), "253402300800", "soon"]) {
      assert.equal(await put(time), 400, time);
      assert.match((await patch(time)).body, /HTTP\/1.1 403/, time);
    }
    assert.equal(await put("253402300799"), 204);
  });
});
