import assert from "node:assert/strict";
import type { SmbServer } from "../../../src/protocols/smb/model.js";
import { SMB2_SET_INFO } from "../../../src/protocols/smb/wire/header.js";
import { STATUS_PRIVILEGE_NOT_HELD } from "../../../src/protocols/smb/wire/status.js";
import { Attribute } from "../../../src/wire/attributes.js";
import { quiet } from "../../filenode/world.js";
import { fixed } from "./client.js";
import { LinuxClient, requests } from "./linux-client.js";
import { must, writeRequest } from "./requests.js";
import { client, SmbWorld } from "./world.js";

const OVERWRITE_IF = 5;
const attributesOf = ({ body }: { body: Buffer }) => body.readUInt32LE(56);

describe("SMB: create", () => {
  let world: SmbWorld;
  let server: SmbServer;

  beforeEach(async () => {
    world = new SmbWorld();
    server = await world.server();
  });

  it("takes and drops the attributes of ReFS and OneDrive", async () => {
    const anna = await client(server);
    for (const attributes of [0x8000, 0x20000, 0x80000, 0x100000]) {
      const made = await anna.create(`f${attributes}`, { attributes });
      assert.deepEqual([made.status, attributesOf(made)], [0, Attribute.ARCHIVE]);
    }
  });

  it("keeps the archive attribute cleared until the file is written", async () => {
    const anna = await client(server);
    const { file } = await anna.create("f");
    const seen = async () => attributesOf(await anna.create("f"));
    const { ARCHIVE, HIDDEN, NORMAL } = Attribute;
    for (const attributes of [NORMAL, ARCHIVE, HIDDEN]) {
      const head = fixed(33, { u8_2: 1, u8_3: 4, u32_4: 40, u16_8: 96, b_16: file });
      const basic = Buffer.alloc(40);
      basic.writeUInt32LE(attributes, 32);
      await anna.must(SMB2_SET_INFO, Buffer.concat([head, basic]));
      assert.equal(await seen(), attributes);
    }
    await must(anna, writeRequest(file, "more"));
    assert.equal(await seen(), HIDDEN | ARCHIVE);
  });

  it("says that ACCESS_SYSTEM_SECURITY takes a privilege", async () => {
    const anna = await client(server);
    assert.equal((await anna.create("f", { access: 0x01000001 })).status, STATUS_PRIVILEGE_NOT_HELD);
  });

  it("gives an overwritten file its attributes", async () => {
    const anna = await client(server);
    await anna.ask(requests.close((await anna.create("f")).file));
    const attributes = Attribute.READ_ONLY | Attribute.HIDDEN;
    const made = await anna.create("f", { disposition: OVERWRITE_IF, attributes });
    assert.equal(attributesOf(made), attributes | Attribute.ARCHIVE);
  });

  it("waits for no client that has vanished, on a share that is not continuously available", async () => {
    world.coordinator.apply({ defineShare: { share: { name: "demo", continuouslyAvailable: false } } });
    const laptop = await new LinuxClient(world, 1).connect(server);
    await laptop.open("f");
    laptop.smb.connection.end();
    await quiet();
    const colleague = await new LinuxClient(world, 2, "ben").connect(server);
    const { value, ms } = await colleague.timed(colleague.smb.create("f"));
    assert.deepEqual([value.status, ms], [0, 0]);
  });

  it("recalls cached handles when a connection ends that had the file open with delete on close", async () => {
    const other = await new LinuxClient(world, 2).connect(server);
    const cached = await other.open("f");
    const anna = await client(server);
    other.acknowledges();
    assert.equal((await anna.create("f", { access: 0x10000, options: 0x1000 })).status, 0);
    other.smb.onNotice = () => void other.smb.ask(requests.close(cached.id));
    anna.connection.end();
    await quiet();
    assert.equal(world.share.root.names?.has("f"), false);
  });
});
