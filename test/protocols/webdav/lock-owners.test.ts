import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseNote } from "../../../src/protocols/webdav/locks.js";
import { parseXml } from "../../../src/protocols/webdav/xml.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { v1 } from "../../../src/wire/index.js";
import { seedOr } from "../../soak.js";
import { ask, lock, LOCK_BODY } from "./ask.js";
import { type DavNode, DavWorld } from "./dav-world.js";

/** As locks are on record. */
const NOTE = {
  token: "urn:uuid:0f0e0d0c-0b0a-4908-8706-050403020100",
  owner: '<owner xmlns="DAV:"><href>anna &amp; co</href></owner>',
  exclusive: true,
  deep: true,
  seconds: 3600,
};
const blobOf = (note: unknown) => Buffer.from(`webdav-lock ${JSON.stringify(note)}`);
const SHARED = LOCK_BODY.replace("exclusive", "shared");
const status = async (...args: Parameters<typeof ask>) => (await ask(...args)).status;

describe("whose a WebDAV lock is", () => {
  let world: DavWorld;
  let clients = 0;
  const node = (i: number) => world.nodes[i] as DavNode;
  const at = (path: string, i = 0) => `${node(i).url}/demo/${path}`;

  beforeEach(async () => {
    world = await DavWorld.start("n1", "n2");
    mkdirSync(join(world.share, "box"));
    writeFileSync(join(world.share, "box", "a"), "a");
  });
  afterEach(() => world.destroy());

  /** Opens something as a client of another protocol. */
  async function open(request: v1.IOpenRequest, clientName = "program"): Promise<void> {
    const channel = node(0).node.connect({ principal: "carl", address: "" }, () => {});
    const clientGuid = new Uint8Array(16).fill(++clients);
    await channel.call({ id: 0, attach: { open: { clientGuid, clientName, protocolVersion: 1 } } });
    const usual = {
      share: "demo",
      disposition: v1.Disposition.OPEN,
      desiredAccess: 1,
      shareMode: { read: true, write: true },
    };
    const { error } = await channel.call({ id: 1, open: { ...usual, ...request } });
    assert.equal(error ?? null, null);
  }

  it("another client's blob is none, and survives a failover", async () => {
    await open({ path: "box/a", blob: Buffer.from("webdav-lock of my own adapter") });
    await open({ path: "", blob: blobOf(NOTE), desiredAccess: 3, putsOnly: true });
    await open({ path: "", blob: blobOf(NOTE), desiredAccess: 3 }, "webdav of my own");
    await open({ path: "", blob: blobOf(NOTE), putsOnly: true }, "webdav of my own");
    const listing = await ask("PROPFIND", at("box"), { headers: { depth: "1" } });
    assert.equal(listing.status, 207);
    assert.doesNotMatch(listing.body, /activelock/);
    assert.equal(await status("PUT", at("box/b"), { body: "" }), 201);
    world.kill(node(0));
    assert.equal(await status("PUT", at("box/c", 1), { body: "" }), 201);
  });

  it("a note on record is read as it was written; any other bytes are none, or harmless", () => {
    assert.deepEqual(parseNote(blobOf(NOTE)), NOTE);
    const wrong = [
      { owner: "</D:activelock>" },
      { owner: "<a/>" },
      { seconds: "<" },
      { seconds: 3601 },
      { token: 1 },
      { deep: 1 },
    ];
    for (const note of [null, [], ...wrong.map((field) => ({ ...NOTE, ...field }))])
      assert.equal(parseNote(blobOf(note)), null);
    const random = new Prng([seedOr(3), 1, 4, 1]);
    for (let i = 0; i < 2_000; i++) {
      const blob = blobOf(NOTE);
      blob[random.below(blob.length)] = random.below(256);
      const note = parseNote(blob);
      if (note !== null) parseXml(Buffer.from(`<a>${note.owner}${note.token}${note.seconds}</a>`));
    }
  });

  async function assertBens(token: string, i = 0): Promise<void> {
    const headers = { "lock-token": `<${token}>` };
    assert.equal(await status("UNLOCK", at("box/a", i), { headers }), 403);
    assert.equal(await status("UNLOCK", at("box/a", i), { headers, user: "ben" }), 204);
  }

  for (const path of ["box/a", "box"])
    it(`a DELETE of ${path} that fails leaves each lock with its owner`, async () => {
      const bens = await lock(at("box/a"), { body: SHARED, user: "ben" });
      const annas = await lock(at("box/a"), { body: SHARED });
      await open({ path: "box/a" });
      assert.equal(
        await status("DELETE", at(path), { headers: { if: `<${at("box/a")}> (<${annas}>)` } }),
        423,
      );
      await assertBens(bens);
      assert.equal(await status("UNLOCK", at("box/a"), { headers: { "lock-token": `<${annas}>` } }), 204);
    });

  it("another user's shared lock at another node refuses a DELETE at once", async () => {
    const annas = await lock(at("box/a"), { body: SHARED });
    const bens = await lock(at("box/a", 1), { body: SHARED, user: "ben" });
    const rejected = await ask("DELETE", at("box/a"), { headers: { if: `(<${annas}>)` } });
    assert.equal(rejected.status, 423);
    assert.match(rejected.body, /locked by ben/);
    await assertBens(bens, 1);
  });
});
