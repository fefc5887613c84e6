import assert from "node:assert/strict";
import type { MemoryFaults } from "../../src/testing/memory/memory-vfs.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { quiet, TestClient, type TestNode, World } from "./world.js";

describe("a node that stops in order", () => {
  let world: World;
  let n1: TestNode;
  let hold: boolean;
  let release: () => void;

  const faults: MemoryFaults = (operation, _path, phase) => {
    if (!hold || operation !== "write" || phase !== "before") return;
    return new Promise<void>((resolve) => (release = resolve));
  };
  const nextOwner = (session: number) => world.coordinator.state.nextOwner(session);

  beforeEach(async () => {
    world = new World();
    world.init();
    hold = false;
    release = () => undefined;
    n1 = await world.start("n1", { faults });
    await world.start("n2");
    await world.start("n3");
  });

  it("tells clients where their sessions will go, and serves them meanwhile", async () => {
    const clients = await Promise.all([1, 2, 3, 4, 5, 6].map((byte) => TestClient.make(byte).open(n1)));
    const open = await clients[0]?.openFile("busy");
    assert.ok(open);
    const prepared = n1.node.prepareStop(nextOwner);
    await clients[0]?.write(open, 0, "still here");
    const late = await TestClient.make(9).askForSession(n1);
    assert.equal(late.error?.code, ErrorCode.STOPPING);
    world.time.advance(1_000);
    await prepared;

    assert.equal(await n1.node.endCalls(), true);
    const sent = await n1.node.sendAway(nextOwner);
    assert.deepEqual(
      sent,
      clients.map(({ info }) => info.sessionId),
    );
    world.nodeDown(n1);
    for (const { notices, info } of clients) {
      const [soon] = notices.flatMap(({ moveSoon }) => moveSoon?.node ?? []);
      const [to] = notices.flatMap(({ moveTo }) => moveTo?.node ?? []);
      const owner = world.coordinator.state.session(info.sessionId ?? 0)?.owner;
      assert.ok(owner === "n2" || owner === "n3", `${owner} has it`);
      assert.deepEqual([soon, to], [owner, owner]);
    }
  });

  it("ends what runs and begins nothing: a busy client does not hold it up", async () => {
    const alice = await TestClient.make(1).open(n1);
    const open = await alice.openFile("busy");
    await alice.write(open, 0, "first");
    hold = true;
    const running = alice.write(open, 0, "second");
    await quiet();
    const ended = n1.node.endCalls();
    await alice.refused(ErrorCode.FROZEN, { read: { handle: open.handle ?? null, offset: 0, length: 1 } });
    release();
    await running;
    assert.equal(await ended, true);
  });

  it("does not call itself done while something is in the kernel", async () => {
    const alice = await TestClient.make(1).open(n1);
    const open = await alice.openFile("hung");
    await alice.write(open, 0, "first");
    hold = true;
    const running = alice.write(open, 0, "second").catch(() => undefined);
    await quiet();
    const ended = n1.node.endCalls();
    for (let i = 0; i < 4; i++) {
      await quiet();
      world.time.advance(1_000);
    }
    assert.equal(await ended, false);
    release();
    await running;
  });
});
