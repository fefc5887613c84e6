import assert from "node:assert/strict";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { TestClient, type TestNode, World } from "./world.js";

describe("names that a caller chooses", () => {
  let world: World;
  let node: TestNode;

  beforeEach(async () => {
    world = new World();
    world.init();
    node = await world.start("n1");
  });

  const openSession = (byte: number, sessionId: number) => {
    const client = TestClient.make(byte);
    client.dial(node);
    return client.ask({
      attach: { open: { clientGuid: client.guid, timeoutMs: 60_000, protocolVersion: 1, sessionId } },
    });
  };

  it("a session gets the number that it asks for, once", async () => {
    const id = limits.proposedSessionIdMin + 77;
    assert.equal((await openSession(1, id)).session?.sessionId, id);
    assert.equal((await openSession(2, id)).error?.code, ErrorCode.INVALID_ARGUMENT);
    assert.equal((await openSession(3, 77)).error?.code, ErrorCode.INVALID_ARGUMENT);
    const ordinary = (await openSession(4, 0)).session?.sessionId ?? 0;
    assert.ok(ordinary > 0 && ordinary < limits.proposedSessionIdMin);
  });

  it("a handle gets the persistent id that it asks for, once", async () => {
    const alice = await TestClient.make(1).open(node);
    const handleId = new Uint8Array(16).fill(9, 0, 8);
    const open = await alice.openFile("a", { handleId });
    assert.deepEqual(Buffer.from(open.handle?.persistent ?? []), Buffer.from(handleId));
    await alice.refused(ErrorCode.INVALID_ARGUMENT, alice.openRequest("b", { handleId }));
    await alice.refused(
      ErrorCode.INVALID_ARGUMENT,
      alice.openRequest("c", { handleId: new Uint8Array(8).fill(1) }),
    );
  });
});

describe("what is told of files and shares", () => {
  let alice: TestClient;
  let bob: TestClient;

  beforeEach(async () => {
    const world = new World();
    world.init();
    alice = await TestClient.make(1).open(await world.start("n1"));
    bob = await TestClient.make(2).open(await world.start("n2"));
  });

  const stat = async (client: TestClient, open: v1.IOpenReply, modifying = false) => {
    const { stat: reply } = await client.must({ stat: { handle: open.handle ?? null, modifying } });
    assert.ok(reply?.info);
    return reply.info;
  };

  it("a handle knows its file's present path, its links, and whether it is about to go", async () => {
    const open = await alice.openFile("a");
    assert.equal(open.info?.path, "a");
    await alice.must({ link: { handle: open.handle ?? null, targetPath: "b" } });
    await alice.must({ makeDirectory: { share: "demo", path: "d" } });
    await bob.must({ rename: { share: "demo", path: "a", targetPath: "d/a" } });
    const { path, name, linkCount, deletePending } = await stat(alice, open);
    assert.deepEqual(
      { path, name, linkCount, deletePending },
      { path: "d/a", name: "a", linkCount: 2, deletePending: false },
    );
    await bob.must({ remove: { share: "demo", path: "d/a" } });
    assert.equal((await stat(alice, open)).deletePending, true);
  });

  it("a folder is listed by its handle, wherever it is by now", async () => {
    await alice.must({ makeDirectory: { share: "demo", path: "old" } });
    await alice.openFile("old/file").then((open) => alice.must({ close: { handle: open.handle ?? null } }));
    const more = { disposition: v1.Disposition.OPEN, wantDirectory: true, createGuid: null };
    const directory = await alice.openFile("old", more);
    await alice.must({ rename: { handle: directory.handle ?? null, targetPath: "new" } });
    const { list } = await alice.must({ list: { handle: directory.handle ?? null } });
    assert.deepEqual(
      list?.entries?.map((entry) => entry.name),
      ["file"],
    );
    const blind = await alice.openFile("new", { ...more, desiredAccess: access.readAttributes });
    await alice.refused(ErrorCode.ACCESS_DENIED, { list: { handle: blind.handle ?? null } });
  });

  it("a stat that stands before a change is refused to an older channel", async () => {
    const open = await alice.openFile("a");
    alice.channelSequence = 2;
    await alice.write(open, 0, "x");
    alice.channelSequence = 1;
    await stat(alice, open);
    await alice.refused(ErrorCode.FILE_NOT_AVAILABLE, {
      stat: { handle: open.handle ?? null, modifying: true },
    });
  });

  it("times and attributes are set in one step, to the tick, and what is not named stays", async () => {
    const open = await alice.openFile("a");
    const handle = open.handle ?? null;
    const basic = { modified: { ms: 1_700_000_000_123, ticks: 4_567 }, attributes: 1 };
    await alice.must({ setInfo: { handle, basic } }, { request: alice.requestId() });
    const told = async () => {
      const { modifiedMs, beforeEpochMs, modifiedTicks, attributes } = await stat(bob, await bobs());
      return [modifiedMs, beforeEpochMs, modifiedTicks, attributes];
    };
    const reading = {
      desiredAccess: access.readAttributes,
      disposition: v1.Disposition.OPEN,
      createGuid: null,
    };
    const bobs = () => bob.openFile("a", reading);
    assert.deepEqual(await told(), [1_700_000_000_123, 0, 4_567, 1]);
    await alice.must({ setInfo: { handle, basic: { attributes: 0x80 } } });
    assert.deepEqual(await told(), [1_700_000_000_123, 0, 4_567, 0]);
    await alice.must({ setInfo: { handle, basic: { modified: { beforeEpochMs: 2, ticks: 1 } } } });
    assert.deepEqual(await told(), [0, 2, 1, 0]);
    const wrong = { modified: { ms: 1, ticks: 10_000 } };
    await alice.refused(ErrorCode.INVALID_PARAMETER, { setInfo: { handle, basic: wrong } });
  });

  it("a share says how much room it has", async () => {
    const before = (await alice.must({ space: { share: "demo" } })).space ?? {};
    await alice.write(await alice.openFile("a"), 0, "12345");
    const after = (await bob.must({ space: { share: "demo" } })).space ?? {};
    assert.equal(after.totalBytes, before.totalBytes);
    assert.equal((before.freeBytes ?? 0) - (after.freeBytes ?? 0), 5);
    await alice.refused(ErrorCode.UNKNOWN_SHARE, { space: { share: "none" } });
  });
});
