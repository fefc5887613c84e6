import assert from "node:assert/strict";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { quiet, TestClient, type TestNode, World } from "./world.js";

const RWH = 7;

describe("a file that is read in passing", () => {
  let world: World;
  let n1: TestNode;
  let alice: TestClient;
  let bob: TestClient;

  beforeEach(async () => {
    world = new World();
    world.init();
    n1 = await world.start("n1");
    alice = await TestClient.make(1).open(n1);
    bob = await TestClient.make(2).open(await world.start("n2"));
    const open = await bob.openFile("f");
    await bob.write(open, 0, "content");
    await bob.must({ close: { handle: open.handle ?? null } });
  });

  const request = {
    inPassing: true,
    desiredAccess: access.readData,
    disposition: v1.Disposition.OPEN,
    kind: v1.HandleKind.PLAIN,
    createGuid: null,
  };
  const lease = { key: new Uint8Array(16).fill(5), state: RWH, version: 2 };
  const close = (client: TestClient, { handle }: v1.IOpenReply) =>
    client.must({ close: { handle: handle ?? null } });

  it("costs no entry of the log, and is no handle to others", async () => {
    const { revision } = world.coordinator;
    const open = await alice.openFile("f", request);
    assert.equal(open.info?.size, 7);
    assert.equal(await alice.read(open, 3), "tent");
    const { stat } = await alice.must({ stat: { handle: open.handle ?? null } });
    assert.equal(stat?.info?.path, "f");
    await alice.refused(ErrorCode.FILE_CLOSED, {
      write: { handle: open.handle ?? null, offset: 0, data: new Uint8Array(1) },
    });
    await close(alice, open);
    assert.equal(world.coordinator.revision, revision);
    await alice.refused(ErrorCode.FILE_CLOSED, { read: { handle: open.handle ?? null, length: 1 } });
  });

  it("is an ordinary open where that would be refused, would wait, or is to hold others off", async () => {
    const alone = await bob.openFile("f", { shareMode: { write: true } });
    await alice.refused(ErrorCode.SHARING_VIOLATION, alice.openRequest("f", request));
    await close(bob, alone);
    const mine = await alice.openFile("f", { ...request, shareMode: { read: true } });
    await bob.refused(ErrorCode.SHARING_VIOLATION, bob.openRequest("f", { createGuid: null }));
    await close(alice, mine);
    await bob.openFile("f", { lease });
    const waiting = alice.openFile("f", request);
    await quiet();
    assert.deepEqual(
      bob.notices.map(({ leaseBreak }) => leaseBreak?.breakTo),
      [3],
    );
    await bob.must({ ackLease: { key: lease.key, state: 3 } });
    assert.equal(await alice.read(await waiting), "content");
  });

  it("asks who comes meanwhile, and goes on", async () => {
    const open = await alice.openFile("f", request);
    const theirs = await bob.openFile("f", { lease });
    const reading = [alice.read(open, 0, 3), alice.read(open, 3, 4)];
    await quiet();
    assert.equal(bob.notices.length, 1);
    await bob.write(theirs, 0, "CONTENT");
    await bob.must({ ackLease: { key: lease.key, state: 3 } });
    assert.deepEqual(await Promise.all(reading), ["CON", "TENT"]);
    const range = { offset: 0, length: 4, exclusive: true, failImmediately: true };
    await bob.must({ lock: { handle: theirs.handle ?? null, elements: [range] } });
    await alice.refused(ErrorCode.FILE_LOCK_CONFLICT, { read: { handle: open.handle ?? null, length: 1 } });
    await close(alice, open);
    const held = [...world.coordinator.state.handles()].filter(
      ({ state }) => state === v1.HandleState.HANDLE_OPEN,
    );
    assert.equal(held.length, 1);
  });

  it("gives the content that it was opened with, whatever takes the name", async () => {
    const open = await alice.openFile("f", request);
    const staged = new Uint8Array(16).fill(3);
    const data = new TextEncoder().encode("new");
    await bob.must({ stage: { share: "demo", path: "f", staged, data } });
    await bob.must({ put: { share: "demo", path: "f", staged, size: 3 } }, { request: bob.requestId() });
    assert.equal(await alice.read(open), "content");
    assert.equal(await alice.read(await alice.openFile("f", request)), "new");
  });

  it("ends with its connection", async () => {
    const open = await alice.openFile("f", request);
    alice.hangUp();
    await quiet();
    await alice.resume(n1);
    await alice.refused(ErrorCode.FILE_CLOSED, { read: { handle: open.handle ?? null, length: 1 } });
  });
});
