import assert from "node:assert/strict";
import type { SmbServer } from "../../../src/protocols/smb/model.js";
import { STATUS_ACCESS_DENIED, STATUS_INVALID_PARAMETER } from "../../../src/protocols/smb/wire/status.js";
import { v1 } from "../../../src/wire/index.js";
import { syncedContent } from "../../filenode/synced-content.js";
import { quiet } from "../../filenode/world.js";
import { context, SmbClient } from "./client.js";
import {
  closeRequest,
  ioctlRequest,
  must,
  queryInfoRequest,
  send,
  setInfoRequest,
  uint32s,
  uint64s,
  writeRequest,
} from "./requests.js";
import { client, SmbWorld } from "./world.js";

const [WRITE_THROUGH, UNBUFFERED] = [0x2, 0x8];
const [MODE, END_OF_FILE] = [16, 20];
const APPEND_ONLY = 0x120114;
const GUID = Buffer.alloc(16, 9);
const PERSISTENT = context.list(["DH2Q", Buffer.concat([uint32s(60_000, 2, 0, 0), GUID])]);
const reconnecting = (file: Buffer) => context.list(["DH2C", Buffer.concat([file, GUID, uint32s(2)])]);
const resiliency = (file: Buffer, ms: number) => ioctlRequest(0x1401d4, file, uint32s(ms, 0));
const modeOf = async (smb: SmbClient, file: Buffer) =>
  (await must(smb, queryInfoRequest(file, MODE))).body.readUInt32LE(8);

/** Without continuous availability, and in a directory that is delegated: nothing is fsynced unasked. */
async function office() {
  const world = new SmbWorld();
  const server = await world.server();
  world.coordinator.apply({ defineShare: { share: { name: "demo", continuouslyAvailable: false } } });
  Object.assign(world.nodes.get("n1")?.node.core.options ?? {}, { delegateAfter: 1 });
  const anna = await client(server);
  for (const name of ["a", "b", "c"]) {
    await world.until(must(anna, closeRequest((await world.until(anna.create(name))).file)));
    await quiet();
  }
  return { world, server, anna };
}

async function cluster() {
  const world = new SmbWorld();
  const [first, second] = [await world.server("n1"), await world.server("n2")];
  return { world, second, anna: await client(first) };
}

async function comeBack(before: SmbClient, server: SmbServer): Promise<SmbClient> {
  const again = new SmbClient(server, before.guid);
  await again.negotiate();
  assert.equal(await again.logon("anna", undefined, before.sessionId), 0);
  await again.connectTree();
  return again;
}

async function recordOf({ coordinator }: SmbWorld, path: string): Promise<v1.IHandleRecord> {
  const { handles } = await coordinator.client().query({ file: { share: "demo", path } });
  return handles?.[0] ?? assert.fail();
}

describe("SMB: write-through", () => {
  for (const [options, kept] of [
    [0, null],
    [WRITE_THROUGH, "text"],
    [UNBUFFERED, "text"],
  ] as const)
    it(`with the create options ${options}, a power failure leaves ${kept}`, async () => {
      const { world, anna } = await office();
      const { file } = await anna.create("log", { options });
      await must(anna, writeRequest(file, "text"));
      assert.equal(await modeOf(anna, file), options);
      assert.equal(await syncedContent(world, "log"), kept);
    });

  it("covers the create itself", async () => {
    const { world, anna } = await office();
    await anna.create("log", { options: WRITE_THROUGH });
    assert.equal(await syncedContent(world, "log"), "");
  });

  it("covers a server-side copy, zeroing and a new length", async () => {
    const copy = (key: Buffer) => Buffer.concat([key, uint32s(1, 0), uint64s(0, 4, 4)]);
    for (const [change, kept] of [
      [(file: Buffer, key: Buffer) => ioctlRequest(0x1480f2, file, copy(key)), "texttext"],
      [(file: Buffer) => ioctlRequest(0x980c8, file, uint64s(1, 3)), "t\0\0t"],
      [(file: Buffer) => setInfoRequest(file, END_OF_FILE, uint64s(2)), "te"],
    ] as const) {
      const { world, anna } = await office();
      const { file } = await anna.create("log", { options: WRITE_THROUGH });
      await must(anna, writeRequest(file, "text"));
      const { body } = await must(anna, ioctlRequest(0x140078, file));
      await must(anna, change(file, body.subarray(48, 72)));
      assert.equal(await syncedContent(world, "log"), kept);
    }
  });

  it("can be set on an open handle", async () => {
    const { world, anna } = await office();
    const { file } = await anna.create("log");
    await must(anna, writeRequest(file, "te"));
    assert.equal((await send(anna, setInfoRequest(file, MODE, uint32s(1)))).status, STATUS_INVALID_PARAMETER);
    await must(anna, setInfoRequest(file, MODE, uint32s(WRITE_THROUGH)));
    await must(anna, writeRequest(file, "xt", 2));
    assert.equal(await modeOf(anna, file), WRITE_THROUGH);
    assert.equal(await syncedContent(world, "log"), "text");
  });

  it("goes with the handle to another node, as append access does", async () => {
    const { world, second, anna } = await cluster();
    const { file } = await anna.create("log", {
      access: APPEND_ONLY,
      options: WRITE_THROUGH,
      contexts: PERSISTENT,
    });
    await must(anna, writeRequest(file, "one"));
    world.lose("n1");
    const again = await comeBack(anna, second);
    const resumed = await again.create("log", { contexts: reconnecting(file) });
    assert.equal(await modeOf(again, resumed.file), WRITE_THROUGH);
    await must(again, writeRequest(resumed.file, "one"));
    await must(again, writeRequest(resumed.file, "two", 3));
    assert.equal(await syncedContent(world, "log"), "onetwo");
  });
});

describe("SMB: append access alone", () => {
  it("neither truncates nor zeroes", async () => {
    const { anna } = await cluster();
    const { file } = await anna.create("log", { access: APPEND_ONLY });
    await must(anna, writeRequest(file, "one"));
    for (const asked of [
      setInfoRequest(file, END_OF_FILE, uint64s(0)),
      ioctlRequest(0x980c8, file, uint64s(0, 3)),
    ])
      assert.equal((await send(anna, asked)).status, STATUS_ACCESS_DENIED);
  });

  it("has its write in flight awaited by a truncation at another node", async () => {
    const { world, second, anna } = await cluster();
    const ben = await client(second, "ben", 2);
    const { file } = await anna.create("log", { access: APPEND_ONLY });
    const other = await ben.create("log");
    await must(anna, writeRequest(file, "one"));
    let release = () => {};
    const held = new Promise<void>((resolve) => (release = resolve));
    world.faults = (operation, _, phase) => (operation === "write" && phase === "before" ? held : undefined);
    const written = must(anna, writeRequest(file, "two", 3));
    await quiet();
    const truncated = must(ben, setInfoRequest(other.file, END_OF_FILE, uint64s(0)));
    await quiet();
    release();
    await world.until(Promise.all([written, truncated]));
    assert.equal(world.share.root.names?.get("log")?.data.length, 0);
  });
});

describe("SMB: resiliency", () => {
  it("lets a non-durable handle outlive its connection, with what it has written", async () => {
    const { world, server, anna } = await office();
    const { file } = await anna.create("disk");
    await must(anna, writeRequest(file, "text"));
    await must(anna, resiliency(file, 20_000));
    const { kind, timeoutMs, sole } = await recordOf(world, "disk");
    assert.deepEqual([kind, timeoutMs, !!sole], [v1.HandleKind.RESILIENT, 20_000, false]);
    anna.connection.end();
    await quiet();
    const again = await comeBack(anna, server);
    assert.equal((await again.create("disk", { contexts: context.list(["DHnC", file]) })).status, 0);
    assert.equal(await syncedContent(world, "disk"), "text");
  });

  it("gives the handle a deadline from its disconnect", async () => {
    const { world, anna } = await cluster();
    await must(anna, resiliency((await anna.create("disk")).file, 20_000));
    anna.connection.end();
    await quiet();
    const { id = null, connection = 0, deadlineMs = 0 } = await recordOf(world, "disk");
    const { sessions } = await world.coordinator.client().query({ handleId: id });
    const since = sessions?.[0]?.disconnects?.find((note) => note.connection === connection)?.atMs ?? 0;
    assert.deepEqual([deadlineMs, sessions?.[0]?.handleTimeoutMaxMs], [since + 20_000, 20_000]);
  });

  it("leaves a persistent handle persistent, and only lengthens its timeout", async () => {
    const { world, anna } = await cluster();
    const { file } = await anna.create("disk", { contexts: PERSISTENT });
    for (const [askedMs, keptMs] of [
      [1, 60_000],
      [0, 150_000],
      [300_000, 300_000],
    ] as const) {
      await must(anna, resiliency(file, askedMs));
      const { kind, timeoutMs } = await recordOf(world, "disk");
      assert.deepEqual([kind, timeoutMs], [v1.HandleKind.PERSISTENT, keptMs]);
    }
    for (const asked of [resiliency(file, 300_001), ioctlRequest(0x1401d4, file, uint32s(1))])
      assert.equal((await send(anna, asked)).status, STATUS_INVALID_PARAMETER);
  });
});
