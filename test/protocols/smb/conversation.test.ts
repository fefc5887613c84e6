import assert from "node:assert/strict";
import { AES_CMAC, HMAC_SHA256 } from "../../../src/protocols/smb/crypto/signing.js";
import {
  SMB2_CHANGE_NOTIFY,
  SMB2_CLOSE,
  SMB2_CREATE,
  SMB2_FLAGS_SIGNED,
  SMB2_QUERY_INFO,
  SMB2_READ,
  SMB2_SET_INFO,
  SMB2_WRITE,
} from "../../../src/protocols/smb/wire/header.js";
import { utf16 } from "../../../src/protocols/smb/wire/layout.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_FILE_CLOSED,
  STATUS_LOGON_FAILURE,
  STATUS_OBJECT_NAME_NOT_FOUND,
  STATUS_USER_SESSION_DELETED,
} from "../../../src/protocols/smb/wire/status.js";
import { quiet } from "../../filenode/world.js";
import { createBody, fixed, SmbClient } from "./client.js";
import { client, SmbWorld } from "./world.js";

describe("SMB: what clients say and hear", () => {
  it("a file is written, read, listed and closed", async () => {
    const anna = await client(await new SmbWorld().server());
    const { file, status } = await anna.create("notes.txt");
    assert.equal(status, 0);
    const text = Buffer.from("some text");
    await anna.must(
      SMB2_WRITE,
      Buffer.concat([fixed(49, { u16_2: 112, u32_4: text.length, b_16: file }), text]),
    );
    const read = await anna.must(SMB2_READ, fixed(49, { u32_4: 100, b_16: file }));
    assert.equal(read.body.subarray(16).toString(), "some text");
    await anna.must(SMB2_CLOSE, fixed(24, { b_8: file }));
    const again = await anna.one(SMB2_READ, fixed(49, { u32_4: 100, b_16: file }));
    assert.equal(again.status, STATUS_FILE_CLOSED);
  });

  it("times are kept as exactly as Windows has them, or the next copy would move everything again", async () => {
    const anna = await client(await new SmbWorld().server());
    const { file } = await anna.create("report.docx");
    for (const written of [133_800_000_123_456_789n, 100_000_000_000_000_001n]) {
      const basic = Buffer.alloc(40);
      basic.writeBigUInt64LE(written, 16);
      await anna.must(
        SMB2_SET_INFO,
        Buffer.concat([fixed(33, { u8_2: 1, u8_3: 4, u32_4: basic.length, u16_8: 96, b_16: file }), basic]),
      );
      const told = await anna.must(SMB2_QUERY_INFO, fixed(41, { u8_2: 1, u8_3: 4, u32_4: 40, b_24: file }));
      assert.equal(told.body.readBigUInt64LE(8 + 16), written);
    }
  });

  it("only who knows the password gets in, and only signed requests are served", async () => {
    const server = await new SmbWorld().server();
    const anna = new SmbClient(server);
    await anna.negotiate();
    assert.equal(await anna.logon("anna", "wrong"), STATUS_LOGON_FAILURE);
    assert.equal(await anna.logon("nobody"), STATUS_LOGON_FAILURE);
    assert.equal(await anna.logon("anna"), 0);
    const ben = new SmbClient(server);
    await ben.negotiate();
    ben.sessionId = anna.sessionId;
    assert.equal((await ben.connectTree()).status, STATUS_USER_SESSION_DELETED);
  });

  it("requests of one message hand on the file that the first has opened", async () => {
    const anna = await client(await new SmbWorld().server());
    const same = Buffer.alloc(16, 0xff);
    const related = { flags: 4 };
    const responses = await anna.ask(
      { command: SMB2_CREATE, body: createBody("new") },
      {
        command: SMB2_QUERY_INFO,
        body: fixed(41, { u8_2: 1, u8_3: 5, u32_4: 24, b_24: same }),
        ...related,
      },
      { command: SMB2_CLOSE, body: fixed(24, { b_8: same }), ...related },
    );
    assert.deepEqual(
      responses.map(({ status }) => status),
      [0, 0, 0],
    );
    const rejected = await anna.ask(
      { command: SMB2_CREATE, body: createBody("none", { disposition: 1 }) },
      { command: SMB2_CLOSE, body: fixed(24, { b_8: same }), ...related },
    );
    for (const { status } of rejected) assert.equal(status, STATUS_OBJECT_NAME_NOT_FOUND);
  });

  it("who watches a folder hears what was changed in it, by others and at other nodes too", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server("n1"));
    const ben = await client(await world.server("n2"), "ben", 2);
    const { file: directory } = await anna.create("", { disposition: 1, access: 0x1200a9 });
    const watch = async () => {
      const asked = fixed(32, { u32_4: 4_096, b_8: directory, u32_24: 0xfff });
      const { status, body } = await anna.one(SMB2_CHANGE_NOTIFY, asked);
      assert.equal(status, 0);
      const told: string[] = [];
      for (let at = 8, next = -1; next !== 0; at += next) {
        next = body.readUInt32LE(at);
        const name = body.toString("utf16le", at + 12, at + 12 + body.readUInt32LE(at + 8));
        told.push(`${body.readUInt32LE(at + 4)} ${name}`);
      }
      return told;
    };
    const rename = (file: Buffer, to: string) => {
      const name = utf16(to);
      const head = Buffer.alloc(20);
      head.writeUInt32LE(name.length, 16);
      const data = Buffer.concat([head, name]);
      const asked = { u8_2: 1, u8_3: 10, u32_4: data.length, u16_8: 96, b_16: file };
      return ben.must(SMB2_SET_INFO, Buffer.concat([fixed(33, asked), data]));
    };
    const first = watch();
    const { file } = await ben.create("a.txt", { access: 0x13019f });
    assert.deepEqual(await first, ["1 a.txt"]);
    await rename(file, "b.txt");
    await ben.must(SMB2_CLOSE, fixed(24, { b_8: file }));
    const { file: gone } = await ben.create("b.txt", { access: 0x10080, options: 0x1000 });
    await ben.must(SMB2_CLOSE, fixed(24, { b_8: gone }));
    const rest = await watch();
    assert.deepEqual([...rest.slice(0, 2), rest.at(-1)], ["4 a.txt", "5 b.txt", "2 b.txt"]);
  });

  it("who may only read a share is told so when it connects, and held to it; who may not use it stays outside", async () => {
    const server = await new SmbWorld().server("n1", (name) => (name === "user:anna" ? "read" : "none"));
    const anna = new SmbClient(server);
    await anna.negotiate();
    await anna.logon("anna");
    const tree = await anna.connectTree();
    assert.equal(tree.body.readUInt32LE(12), 0x1200a9);
    assert.equal((await anna.create("new")).status, STATUS_ACCESS_DENIED);
    assert.equal((await anna.create("", { disposition: 1, access: 0x1200a9 })).status, 0);
    await anna.logon("ben");
    assert.equal((await anna.connectTree()).status, STATUS_ACCESS_DENIED);
  });

  it("an interim response is signed, like the final one", async () => {
    const server = await new SmbWorld().server();
    for (const signing of [AES_CMAC, HMAC_SHA256]) {
      const anna = new SmbClient(server, Buffer.alloc(16, signing + 1));
      await anna.negotiate(signing);
      assert.equal(await anna.logon(), 0);
      await anna.connectTree();
      const { file } = await anna.create("", { disposition: 1, access: 0x1200a9 });
      const told = anna.one(SMB2_CHANGE_NOTIFY, fixed(32, { u32_4: 4_096, b_8: file, u32_24: 1 }));
      await quiet();
      assert.equal((anna.interim[0]?.header.Flags ?? 0) & SMB2_FLAGS_SIGNED, SMB2_FLAGS_SIGNED);
      await anna.create(`new-${signing}`);
      assert.equal((await told).header.Flags & SMB2_FLAGS_SIGNED, SMB2_FLAGS_SIGNED);
    }
  });

  it("a file was made when its client says so, at every node", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server("n1"));
    const ben = await client(await world.server("n2"), "ben", 2);
    const { file } = await anna.create("letter");
    const created = 132_223_104_001_234_567n;
    const basic = Buffer.alloc(40);
    basic.writeBigUInt64LE(created);
    const head = fixed(33, { u8_2: 1, u8_3: 4, u32_4: basic.length, u16_8: 96, b_16: file });
    await anna.must(SMB2_SET_INFO, Buffer.concat([head, basic]));
    const seen = await ben.create("letter", { disposition: 1, access: 0x80 });
    assert.equal(seen.body.readBigUInt64LE(8), created);
  });

  it("a file that somebody has hidden is so at every node", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server("n1"));
    const ben = await client(await world.server("n2"), "ben", 2);
    const { file } = await anna.create("desktop.ini");
    const basic = Buffer.alloc(40);
    basic.writeUInt32LE(0x26, 32);
    const head = fixed(33, { u8_2: 1, u8_3: 4, u32_4: basic.length, u16_8: 96, b_16: file });
    await anna.must(SMB2_SET_INFO, Buffer.concat([head, basic]));
    const seen = await ben.create("desktop.ini", { disposition: 1, access: 0x80 });
    assert.equal(seen.body.readUInt32LE(56), 0x26);
    const over = { disposition: 5, access: 0x12019f };
    assert.equal((await ben.create("desktop.ini", over)).status, STATUS_ACCESS_DENIED);
    assert.equal(
      (await ben.create("desktop.ini", { ...over, attributes: 6 })).status,
      0,
      "named, so it is meant",
    );
  });
});
