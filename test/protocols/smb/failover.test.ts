import assert from "node:assert/strict";
import { AFTER_RECLAIM_MS } from "../../../src/protocols/smb/leases.js";
import {
  SMB2_LOCK,
  SMB2_OPLOCK_BREAK,
  SMB2_READ,
  SMB2_WRITE,
} from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_LOCK_NOT_GRANTED,
  STATUS_USER_SESSION_DELETED,
} from "../../../src/protocols/smb/wire/status.js";
import { quiet } from "../../filenode/world.js";
import { context, fixed, leaseOf, SmbClient } from "./client.js";
import { client, SmbWorld } from "./world.js";

const GUID = Buffer.alloc(16, 0xc5);
const KEY = Buffer.alloc(16, 0x1e);
const LEASE = 0xff;
const PERSISTENT = 2;
const ALL = 7;
const EXCLUSIVE = 2;
const UNLOCK = 4;

/** Asks for a handle that outlives its server. */
function persistent(): Buffer {
  const durableRequest = Buffer.alloc(32);
  durableRequest.writeUInt32LE(60_000);
  durableRequest.writeUInt32LE(PERSISTENT, 4);
  GUID.copy(durableRequest, 16);
  return context.list(["DH2Q", durableRequest], ["RqLs", leaseOf(KEY, ALL)]);
}

/** Asks for it back. */
function back(file: Buffer): Buffer {
  const durableRequest = Buffer.concat([file, GUID, Buffer.from([PERSISTENT, 0, 0, 0])]);
  return context.list(["DH2C", durableRequest], ["RqLs", leaseOf(KEY, ALL)]);
}

const lockRequest = (file: Buffer, flags = 0x12) =>
  fixed(48, { u16_2: 1, b_8: file, u64_24: 0, u64_32: 10, u32_40: flags });

describe("SMB: another host has reset a client's connection, and its node has not noticed", () => {
  it("the client reclaims its handle and lock there, although it names no previous session", async () => {
    const world = new SmbWorld();
    const server = await world.server("n1");
    const anna = await client(server, "anna");
    const made = await anna.create("book", { oplock: LEASE, contexts: persistent() });
    await anna.must(SMB2_LOCK, lockRequest(made.file));
    const again = new SmbClient(server, anna.guid);
    await again.negotiate();
    assert.equal(await again.logon("anna"), 0);
    await again.connectTree();
    const clock = setInterval(() => world.time.advance(10), 1);
    const resumed = await again
      .create("book", { oplock: LEASE, contexts: back(made.file) })
      .finally(() => clearInterval(clock));
    assert.equal(resumed.status, 0);
    assert.notEqual((await anna.one(SMB2_LOCK, lockRequest(made.file, UNLOCK))).status, 0);
    await again.must(SMB2_LOCK, lockRequest(resumed.file, UNLOCK));
  });
});

describe("SMB: a node ends a session whose requests wait", () => {
  it("the client is told that the session is gone, and not that it has cancelled them", async () => {
    const world = new SmbWorld();
    const server = await world.server("n1");
    const [anna, holder] = [await client(server, "anna"), await client(server, "anna", 2)];
    await holder.create("book", { oplock: LEASE, contexts: persistent() });
    await holder.must(SMB2_LOCK, lockRequest((await holder.create("index")).file));
    const { file } = await anna.create("index");
    const waiting = Promise.all([anna.create("book"), anna.one(SMB2_LOCK, lockRequest(file, EXCLUSIVE))]);
    await quiet();
    assert.equal(holder.notices.length, 1, "the create waits for a lease break");
    const again = new SmbClient(server, anna.guid);
    await again.negotiate();
    assert.equal(await world.until(again.logon("anna", undefined, anna.sessionId)), 0);
    assert.deepEqual(
      (await world.until(waiting)).map(({ status }) => status),
      [STATUS_USER_SESSION_DELETED, STATUS_USER_SESSION_DELETED],
    );
  });
});

describe("SMB: a client goes on when its node has died", () => {
  it("has its handle, data, lock and lease at another node, and nobody else got at them", async () => {
    const world = new SmbWorld();
    const [first, second] = [await world.server("n1"), await world.server("n2")];
    const anna = await client(first, "anna");
    const made = await anna.create("book", { oplock: LEASE, contexts: persistent() });
    assert.equal(made.status, 0);
    const granted = context.read(made.body.subarray(88));
    assert.equal(granted.get("DH2Q")?.readUInt32LE(4), PERSISTENT);
    assert.equal(granted.get("RqLs")?.readUInt32LE(16), ALL);
    const text = Buffer.from("chapter 1");
    await anna.must(
      SMB2_WRITE,
      Buffer.concat([fixed(49, { u16_2: 112, u32_4: text.length, b_16: made.file }), text]),
    );
    await anna.must(SMB2_LOCK, lockRequest(made.file));

    world.lose("n1");
    const ben = await client(second, "ben", 2);
    const contender = ben.create("book", { access: 0x12019f });
    const again = new SmbClient(second, anna.guid);
    await again.negotiate();
    assert.equal(await again.logon("anna", undefined, anna.sessionId), 0);
    await again.connectTree();
    const resumed = await again.create("book", { oplock: LEASE, contexts: back(made.file) });
    assert.equal(resumed.status, 0);
    assert.deepEqual(resumed.file.subarray(0, 8), made.file.subarray(0, 8));
    assert.equal(context.read(resumed.body.subarray(88)).get("RqLs")?.readUInt32LE(16), ALL);
    const read = await again.must(SMB2_READ, fixed(49, { u32_4: 100, b_16: resumed.file }));
    assert.equal(read.body.subarray(16).toString(), "chapter 1");

    // Somebody else wanted the file meanwhile: the client is told now, and gives up what it caches.
    world.time.advance(AFTER_RECLAIM_MS);
    const [notice] = again.notices;
    assert.equal(notice?.header.Command, SMB2_OPLOCK_BREAK);
    assert.deepEqual(notice?.body.subarray(8, 24), KEY);
    const left = notice?.body.readUInt32LE(28) ?? 0;
    await again.must(SMB2_OPLOCK_BREAK, fixed(36, { b_8: KEY, u32_24: left }));
    const opened = await contender;
    assert.equal(opened.status, 0);
    assert.equal((await ben.one(SMB2_LOCK, lockRequest(opened.file))).status, STATUS_LOCK_NOT_GRANTED);
  });
});
