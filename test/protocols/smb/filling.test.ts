import assert from "node:assert/strict";
import type { SmbServer } from "../../../src/protocols/smb/model.js";
import { SMB2_CLOSE, SMB2_WRITE } from "../../../src/protocols/smb/wire/header.js";
import { STATUS_SHARING_VIOLATION } from "../../../src/protocols/smb/wire/status.js";
import { v1 } from "../../../src/wire/index.js";
import { TestClient, type TestNode } from "../../filenode/world.js";
import { fixed, type SmbClient } from "./client.js";
import { client, SmbWorld } from "./world.js";

const FILES = 40;
/** What `smbclient put` asks for: read and write, an overwrite if there is something, shared with readers and writers. */
const PUT = { access: 0x12019f, sharing: 3, disposition: 5 };
const MADE = 2;

/** A client of SMB puts many small files into one directory. */
describe("SMB: a folder is filled", () => {
  let world: SmbWorld;
  let first: SmbServer;
  let second: SmbServer;

  beforeEach(async () => {
    world = new SmbWorld();
    first = await world.server("n1");
    second = await world.server("n2");
    await world.nodes.get("n1")?.vfs.makeDirectory("d");
  });

  /** Answers the action of the create; -1: the connection has ended. */
  async function put(smb: SmbClient, name: string): Promise<number> {
    const made = await smb.create(`d\\${name}`, PUT);
    if (made.status === -1) return -1;
    assert.equal(made.status, 0, name);
    const text = Buffer.from(name);
    const write = fixed(49, { u16_2: 112, u32_4: text.length, b_16: made.file });
    const written = await smb.one(SMB2_WRITE, Buffer.concat([write, text]));
    const closed = await smb.one(SMB2_CLOSE, fixed(24, { b_8: made.file }));
    if (written.status !== 0 || closed.status !== 0) return -1;
    return made.body.readUInt32LE(4);
  }

  const contentOf = (name: string): string | undefined => {
    const data = world.share.root.names?.get("d")?.names?.get(name)?.data;
    return data === undefined ? undefined : Buffer.from(data).toString("latin1");
  };

  it("by clients of SMB and gRPC at two nodes at once, and nothing of either is lost", async () => {
    const anna = await client(first, "anna");
    const ben = await TestClient.make(2, "ben").open(world.nodes.get("n2") as TestNode);
    const filling = (async () => {
      for (let n = 0; n < FILES; n++) assert.equal(await put(anna, `a${n}`), MADE);
    })();
    for (let n = 0; n < FILES; n += 5) {
      const open = await ben.openFile(`d/b${n}`);
      await ben.write(open, 0, `b${n}`);
      await ben.must({ close: { handle: open.handle ?? null } }, { request: ben.requestId() });
      // What the other one has made, or is about to make.
      const there = ben.openRequest(`d/a${n}`, { disposition: v1.Disposition.OPEN, createGuid: null });
      const { open: seen } = await ben.ask(there, { request: ben.requestId() });
      if (seen) await ben.must({ close: { handle: seen.handle ?? null } }, { request: ben.requestId() });
    }
    await filling;
    for (let n = 0; n < FILES; n++) assert.equal(contentOf(`a${n}`), `a${n}`);
    for (let n = 0; n < FILES; n += 5) assert.equal(contentOf(`b${n}`), `b${n}`);
  });

  it("while its node dies: what was closed is whole, and the client goes on at another node", async () => {
    const anna = await client(first, "anna");
    const closed: string[] = [];
    for (let n = 0; n < FILES / 2; n++) if ((await put(anna, `${n}`)) === MADE) closed.push(`${n}`);
    assert.equal(closed.length, FILES / 2);
    const open = await anna.create("d\\open", { ...PUT, sharing: 0 });
    assert.equal(open.status, 0);
    world.lose("n1");
    const again = await client(second, "anna", 3);
    for (const name of closed) assert.equal(contentOf(name), name);
    assert.equal((await again.create("d\\open", PUT)).status, 0, "it is free, with its node gone");
    for (let n = FILES / 2; n < FILES; n++) assert.equal(await put(again, `${n}`), MADE);
  });

  it("and another client that opens a file there is told how it is shared", async () => {
    const anna = await client(first, "anna");
    for (let n = 0; n < 5; n++) await put(anna, `${n}`);
    const open = await anna.create("d\\mine", { ...PUT, sharing: 0 });
    assert.equal(open.status, 0);
    const ben = await client(second, "ben", 2);
    assert.equal((await ben.create("d\\mine", PUT)).status, STATUS_SHARING_VIOLATION);
    await anna.must(SMB2_CLOSE, fixed(24, { b_8: open.file }));
    assert.equal((await ben.create("d\\mine", PUT)).status, 0);
  });
});
