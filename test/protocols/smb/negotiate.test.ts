import assert from "node:assert/strict";
import type { SmbServer } from "../../../src/protocols/smb/model.js";
import { Dialect } from "../../../src/protocols/smb/wire/dialects.js";
import { FSCTL_VALIDATE_NEGOTIATE_INFO } from "../../../src/protocols/smb/wire/fsctl.js";
import { HEADER, SMB2_READ } from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_END_OF_FILE,
  STATUS_INVALID_PARAMETER,
  STATUS_NOT_SUPPORTED,
  STATUS_USER_SESSION_DELETED,
} from "../../../src/protocols/smb/wire/status.js";
import { smbSchema } from "../../../src/node/schema/smb.js";
import { memoryMeter } from "../../../src/testing/memory-runtime.js";
import { context, fixed, leaseOf, SmbClient } from "./client.js";
import { ioctlRequest, must, NO_FILE, send } from "./requests.js";
import { SmbWorld } from "./world.js";

const { SMB_2_0_2, SMB_2_1, SMB_3_0 } = Dialect;

async function connected(server: SmbServer, dialect: number): Promise<SmbClient> {
  const smb = new SmbClient(server);
  assert.equal((await smb.negotiateSmb2(dialect)).status, 0);
  assert.equal(await smb.logon(), 0);
  return smb;
}

/** The DialectRevision that an SMB 1 negotiate gets; null: the connection is closed. */
async function multiProtocol(server: SmbServer, ...dialects: string[]): Promise<number | null> {
  const smb = new SmbClient(server);
  const head = Buffer.alloc(35);
  head.write("\xffSMB\x72", "latin1");
  await smb.connection.receive(
    Buffer.concat([head, ...dialects.map((name) => Buffer.from(`\x02${name}\0`))]),
  );
  return smb.closed ? null : (smb.messages[0]?.readUInt16LE(HEADER + 4) ?? 0);
}

const warnings = ({ log }: SmbWorld) =>
  log.lines.filter(({ level }) => level === "warn").map(({ fields }) => fields as Record<string, string>);

describe("SMB: dialects", () => {
  it("SMB 2.x is announced only what it has, and has to sign", async () => {
    const server = await new SmbWorld().server();
    for (const [dialect, capabilities, readMax] of [
      [SMB_2_0_2, 0, 65_536],
      [SMB_2_1, 6, 1_048_576],
    ] as const) {
      const { body } = await new SmbClient(server).negotiateSmb2(dialect);
      const said = [body.readUInt16LE(2), body.readUInt16LE(4), body.readUInt32LE(24), body.readUInt32LE(32)];
      assert.deepEqual(said, [3, dialect, capabilities, readMax]);
      const smb = await connected(server, dialect);
      assert.equal((await smb.connectTree()).body.readUInt32LE(8), 0, "not continuously available");
      const { file } = await smb.create("file");
      const read = (length: number) => smb.one(SMB2_READ, fixed(49, { u32_4: length, b_16: file }));
      assert.equal((await read(65_536)).status, STATUS_END_OF_FILE);
      assert.equal((await read(65_537)).status, STATUS_INVALID_PARAMETER);
    }
  });

  it("SMB 3 is announced the capabilities that the client has offered", async () => {
    const server = await new SmbWorld().server();
    // All, those of Linux without the option multichannel, and none.
    for (const [offered, announced] of [
      [0x7f, 0x3e],
      [0x77, 0x36],
      [0, 0x06],
    ] as const) {
      const smb = new SmbClient(server);
      smb.garble = (body) => body.fill(offered, 8, 9);
      assert.equal((await smb.negotiate()).body.readUInt32LE(24), announced);
    }
  });

  it("a ClientGuid logs in with one dialect at a time", async () => {
    const server = await new SmbWorld().server();
    const newer = new SmbClient(server);
    await newer.negotiate();
    const older = await connected(server, SMB_2_1);
    assert.equal(await newer.logon(), STATUS_USER_SESSION_DELETED);
    older.connection.end();
    assert.equal(await newer.logon(), 0);
  });

  it("FSCTL_VALIDATE_NEGOTIATE_INFO without room for its response ends the connection", async () => {
    const smb = await connected(await new SmbWorld().server(), SMB_2_1);
    await smb.connectTree();
    const offer = fixed(26, { u32_0: 0x7f, b_4: smb.guid, u16_20: 1, u16_22: 1, u16_24: SMB_2_1 });
    const validate = ioctlRequest(FSCTL_VALIDATE_NEGOTIATE_INFO, NO_FILE, offer);
    validate.body.writeUInt32LE(24, 44);
    await must(smb, validate);
    validate.body.writeUInt32LE(23, 44);
    await send(smb, validate);
    assert.ok(smb.closed);
  });

  it("create contexts of later dialects are ignored", async () => {
    const server = await new SmbWorld().server();
    const persistent = Buffer.alloc(32, 1).fill(0, 0, 16).fill(2, 4, 5);
    const granted = async (dialect: number) => {
      const smb = await connected(server, dialect);
      await smb.connectTree();
      const contexts = context.list(["DH2Q", persistent], ["RqLs", leaseOf(Buffer.alloc(16, dialect), 7)]);
      const { body, status } = await smb.create(`file-${dialect}`, { oplock: 0xff, contexts });
      assert.equal(status, 0);
      return [...context.read(body.subarray(88))].map(([name, data]) => `${name} ${data.length}`);
    };
    assert.deepEqual(await granted(SMB_2_0_2), []);
    assert.deepEqual(await granted(SMB_2_1), ["RqLs 32"]);
  });

  it("an SMB 1 negotiate leads to SMB 2, or is logged", async () => {
    const world = new SmbWorld();
    const server = await world.server();
    assert.equal(await multiProtocol(server, "NT LM 0.12", "SMB 2.002", "SMB 2.???"), Dialect.WILDCARD);
    assert.equal(await multiProtocol(server, "NT LM 0.12", "SMB 2.002"), SMB_2_0_2);
    assert.equal(await multiProtocol(server, "NT LM 0.12"), null);
    assert.equal(await multiProtocol({ ...server, minDialect: SMB_2_1 }, "SMB 2.002"), null);
    assert.deepEqual(
      warnings(world).map(({ reason }) => reason),
      [
        "the client offers only SMB 1; the server requires SMB 2.0.2 or later",
        "the client offers 2.0.2; smb.minDialect requires SMB 2.1 or later",
      ],
    );
  });

  it("smb.minDialect and smb.encrypt reject older clients, and the log says which setting did", async () => {
    const world = new SmbWorld();
    const server = await world.server();
    for (const settings of [{ minDialect: SMB_3_0 }, { encrypt: true, minDialect: SMB_2_0_2 }])
      assert.equal(
        (await new SmbClient({ ...server, ...settings }).negotiateSmb2(SMB_2_1)).status,
        STATUS_NOT_SUPPORTED,
      );
    assert.deepEqual(
      warnings(world).map(({ address, reason }) => `${address}: ${reason}`),
      ["smb.minDialect", "smb.encrypt"].map(
        (key) => `192.0.2.1: the client offers 2.1; ${key} requires SMB 3.0 or later`,
      ),
    );
  });

  it("smb.minDialect is taken as YAML reads it", () => {
    const parsed = (minDialect: unknown) =>
      smbSchema.safeParse({ listen: "127.0.0.1:445", minDialect }).data?.minDialect;
    assert.deepEqual([undefined, 2.1, 3, "3.1.1", 2.14, 1].map(parsed), [
      "2.0.2",
      "2.1",
      "3.0",
      "3.1.1",
      undefined,
      undefined,
    ]);
  });
});

describe("SMB: clients without a login", () => {
  it("rejected logins are logged with address, user and reason", async () => {
    const world = new SmbWorld();
    const smb = new SmbClient(await world.server());
    await smb.negotiate();
    await smb.logon("anna", "wrong");
    await smb.logon("nobody");
    await smb.logon("");
    assert.deepEqual(
      warnings(world).map(({ address, user, reason }) => `${address} ${user ?? ""}: ${reason}`),
      [
        "192.0.2.1 anna: wrong password",
        "192.0.2.1 nobody: unknown user",
        "192.0.2.1 : anonymous or NTLMv1: a user name and NTLMv2 are required",
      ],
    );
  });

  it("cannot flood the log", async () => {
    const world = new SmbWorld();
    const server = await world.server();
    for (let i = 0; i < 50; i++) await multiProtocol(server, "NT LM 0.12");
    for (let i = 0; i < 50; i++) await new SmbClient(server).connection.receive(Buffer.alloc(64));
    assert.equal(world.log.lines.length, 10);
  });

  it("cannot make a metric series for each command number", async () => {
    const server = await new SmbWorld().server();
    const meter = memoryMeter();
    const smb = new SmbClient({ ...server, runtime: { ...server.runtime, meter } });
    await smb.negotiate();
    for (let command = 19; command < 60; command++) await smb.one(command, fixed(4));
    assert.equal(meter.counters.size, 2);
    assert.equal(
      meter.counter("smb_requests_total", {
        command: "unknown",
        command_name: "unknown",
        status: "c000000d",
        status_name: "STATUS_INVALID_PARAMETER",
      }),
      41,
    );
  });
});
