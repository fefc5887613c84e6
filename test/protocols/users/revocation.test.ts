import assert from "node:assert/strict";
import type { Identity } from "../../../src/auth/identity.js";
import type { ShareRight } from "../../../src/filenode/api.js";
import { followUsers } from "../../../src/node/open-users.js";
import { Revocation } from "../../../src/node/revocation.js";
import { UsersAdmin } from "../../../src/admin-server/users.js";
import type { SmbServer } from "../../../src/protocols/smb/model.js";
import { SMB2_READ, SMB2_WRITE } from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_SHARING_VIOLATION,
  STATUS_USER_SESSION_DELETED,
} from "../../../src/protocols/smb/wire/status.js";
import { ntHash } from "../../../src/auth/users/passwords.js";
import { Users } from "../../../src/auth/users/users.js";
import { Subscribers } from "../../../src/runtime/subscribers.js";
import type { v1 } from "../../../src/wire/index.js";
import { quiet } from "../../filenode/world.js";
import { context, fixed, PASSWORD, SmbClient } from "../smb/client.js";
import { client, SmbWorld } from "../smb/world.js";
import { replicaOf } from "./replica.js";

const PROMISED_MS = 5_000;
const READ_ONLY = 0x120089;

/** An exclusive persistent handle (MS-SMB2 2.2.13.2.11). */
function persistent(guid: number) {
  const request = Buffer.alloc(32, guid).fill(0, 0, 16);
  request.writeUInt32LE(120_000);
  request.writeUInt32LE(2, 4);
  return { sharing: 0, contexts: context.list(["DH2Q", request]) };
}

const write = (smb: SmbClient, file: Buffer) =>
  smb.one(SMB2_WRITE, Buffer.concat([fixed(49, { u16_2: 112, u32_4: 1, b_16: file }), Buffer.of(1)]));

describe("revocation over SMB", () => {
  let world: SmbWorld;
  let admin: UsersAdmin;
  let annasRight: ShareRight;
  let permissionsDiffer: boolean;
  const rightsChange = new Subscribers();
  const rights = {
    rightOf: (who: Identity | string) =>
      (typeof who === "string" ? who : who.name) === "user:anna" ? annasRight : "write",
    onChange: (listener: () => void) => rightsChange.add(listener),
  };

  async function start(name: string, given?: Users): Promise<SmbServer> {
    const server = await world.server(name, rights.rightOf);
    const { runtime } = server;
    const replica = replicaOf(world.coordinator, name);
    const users = given ?? (await Users.open(undefined, runtime));
    if (given === undefined) followUsers(users, replica);
    const core = world.nodes.get(name)?.node.core ?? assert.fail();
    void new Revocation({
      runtime,
      replica,
      core,
      users,
      rights,
      permissionsDiffer: () => permissionsDiffer,
    });
    const parts = { nodeName: name, replica, clock: runtime.clock, timeoutMs: 1_000 };
    admin = new UsersAdmin({ ...parts, users, unguarded: undefined });
    return { ...server, users };
  }

  async function pass(ms = PROMISED_MS): Promise<void> {
    for (let left = ms; left > 0; left -= 250) {
      await quiet();
      world.time.advance(250);
    }
    await quiet();
  }

  const passwd = (name: string, password: string) =>
    admin.change({ name, action: "passwd", ntHash: ntHash(password) });
  const handles = () => world.coordinator.state.counts().handles;
  const loseRight = (right: ShareRight) => {
    annasRight = right;
    rightsChange.tell();
  };

  let n1: SmbServer;
  beforeEach(async () => {
    world = new SmbWorld();
    annasRight = "write";
    permissionsDiffer = false;
    n1 = await start("n1");
    await passwd("anna", PASSWORD);
    await passwd("ben", PASSWORD);
  });

  const CHANGES: Record<string, v1.IChangeUserRequest> = {
    removed: { action: "remove" },
    disabled: { action: "disable" },
    "given a new password": { action: "passwd", ntHash: ntHash("another") },
    "given another principal": { action: "passwd", ntHash: ntHash(PASSWORD), principal: "user:other" },
  };
  for (const [what, change] of Object.entries(CHANGES))
    it(`ends the session and frees the files of a user who is ${what}, and nobody else's`, async () => {
      const [anna, ben] = [await client(n1, "anna", 1), await client(n1, "ben", 2)];
      const { file } = await anna.create("a.txt", persistent(1));
      assert.equal((await ben.create("a.txt")).status, STATUS_SHARING_VIOLATION);
      await admin.change({ name: "anna", ...change });
      await pass();
      assert.equal((await write(anna, file)).status, STATUS_USER_SESSION_DELETED);
      assert.equal((await anna.connectTree()).status, STATUS_USER_SESSION_DELETED);
      assert.equal((await ben.create("a.txt")).status, 0);
    });

  it("leaves a session alone when its user gets or loses a token", async () => {
    const anna = await client(n1);
    const { file } = await anna.create("a.txt");
    for (const action of ["add-token", "remove-token"]) {
      await admin.change({ name: "anna", action, token: { label: "phone", digest: "0".repeat(64) } });
      await pass();
      assert.equal((await write(anna, file)).status, 0);
    }
  });

  it("frees a file only when the write under way has landed", async () => {
    const anna = await client(n1);
    const { file } = await anna.create("a.txt", persistent(1));
    let land = () => {};
    world.faults = (operation) =>
      operation === "write" ? new Promise<void>((go) => (land = go)) : undefined;
    void write(anna, file);
    await quiet();
    await admin.change({ name: "anna", action: "remove" });
    await pass();
    assert.equal(handles(), 1);
    world.faults = () => {};
    land();
    await pass();
    assert.equal(handles(), 0);
  });

  const AWAY: Record<string, (anna: SmbClient) => Promise<void> | void> = {
    "has lost its connection": (anna) => anna.connection.end(),
    "is in a session that another has replaced": async (anna) => {
      anna.connection.end();
      const again = new SmbClient(n1, Buffer.alloc(16, 1));
      await again.negotiate();
      assert.equal(await world.until(again.logon("anna", PASSWORD, anna.sessionId)), 0);
    },
  };
  const LOSSES: Record<string, () => unknown> = {
    password: () => passwd("anna", "another"),
    share: () => loseRight("none"),
  };
  for (const [how, leave] of Object.entries(AWAY))
    for (const [what, lose] of Object.entries(LOSSES))
      for (const failover of [false, true])
        it(`closes a persistent handle that ${how}, with its user's ${what}${failover ? ", after a failover" : ""}`, async () => {
          await start("n2");
          const anna = await client(n1);
          await anna.create("a.txt", persistent(1));
          await leave(anna);
          if (failover) world.lose("n1");
          await pass();
          assert.equal(handles(), 1);
          await lose();
          await pass();
          assert.equal(handles(), 0);
        });

  it("is done by the next owner where a node died before it", async () => {
    await start("n2");
    await (await client(n1)).create("a.txt", persistent(1));
    const { lease } = world.nodes.get("n1") ?? assert.fail();
    lease.held = false;
    await admin.change({ name: "anna", action: "remove" });
    await pass();
    assert.equal(handles(), 1);
    world.lose("n1");
    await pass();
    assert.equal(handles(), 0);
  });

  for (const [until, end] of Object.entries<() => unknown>({
    "all nodes have the same": () => (permissionsDiffer = false),
    "its permissions change": () => rightsChange.tell(),
  }))
    it(`spares a handle from a node with other permissions until ${until}`, async () => {
      await start("n2");
      await (await client(n1)).create("a.txt", persistent(1));
      await pass();
      permissionsDiffer = true;
      annasRight = "none";
      world.lose("n1");
      await pass();
      assert.equal(handles(), 1);
      end();
      await pass();
      assert.equal(handles(), 0);
    });

  it("closes only what writes when a writer becomes a reader", async () => {
    const anna = await client(n1);
    const writing = await anna.create("a.txt");
    const reading = await anna.create("a.txt", { access: READ_ONLY });
    await write(anna, writing.file);
    loseRight("read");
    await pass();
    assert.equal(handles(), 1);
    assert.notEqual((await write(anna, writing.file)).status, 0);
    await anna.must(SMB2_READ, fixed(49, { u32_4: 1, b_16: reading.file }));
  });
});
